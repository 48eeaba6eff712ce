"""A change stream from MySQL into Iceberg, while money moves between accounts and a schedule compacts the tables."""

import random
import subprocess
from functools import partial

from hadoop_site import Site
from waiting import wait_until
from workload import Input, Repeated, Workload, compare, wait_for_rows

import services

ACCOUNTS = 1000
BALANCE = 500
TRANSFERS_PER_TRANSACTION = 10
# The transaction before which `transfers` gets a column.
ALTERED_AT = 100

CATALOG = "CREATE CATALOG lake WITH ('type' = 'iceberg', 'catalog-type' = 'hive');"

EXPECTED = {
    "accounts": f"""SELECT account, {BALANCE} + sum(change) FROM (
          SELECT range AS account, 0 AS change FROM range({ACCOUNTS})
          UNION ALL SELECT payer, -amount FROM input UNION ALL SELECT payee, amount FROM input)
        GROUP BY account""",
    # Each transaction deletes the first transfer of the one before.
    "transfers": f"""SELECT *, 'paid' FROM input
        WHERE id % {TRANSFERS_PER_TRANSACTION} > 0 OR id > (SELECT max(id) FROM input) - {TRANSFERS_PER_TRANSACTION}""",
}


class Shop(Workload):
    def __init__(self, site: Site, user: str, chance: random.Random) -> None:
        self._site = site
        self._user = user
        self._chance = chance
        self._transactions = 0
        columns = {"id": "INT", "payer": "INT", "payee": "INT", "amount": "DECIMAL(12, 2)"}
        self._input = Input(site.folder / "transfers.csv", columns)
        site.mysql.sql(
            f"""CREATE TABLE accounts (id INT PRIMARY KEY, balance DECIMAL(12, 2));
            CREATE TABLE transfers (id INT PRIMARY KEY, payer INT, payee INT, amount DECIMAL(12, 2));
            INSERT INTO accounts VALUES {", ".join(f"({account}, {BALANCE})" for account in range(ACCOUNTS))}"""
        )
        script = f"""{CATALOG}
            CREATE TABLE shop WITH ('connector' = 'mysql-cdc', 'hostname' = '127.0.0.1', 'port' = '{site.mysql.port}',
              'username' = 'alice', 'password' = 'alice-secret', 'database-name' = 'shop', 'table-name' = '.*');
            CALL system.sync_database(source => 'shop', target => 'lake.shop')"""
        self.stream = site.start_stream(user, "shop", script)
        site.cluster.wait_for_checkpoint(self.stream)
        self._feed = Repeated(0.5, self._transfer)
        maintenance = CATALOG + "".join(
            f"""CALL lake.system.rewrite_data_files('shop.{table}');
            CALL lake.system.expire_snapshots('shop.{table}', older_than => TIMESTAMP '${{scheduled-3min.utc}}');"""
            for table in EXPECTED
        )
        site.thalweg(
            user, "schedule", "add", "compact", site.script("compact", maintenance), "--every", "1 min"
        )

    def finish(self) -> None:
        self._feed.stop()
        for table, query in EXPECTED.items():
            select = f"{CATALOG} SELECT * FROM lake.shop.{table}"
            wait_for_rows(table, partial(self._site.query, self._user, select), self._input.query(query))

    def check(self) -> list[str]:
        runs = self._site.cluster.rest("/schedules/compact/runs")["runs"]
        if not any(run["status"] == "FINISHED" for run in runs):
            raise AssertionError(f"no compaction has succeeded: {runs[:3]}")
        spark = self._site.spark
        return [
            compare(
                f"Iceberg's {table}", spark.sql(f"TABLE iceberg_hive.shop.{table}"), self._input.query(query)
            )
            for table, query in EXPECTED.items()
        ]

    def _transfer(self) -> None:
        if self._transactions == ALTERED_AT:
            self._run_once("ALTER TABLE transfers ADD state VARCHAR(9) DEFAULT 'paid'")
        chance = self._chance
        first = self._transactions * TRANSFERS_PER_TRANSACTION
        transfers = [
            (number, chance.randrange(ACCOUNTS), chance.randrange(ACCOUNTS), chance.randrange(10_000) / 100)
            for number in range(first, first + TRANSFERS_PER_TRANSACTION)
        ]
        statements = "".join(
            f"""INSERT INTO transfers (id, payer, payee, amount) VALUES ({number}, {payer}, {payee}, {amount});
            UPDATE accounts SET balance = balance - {amount} WHERE id = {payer};
            UPDATE accounts SET balance = balance + {amount} WHERE id = {payee};"""
            for number, payer, payee, amount in transfers
        )
        deleted = first - TRANSFERS_PER_TRANSACTION
        self._run_once(f"BEGIN; {statements} DELETE FROM transfers WHERE id = {deleted}; COMMIT")
        self._input.add(transfers)
        self._transactions += 1

    def _run_once(self, statements: str) -> None:
        """A killed server may have committed what it has not confirmed. The repetition then finds a duplicate."""
        command = [f"{services.SERVICES}/mysql/client.sh", str(self._site.mysql.folder), "-e", statements]

        def is_committed() -> bool:
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            return done.returncode == 0 or "Duplicate" in done.stderr

        wait_until("MySQL", is_committed, interval_s=1)
