"""Compares Thalweg's answers to all TPC-DS queries with DuckDB's. Each engine runs them in one process."""

import argparse
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from engines import Engines, tpcds_data
from query_runs import Bench
from tpcds_answers import Row, difference, rows
from tpcds_queries import DUCKDB_SETUP, Query, add_arguments, queries

END = "end_of_answer"


def thalweg(bench: Bench, batch: list[Query]) -> list[list[Row]]:
    script = "".join(f"{query.thalweg};\nSELECT '{END}' AS header;\n" for query in batch)
    answers = bench.thalweg_script(script).output.split(f"header\n{END}\n")[:-1]
    return [rows(answer)[1:] for answer in answers]


def duckdb(bench: Bench, batch: list[Query]) -> list[list[Row]]:
    statements = [statement for query in batch for statement in (query.duckdb, f"SELECT '{END}'")]
    return [rows(answer) for answer in bench.duckdb_each(statements).output.split(f"{END}\n")[:-1]]


def answers(
    engine: Callable[[Bench, list[Query]], list[list[Row]]], bench: Bench, batch: list[Query]
) -> list[list[Row]]:
    """Returns the answer to each query. If the engine fails, exits with the name of the query."""
    try:
        return engine(bench, batch)
    except SystemExit as failure:
        if len(batch) == 1:
            raise SystemExit(f"{batch[0].name}: {failure}") from None
        for half in batch[: len(batch) // 2], batch[len(batch) // 2 :]:
            answers(engine, bench, half)
        raise


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("binary", type=lambda path: Path(path).resolve(), help="any build of thalweg")
    arguments.add_argument("--threads", type=int, default=2)
    arguments.add_argument("--scale", type=float, default=0.2)
    add_arguments(arguments)
    args = arguments.parse_args()
    files = sorted(tpcds_data(args.scale).glob("*.parquet"))
    bench = Bench(Engines(args.binary, args.threads), files, duckdb_setup=DUCKDB_SETUP)
    batch = queries(args.queries)
    with ThreadPoolExecutor() as pool:
        found, expected = pool.map(lambda engine: answers(engine, bench, batch), (thalweg, duckdb))
    wrong = [
        f"{query.name}: {text}"
        for query, own, peer in zip(batch, found, expected, strict=True)
        if (text := difference(bench, query, own, peer))
    ]
    if wrong:
        raise SystemExit("\n".join(wrong))
    empty = [query.name for query, peer in zip(batch, expected) if not any(map(any, peer))]
    print(
        f"TPC-DS at {args.scale:g}: {len(batch)} right answers; without values: {' '.join(empty) or 'none'}"
    )


if __name__ == "__main__":
    main()
