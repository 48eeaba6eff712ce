"""Runs TPC-H on Hive and Iceberg tables that Spark has written, beside Spark, and compares the answers.

It starts a metastore and Spark, which need Java.
"""

import argparse
import csv
import os
import statistics
import uuid
from collections.abc import Sequence
from pathlib import Path

from engines import Engines, parser, tpch_data
from harness import create_catalog
from report import Row, compared, print_table, record
from tpch_runs import add_arguments, check_rows, queries

import services

SPARK_TIMEOUT_S = 3600
# Thalweg's catalog, Spark's catalog, and Spark's clause for a new table.
FORMATS = {
    "Hive": ("hive", "spark_catalog", "STORED AS PARQUET"),
    "Iceberg": ("iceberg_hive", "iceberg_hive", "USING iceberg"),
}


def start_spark(threads: int, *settings: str) -> services.Spark:
    parallelism = [f"spark.master=local[{threads}]", f"spark.sql.shuffle.partitions={threads}"]
    arguments = ["benchmark", *parallelism, "spark.driver.memory=4g", *settings]
    return services.Spark("spark-benchmark", services.metastore(), *arguments)


def spark_cpu_s(spark: services.Spark, statements: Sequence[str]) -> float:
    def used_s() -> float:
        stat = Path("/proc", (spark.folder / "pid").read_text().strip(), "stat").read_text()
        user, system = stat.rpartition(")")[2].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    before = used_s()
    for statement in statements:
        spark.arrow(statement, timeout_s=SPARK_TIMEOUT_S)
    return used_s() - before


def report(work: str, args: argparse.Namespace, rounds: dict[str, list[tuple[float, float]]]) -> Row:
    """Prints the medians of each case's CPU times in Thalweg and in Spark, and returns their row."""
    cases = {}
    for name, times in rounds.items():
        own_s, spark_s = map(statistics.median, zip(*times))
        cases[name] = own_s, spark_s
    print_table(
        work,
        f"CPU seconds with {args.threads} threads, medians of {args.rounds} interleaved rounds. Thalweg's "
        "are of a whole process for each case. Spark's are of a session that has run all cases before.",
        ["", "Thalweg", "Spark"],
        ([name, f"{own_s:.2f}", f"{spark_s:.2f}"] for name, (own_s, spark_s) in cases.items()),
    )
    return compared(work, "Spark", cases)


def measure(spark: services.Spark, args: argparse.Namespace, kind: str) -> Row:
    ours, theirs, storage = FORMATS[kind]
    database = f"bench_{uuid.uuid4().hex[:8]}"
    spark.sql(f"CREATE NAMESPACE {theirs}.{database}", f"USE {theirs}.{database}")
    for file in (args.data or tpch_data(args.scale)).resolve().glob("*.parquet"):
        copy = f"CREATE TABLE {file.stem} {storage} AS SELECT * FROM parquet.`{file}`"
        spark.arrow(copy, timeout_s=SPARK_TIMEOUT_S)
    engines = Engines(args.binary, args.threads)
    setup = f"{create_catalog(ours)} USE CATALOG {ours}; USE {database};"
    texts = dict(queries(args.queries, args.scale))
    # This also warms Spark up.
    for name, text in texts.items():
        found = list(csv.reader(engines.thalweg(setup + text).output.splitlines()[1:]))
        answer = spark.arrow(text, timeout_s=SPARK_TIMEOUT_S).to_pylist()
        expected = [["" if it is None else str(it) for it in row.values()] for row in answer]
        check_rows(name, found, expected, "Spark")
    rounds = {
        name: [(engines.thalweg(setup + text).cpu_s, spark_cpu_s(spark, [text])) for _ in range(args.rounds)]
        for name, text in texts.items()
    }
    return report(f"TPC-H on {kind} tables", args, rounds)


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    add_arguments(arguments, scale=1)
    args = arguments.parse_args()
    spark = start_spark(args.threads)
    rows = [measure(spark, args, kind) for kind in FORMATS]
    spark.kill()
    record("lakes", args.binary, rows)


if __name__ == "__main__":
    main()
