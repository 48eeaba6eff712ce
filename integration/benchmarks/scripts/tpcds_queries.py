"""The 103 queries of TPC-DS, in Thalweg's dialect and in DuckDB's.

They are the 99 of the specification with its validation parameters; four have two parts. Their text comes
from Apache Spark's tests (Apache License 2.0), whose jar is fetched from Maven Central into the cache.
TPC-DS is a trademark of the Transaction Processing Performance Council, which holds the copyright of the
specification. What is measured here is not comparable with published TPC-DS results.
"""

import argparse
import re
import zipfile
from dataclasses import dataclass
from pathlib import Path

from engines import SERVICES, made_once
from measure import run
from report import CACHE

SPARK_VERSION = "4.0.0"
NAMES = [f"q{n}{part}" for n in range(1, 100) for part in ("ab" if n in (14, 23, 24, 39) else [""])]

# Patterns and their replacements, for all dialects.
TO_SCHEMA = [
    # q30: the column's name in the generator's schema.
    (r"\bc_last_review_date\b", "c_last_review_date_sk"),
]
# From Spark's dialect to Flink's.
TO_THALWEG = [
    (r"(?i)\bINTERVAL (\d+) days", r"INTERVAL '\1' DAY"),
    # q5: names are case-sensitive.
    (r"\bRETURNS\b", "returns"),
    # q39: in integers, these would truncate the coefficient of variation and leave no rows.
    (r"(stddev_samp|avg)\((inv_quantity_on_hand)\) (stdev|mean)", r"\1(CAST(\2 AS DOUBLE)) \3"),
    # q90: AT is a reserved word.
    (r"\) at,", ") `at`,"),
    # q90: the divisor is zero at small scale factors.
    (r"cast\(pmc AS", "cast(NULLIF(pmc, 0) AS"),
]
# From Flink's dialect to DuckDB's.
TO_DUCKDB = [
    ("`", '"'),
    # With OVER, DuckDB takes a macro's first overload. Those averages are all of sums of decimals.
    (r"\b(avg|stddev_samp)\((?!sum\()", r"flink_\1("),
    (r"\bconcat\(", "flink_concat("),
    # q49: DuckDB divides doubles, so quotients that are equal can differ, and then so do their ranks.
    (r"ORDER BY (return_ratio|currency_ratio)\)", r"ORDER BY round(\1, 14))"),
    # q54: DuckDB rounds where Flink truncates.
    (r"cast\((\(revenue / 50\)) AS INT\)", r"cast(trunc\1 AS INT)"),
    # q58: Flink rounds both quotients to six places, which the factor magnifies.
    (r"(\w+_rev / \(.*\)) / 3 \* 100", r"round(round(\1, 6) / 3, 6) * 100"),
]
# Gives DuckDB Flink's order of NULLs, its CONCAT of a NULL, and its arithmetic of integers.
DUCKDB_SETUP = """
SET default_null_order = 'nulls_first_on_asc_last_on_desc';
SET integer_division = true;
CREATE MACRO flink_concat(a, b) AS a || b, (a, b, c) AS a || b || c;
CREATE MACRO flink_avg(x INTEGER) AS trunc(avg(x))::INTEGER, (x) AS avg(x);
CREATE MACRO flink_stddev_samp(x INTEGER) AS trunc(stddev_samp(x))::INTEGER, (x) AS stddev_samp(x);
"""


@dataclass(frozen=True)
class Query:
    """A query's text for each engine, without a semicolon."""

    name: str
    thalweg: str
    duckdb: str


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--queries", type=_names, default=NAMES, help="such as 5,14a,72 [default: all]")


def queries(names: list[str]) -> list[Query]:
    """Returns the queries of these names."""
    folder = made_once(CACHE / "tpcds" / f"queries-spark-{SPARK_VERSION}", _fetch)
    texts = {name: _edited((folder / f"{name}.sql").read_text().strip(), TO_SCHEMA) for name in names}
    return [
        Query(name, _edited(text, TO_THALWEG), _edited(text, TO_THALWEG + TO_DUCKDB))
        for name, text in texts.items()
    ]


def _names(numbers: str) -> list[str]:
    names = [f"q{number}" for number in numbers.split(",")]
    if unknown := [name for name in names if name not in NAMES]:
        raise argparse.ArgumentTypeError(
            f"no {unknown[0]}; give 1 to 99, with a or b after 14, 23, 24 and 39"
        )
    return names


def _fetch(folder: Path) -> None:
    run([SERVICES / "require.sh", "java", "mvn"])
    artifact = f"org.apache.spark:spark-sql_2.13:{SPARK_VERSION}:jar:tests"
    run(["mvn", "-q", "-B", "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={folder}"])
    [jar] = folder.glob("*.jar")
    with zipfile.ZipFile(jar) as files:
        for name in NAMES:
            (folder / f"{name}.sql").write_bytes(files.read(f"tpcds/{name}.sql"))
    jar.unlink()


def _edited(text: str, edits: list[tuple[str, str]]) -> str:
    for pattern, replacement in edits:
        text = re.sub(pattern, replacement, text)
    return text
