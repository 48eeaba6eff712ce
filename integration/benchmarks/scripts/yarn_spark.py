"""Runs TPC-H from HDFS as one YARN application of Thalweg and one of Spark, and compares the answers.

Both get the same number of workers or executors, with the same cores and container size. It needs Java, and
at scale factor 10 about 10 GB of disk.
"""

import argparse
import csv
import io
import json
import shutil
import statistics
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

from engines import SERVICES, parser, tpch_data
from measure import run
from report import compared, print_table, record
from tpch_runs import add_arguments, check_rows, queries
from yarn_applications import Application, Yarn, running_yarn

# The default size of a Thalweg worker with one slot.
CONTAINER_MB_PER_CORE = 1728
SPARK_OVERHEAD_MB_MIN = 384

# It runs in the ApplicationMaster's container, which is on this machine.
SPARK_DRIVER = """
import json, pathlib, sys
from pyspark.sql import SparkSession
tables, queries = json.loads(pathlib.Path(sys.argv[1]).read_text())
spark = SparkSession.builder.getOrCreate()
for name, path in tables.items():
    spark.read.parquet(path).createOrReplaceTempView(name)
answers = [[["" if it is None else str(it) for it in row] for row in spark.sql(query).collect()] for query in queries]
spark.stop()
pathlib.Path(sys.argv[2]).write_text(json.dumps(answers))
"""


