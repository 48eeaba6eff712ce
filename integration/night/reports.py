"""Three schedules that depend on each other. The last one appends, so a run that is missing or doubled shows."""

import random
import subprocess
import time
from datetime import UTC, datetime

from engine import binary
from hadoop_site import Site
from waiting import wait_until
from workload import Input, Workload, compare

INTERVAL_S = 30
SALES_PER_RUN = 500

EXPECTED = {
    "dw.sales": "SELECT region, amount, ms FROM input WHERE amount > 0",
    "reports.totals": "SELECT region, sum(amount), ms FROM input WHERE amount > 0 GROUP BY ALL",
    "reports.ledger": "SELECT ms, sum(sum(amount)) OVER (ORDER BY ms) FROM input WHERE amount > 0 GROUP BY ms",
}

HIVEQL = ["-Dtable.sql-dialect=hive", "-Dtable.start-in-metastore=true"]


class Reports(Workload):
    def __init__(
        self,
        site: Site,
        users: tuple[str, str],
        chance: random.Random,
        seconds: float,
        is_hiveql: bool = True,
    ) -> None:
        self._site = site
        self._is_hiveql = is_hiveql
        loader, analyst = users
        first = (int(time.time()) // 60 + 2) * 60
        self._times = range(first, first + int(seconds) // 60 * 60 - 59, INTERVAL_S)
        columns = {"ms": "BIGINT", "region": "VARCHAR", "amount": "DECIMAL(10, 2)"}
        self._input = Input(site.folder / "sales.csv", columns)
        self._input.add(
            (second * 1000, f"r{chance.randrange(8)}", chance.randrange(-1000, 10_000) / 100)
            for second in self._times
            for _ in range(SALES_PER_RUN)
        )
        site.tool("dfs", "-mkdir", f"/user/{loader}/raw")
        site.tool("dfs", "-put", self._input.path, f"/user/{loader}/raw")
        self._create(
            loader,
            f"""CREATE DATABASE dw;
            CREATE EXTERNAL TABLE dw.raw (ms BIGINT, region STRING, amount DECIMAL(10, 2))
            ROW FORMAT DELIMITED FIELDS TERMINATED BY ',' LOCATION '/user/{loader}/raw';
            CREATE TABLE dw.sales (region STRING, amount DECIMAL(10, 2)) PARTITIONED BY (ms BIGINT) STORED AS ORC""",
        )
        self._create(
            analyst,
            """CREATE DATABASE reports;
            CREATE TABLE reports.totals (region STRING, amount DECIMAL(20, 2)) PARTITIONED BY (ms BIGINT)
            STORED AS PARQUET;
            CREATE TABLE reports.ledger (ms BIGINT, amount DECIMAL(30, 2))""",
        )
        timing = [
            "--every",
            f"{INTERVAL_S} s",
            "--start",
            _text(self._times[0]),
            "--end",
            _text(self._times[-1]),
        ]
        self._schedule(
            loader,
            "sales",
            """INSERT OVERWRITE TABLE dw.sales PARTITION (ms = ${scheduled.epoch_ms})
            SELECT region, amount FROM dw.raw WHERE ms = ${scheduled.epoch_ms} AND amount > 0""",
            *timing,
        )
        self._schedule(
            analyst,
            "totals",
            """INSERT OVERWRITE TABLE reports.totals PARTITION (ms = ${scheduled.epoch_ms})
            SELECT region, sum(amount) FROM dw.sales WHERE ms = ${scheduled.epoch_ms} GROUP BY region""",
            *timing,
            "--after=sales",
        )
        self._schedule(
            analyst,
            "ledger",
            """INSERT INTO TABLE reports.ledger
            SELECT ${scheduled.epoch_ms}, sum(amount) FROM reports.totals WHERE ms <= ${scheduled.epoch_ms}""",
            *timing,
            f"--after=totals,ledger@-{INTERVAL_S}s",
        )

    def has_ended(self, index: int) -> bool:
        """Returns whether the last schedule has ended its run with this index."""
        runs = self._site.cluster.rest("/schedules/ledger/runs")["runs"]
        return any(run["scheduledTime"] == self._times[index] * 1000 and run.get("ended") for run in runs)

    def finish(self) -> None:
        wait_until("the last run", lambda: self.has_ended(-1), interval_s=1)

    def check(self) -> list[str]:
        spark = self._site.spark
        lines = [
            compare(f"Hive's {table}", spark.sql(f"TABLE {table}"), self._input.query(query))
            for table, query in EXPECTED.items()
        ]
        return [*lines, f"{3 * len(self._times)} scheduled runs, none missing or doubled"]

    def _create(self, user: str, script: str) -> None:
        command = [binary(), "sql", *HIVEQL, "-e", script]
        subprocess.run(command, env=self._site.environment(user), check=True)

    def _schedule(self, user: str, name: str, script: str, *flags: str) -> None:
        settings = ["--overlap=queue", "--catch-up=all"]
        retries = ["--retries=100", "--retry-delay=5 s"]
        if self._is_hiveql:
            settings += HIVEQL
        else:
            script = "USE CATALOG hive; " + script.replace(" TABLE ", " ")
        path = self._site.script(name, script)
        self._site.thalweg(user, "schedule", "add", name, path, *settings, *retries, *flags)


def _text(second: int) -> str:
    return f"{datetime.fromtimestamp(second, UTC):%Y-%m-%d %H:%M}"
