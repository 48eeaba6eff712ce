"""Runs a night of 20 HiveQL scripts over ORC tables with Thalweg and Spark, and compares the rows they write.

It starts a metastore and Spark, which need Java.
"""

import argparse
import re
import uuid
from pathlib import Path
from string import Template

from bench import SPARK_TIMEOUT_S, report, spark_cpu_s, start_spark
from engines import Engines, parser, tpch_data
from harness import create_catalog
from report import record

import services

# The date of TPC-H's last orders.
DAY = "1998-08-02"


def scripts(raw: str, database: str) -> dict[str, str]:
    """Returns each script by the name of the table that it fills."""
    template = Template(Path(__file__).with_name("night.hql").read_text())
    _, *parts = re.split(r"(?m)^-- script (\w+)$", template.safe_substitute(raw=raw, db=database, day=DAY))
    return dict(zip(parts[::2], parts[1::2], strict=True))


def load(spark: services.Spark, raw: str, scale: float) -> None:
    spark.sql(f"CREATE DATABASE {raw}")
    for file in tpch_data(scale).glob("*.parquet"):
        copy = f"CREATE TABLE {raw}.{file.stem} STORED AS ORC AS SELECT * FROM parquet.`{file}`"
        spark.arrow(copy, timeout_s=SPARK_TIMEOUT_S)


def run_spark(spark: services.Spark, raw: str, database: str) -> dict[str, float]:
    """Returns the CPU seconds of each script."""
    spark.sql(f"CREATE DATABASE {database}")
    return {name: spark_cpu_s(spark, text.split(";")[:-1]) for name, text in scripts(raw, database).items()}


def run_thalweg(args: argparse.Namespace, raw: str, database: str) -> dict[str, float]:
    """Returns the CPU seconds of each script, which has a process of its own."""
    engines = Engines(args.binary, args.threads)
    setup = f"""
        {create_catalog("hive")} USE CATALOG hive;
        SET 'table.local-time-zone' = 'UTC'; SET 'table.sql-dialect' = '{args.dialect}';"""
    engines.thalweg(f"{setup} CREATE DATABASE {database};")
    return {name: engines.thalweg(setup + text).cpu_s for name, text in scripts(raw, database).items()}


def check_rows(spark: services.Spark, ours: str, theirs: str) -> None:
    """Exits unless Spark reads the same rows from both tables, and some."""
    # JSON includes the names of the columns, and tells which of them is NULL.
    checksum = "sum(CAST(xxhash64(to_json(struct(*))) AS DECIMAL(20)))"
    query = f"SELECT count(*) n, {checksum} checksum FROM {{}}".format
    both = spark.arrow(f"{query(ours)} UNION ALL {query(theirs)}", timeout_s=SPARK_TIMEOUT_S)
    found, expected = both.to_pylist()
    if found != expected or not found["n"]:
        raise SystemExit(f"`{ours}` and `{theirs}` differ or are empty: {found} and {expected}")


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    arguments.add_argument("--scale", type=float, default=1, help="of the TPC-H tables that the scripts read")
    arguments.add_argument("--dialect", choices=["hive", "spark"], default="hive")
    args = arguments.parse_args()
    if args.rounds < 1:
        arguments.error("give a round or more")
    spark = start_spark(args.threads, "spark.sql.ansi.enabled=false")
    raw = f"night_{uuid.uuid4().hex[:8]}"
    load(spark, raw, args.scale)
    names = list(run_spark(spark, raw, f"{raw}_warmup"))
    own = []
    peer = []
    for number in range(args.rounds):
        own.append(run_thalweg(args, raw, f"{raw}_thalweg{number}"))
        peer.append(run_spark(spark, raw, f"{raw}_spark{number}"))
    for name in names:
        check_rows(spark, f"{raw}_thalweg0.{name}", f"{raw}_spark0.{name}")
    spark.kill()
    rounds = {name: [(ours[name], theirs[name]) for ours, theirs in zip(own, peer)] for name in names}
    record("night", args.binary, [report("Nightly HiveQL scripts over ORC", args, rounds)])


if __name__ == "__main__":
    main()
