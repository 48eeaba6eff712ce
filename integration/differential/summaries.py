"""Checks `SUMMARIZE` and queries on paths against DuckDB, on files that DuckDB writes.

Usage: summaries.py BINARY
"""

import csv
import math
import subprocess
import sys
import tempfile
from collections.abc import Iterator

import duckdb

# The first size is within the limit for exact quartiles.
SIZES = (1_000, 200_000)
EXACT_ROWS_MAX = 4096
RANK_ERROR_MAX = 0.005
DISTINCT_ERROR_MAX = 0.03
NUMBERS = ("id", "skewed", "price")
QUARTILES = {"q25": 0.25, "q50": 0.5, "q75": 0.75}
ROWS = """
    SELECT range AS id,
           CASE WHEN range % 7 > 0 THEN exp(hash(range) % 100000 / 10000) END AS skewed,
           CAST(hash(range + 1) % 50000 / 100 - 100 AS DECIMAL(9, 2)) AS price,
           'a, "name" ' || hash(range) % 300 AS name,
           DATE '2020-01-01' + CAST(range % 1500 AS INT) AS day,
           CASE WHEN range % 5 > 0 THEN range % 2 = 0 END AS flag
    FROM range({size})
"""
FILES = {
    "t.parquet": "FORMAT parquet",
    "t.csv": "FORMAT csv",
    "t.tsv.gz": "FORMAT csv, DELIMITER '\t'",
    "t.json": "FORMAT json, ARRAY true",
    "parts": "FORMAT parquet, PARTITION_BY (flag)",
}


def main(binary: str) -> int:
    """Prints each difference, and returns the exit code."""
    faults = 0
    for size in SIZES:
        with tempfile.TemporaryDirectory() as folder, duckdb.connect() as database:
            database.execute(f"CREATE TABLE t AS {ROWS.format(size=size)}")
            columns = [column[0] for column in database.execute("DESCRIBE t").fetchall()]
            for name, options in FILES.items():
                database.execute(f"COPY t TO '{folder}/{name}' ({options})")
                summary = _summarize(binary, f"{folder}/{name}")
                found = [row["column_name"] for row in summary]
                wrong = [fault for row in summary for fault in _differences(database, row, size)]
                for fault in wrong if found == columns else [f"the columns are {found}"]:
                    print(f"FAULT: {name}, {size} rows: {fault}")
                    faults += 1
    print(f"{len(SIZES) * len(FILES)} summaries, {faults} faults")
    return int(faults > 0)


def _summarize(binary: str, path: str) -> list[dict[str, str]]:
    command = [binary, "sql", "--output", "csv", "-Dparallelism.default=3", "-e", f"SUMMARIZE '{path}'"]
    printed = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    return list(csv.DictReader(printed.splitlines()))


def _differences(database: duckdb.DuckDBPyConnection, row: dict[str, str], size: int) -> Iterator[str]:
    """Compares the summary of a column with DuckDB's exact aggregates."""
    column = row["column_name"]

    def ask(aggregate: str) -> str:
        return str(database.execute(f"SELECT {aggregate} FROM t").fetchall()[0][0])

    exact = {"count": "count(*)", "nulls": f"count(*) - count({column})"}
    exact |= {"min": f"min({column})", "max": f"max({column})"}
    if column in NUMBERS:
        exact |= {"avg": f"avg({column})", "std": f"stddev_samp({column})"}
        for name, fraction in QUARTILES.items():
            if size <= EXACT_ROWS_MAX:
                exact[name] = f"quantile_cont(CAST({column} AS DOUBLE), {fraction})"
                continue
            rank = float(ask(f"count_if({column} <= {row[name]}) / count({column})"))
            if abs(rank - fraction) > RANK_ERROR_MAX:
                yield f"{name} of {column} is {row[name]}, which has the rank {rank}"
    for name, aggregate in exact.items():
        if not _is_same(row[name], expected := ask(aggregate)):
            yield f"{name} of {column} is {row[name]}, not {expected}"
    distinct = int(ask(f"count(DISTINCT {column})"))
    if not math.isclose(int(row["approx_unique"]), distinct, rel_tol=DISTINCT_ERROR_MAX):
        yield f"approx_unique of {column} is {row['approx_unique']}, not about {distinct}"


def _is_same(found: str, expected: str) -> bool:
    try:
        return math.isclose(float(found), float(expected), rel_tol=1e-9)
    except ValueError:
        return found.lower() == expected.lower()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
