"""Generates TPC-H, keeps DuckDB's answers in the cache for `bench cluster`, and prints the tables' folder.

usage: tpch_answers.py SCALE
"""

import csv
import sys
from functools import partial
from pathlib import Path

import duckdb
from engines import made_once, tpch_data
from report import CACHE
from tpch_runs import ALL_QUERIES, queries


def write_answers(scale: float, folder: Path) -> None:
    database = duckdb.connect(config={"temp_directory": str(folder.with_name("spills"))})
    for file in tpch_data(scale).glob("*.parquet"):
        database.read_parquet(str(file)).create_view(file.stem)
    for name, query in queries(ALL_QUERIES, scale):
        answer = database.sql(query)
        with (folder / f"{name}.csv").open("w") as out:
            csv.writer(out, lineterminator="\n").writerows([answer.columns, *answer.fetchall()])


def main() -> None:
    scale = float(sys.argv[1])
    made_once(CACHE / "tpch" / f"answers-sf{scale:g}", partial(write_answers, scale))
    print(tpch_data(scale))


if __name__ == "__main__":
    main()