@dataclass(frozen=True)
class Bench:
    """The cluster, the tables' paths by name, and the size of both applications."""

    yarn: Yarn
    folder: Path
    tables: dict[str, str]
    workers: int
    cores: int

    @property
    def container_mb(self) -> int:
        return self.cores * CONTAINER_MB_PER_CORE

    def thalweg(self, binary: Path, texts: list[str]) -> Application:
        """The output has each answer as CSV with a header."""
        script = self.folder / "queries.sql"
        options = "'connector' = 'filesystem', 'format' = 'parquet'"
        tables = (
            f"CREATE TABLE {name} WITH ({options}, 'path' = '{path}');" for name, path in self.tables.items()
        )
        script.write_text("\n".join([*tables, *texts]))
        settings = {
            "parallelism.default": self.workers * self.cores,
            "taskmanager.numberOfTaskSlots": self.cores,
            "taskmanager.memory.process.size": f"{self.container_mb}mb",
        }
        defined = (f"-D{key}={value}" for key, value in settings.items())
        return self.yarn.run([binary, "run", "-t", "yarn-application", "--output", "csv", *defined, script])

    def spark(self, texts: list[str]) -> Application:
        """The output is a JSON list of the answers."""
        environment = Path(run([SERVICES / "spark" / "fetch.sh"]).output.strip(), "venv")
        driver, given, answers = (self.folder / name for name in ("driver.py", "given.json", "answers.json"))
        driver.write_text(SPARK_DRIVER)
        given.write_text(json.dumps([self.tables, texts]))
        (home,) = environment.glob("lib/python*/site-packages/pyspark")
        variables = {
            "JAVA_HOME": str(Path(shutil.which("java") or "java").resolve().parent.parent),
            "PYSPARK_PYTHON": str(environment / "bin" / "python"),
            "SPARK_LOCAL_IP": "127.0.0.1",
        }
        settings = self._spark_settings(home)
        for prefix in ("spark.yarn.appMasterEnv", "spark.executorEnv"):
            settings |= {f"{prefix}.{name}": value for name, value in variables.items()}
        defined = (part for key, value in settings.items() for part in ("--conf", f"{key}={value}"))
        submit = [home / "bin" / "spark-submit", "--master=yarn", "--deploy-mode=cluster", *defined]
        application = self.yarn.run(
            [*map(str, submit), driver, given, answers], variables | {"SPARK_HOME": str(home)}
        )
        return replace(application, output=answers.read_text())

    def _spark_settings(self, home: Path) -> dict[str, object]:
        """Spark's defaults, but for the sizes and for what would cost it time on a cluster this small."""
        overhead_mb = max(SPARK_OVERHEAD_MB_MIN, self.container_mb // 11)
        java = f"-XX:+UseParallelGC -Dlog4j2.configurationFile={SERVICES}/spark/log4j2.properties"
        return {
            "spark.executor.instances": self.workers,
            "spark.executor.cores": self.cores,
            "spark.executor.memory": f"{self.container_mb - overhead_mb}m",
            "spark.executor.memoryOverhead": f"{overhead_mb}m",
            "spark.executor.extraJavaOptions": java,
            "spark.driver.extraJavaOptions": java,
            # Adaptive execution is on, and merges those that are small.
            "spark.sql.shuffle.partitions": 4 * self.workers * self.cores,
            # Thalweg's default.
            "spark.sql.autoBroadcastJoinThreshold": "16m",
            "spark.locality.wait": 0,
            "spark.ui.enabled": "false",
            # As on a site that has Spark installed on its nodes.
            "spark.yarn.jars": f"local:{home}/jars/*",
            "spark.yarn.maxAppAttempts": 1,
        }


def compare(names: list[str], thalweg: Application, spark: Application) -> None:
    """Exits unless the answers are the same."""
    found = list(csv.reader(io.StringIO(thalweg.output)))
    for name, expected in zip(names, json.loads(spark.output), strict=True):
        check_rows(name, found[1 : 1 + len(expected)], expected, "Spark")
        del found[: 1 + len(expected)]
    if found:
        raise SystemExit(f"{names[-1]}: Thalweg has {len(found)} rows more than Spark")


def typical(rounds: list[Application]) -> Application:
    return Application(
        statistics.median(it.cpu_s for it in rounds),
        statistics.median(it.megabyte_s for it in rounds),
        statistics.median(it.wall_s for it in rounds),
        rounds[-1].output,
    )


def report(args: argparse.Namespace, bench: Bench, thalweg: Application, spark: Application) -> None:
    what = "TPC-H on YARN"
    print_table(
        what,
        f"Workers or executors: {bench.workers}, each with {bench.cores} cores and {bench.container_mb} MB. "
        f"Medians of {args.rounds} alternating rounds. Hadoop's daemons and the clients are not counted.",
        ["", "CPU s", "container MB s", "wall s"],
        (
            [name, f"{it.cpu_s:.1f}", f"{it.megabyte_s:,.0f}", f"{it.wall_s:.1f}"]
            for name, it in (("Thalweg", thalweg), ("Spark", spark))
        ),
    )
    cpu = {what: (thalweg.cpu_s, spark.cpu_s)}
    memory = {what: (thalweg.megabyte_s / 1024, spark.megabyte_s / 1024)}
    rows = [compared(what, "Spark", cpu), compared(f"{what}, containers' memory", "Spark", memory, "GB s")]
    record("yarn-spark", args.binary, rows)


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    add_arguments(arguments, scale=10)
    arguments.add_argument("--workers", type=int, default=1, help="among which the threads are divided")
    args = arguments.parse_args()
    if args.workers < 1 or args.threads % args.workers:
        arguments.error("the number of workers must divide that of the threads")
    data = (args.data or tpch_data(args.scale)).resolve()
    texts = dict(queries(args.queries, args.scale))
    with (
        tempfile.TemporaryDirectory(prefix="thalweg-yarn-spark-") as folder,
        running_yarn() as yarn,
    ):
        yarn.hdfs.put(data, "/tpch")
        tables = {file.stem: f"{yarn.hdfs.url}/tpch/{file.name}" for file in sorted(data.glob("*.parquet"))}
        bench = Bench(yarn, Path(folder), tables, args.workers, args.threads // args.workers)
        # This uploads the binary, and fills the node's cache.
        bench.thalweg(args.binary, ["SELECT 1;"])
        own, theirs = [], []
        for _ in range(args.rounds):
            own.append(bench.thalweg(args.binary, list(texts.values())))
            theirs.append(bench.spark(list(texts.values())))
            compare(list(texts), own[-1], theirs[-1])
    report(args, bench, typical(own), typical(theirs))


if __name__ == "__main__":
    main()
