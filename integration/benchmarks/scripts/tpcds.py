"""Runs TPC-DS from Parquet with Thalweg and DuckDB, and compares their answers.

Each query has a process of its own.
"""

import argparse
import sys

from engines import Engines, parser, tpcds_data
from measure import Cost, typical
from query_runs import Bench, cell, print_costs
from report import Row, compared, record
from tpcds_answers import difference, rows
from tpcds_queries import DUCKDB_SETUP, Query, add_arguments, queries


def run_query(bench: Bench, query: Query, rounds: int) -> list[Cost]:
    """Runs the engines in turn. If one fails, exits with the name of the query."""
    try:
        runs = [(bench.thalweg(f"{query.thalweg};"), bench.duckdb(query.duckdb)) for _ in range(rounds)]
    except SystemExit as failure:
        raise SystemExit(f"{query.name}: {failure}") from None
    return [*map(typical, zip(*runs))]


def measure(args: argparse.Namespace, scale: float) -> Row:
    files = sorted(tpcds_data(scale).glob("*.parquet"))
    bench = Bench(Engines(args.binary, args.threads), files, duckdb_setup=DUCKDB_SETUP)
    results = {}
    wrong = []
    for query in queries(args.queries):
        own, peer = results[query.name] = run_query(bench, query, args.rounds)
        print(f"{query.name}: {cell(own)}, {cell(peer)}", file=sys.stderr)
        if text := difference(bench, query, rows(own.output)[1:], rows(peer.output)):
            wrong.append(f"{query.name}: {text}")
    work = f"TPC-DS at scale factor {scale:g}"
    cpu = print_costs(work, args, ["DuckDB"], results)
    if wrong:
        raise SystemExit("\n".join(wrong))
    return compared(work, "DuckDB", cpu)


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    arguments.add_argument("--scales", nargs="+", type=float, default=[1, 10])
    add_arguments(arguments)
    args = arguments.parse_args()
    record("tpcds", args.binary, [measure(args, scale) for scale in args.scales])


if __name__ == "__main__":
    main()
