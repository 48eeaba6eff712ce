"""Runs TPC-H from Parquet with Thalweg, DuckDB and Polars, and compares Thalweg's answers with DuckDB's.

It then runs the first two under a memory limit, which Polars does not have. Each query has a process of its
own. Scale factor 10 keeps 4 GB in the cache, and spills to TMPDIR.
"""

import argparse
import sys

from engines import Engines, parser, tpch_data
from measure import Cost, typical
from query_runs import Bench, cell, print_costs
from report import Row, compared, record
from tpch_runs import add_arguments, check, queries


def measure(bench: Bench, args: argparse.Namespace) -> list[Row]:
    """Runs the engines in turn."""
    peers = {"DuckDB": bench.duckdb} | ({} if bench.memory_mb else {"Polars": bench.polars})
    results: dict[str, list[Cost]] = {}
    for name, query in queries(args.queries, args.scale):
        runs = [[engine(query) for engine in (bench.thalweg, *peers.values())] for _ in range(args.rounds)]
        results[name] = costs = [*map(typical, zip(*runs))]
        check(name, costs[0].output, costs[1].output)
        print(f"{name}: {', '.join(map(cell, costs))}", file=sys.stderr)
    work = f"TPC-H in {bench.memory_mb} MB" if bench.memory_mb else f"TPC-H at scale factor {args.scale:g}"
    cpu = print_costs(work, args, list(peers), results)
    rows = [compared(work, ", ".join(peers), cpu)]
    if bench.memory_mb:
        peaks = {name: (own.peak_mb, peer.peak_mb) for name, (own, peer) in results.items()}
        rows.append(compared(f"{work}, peak memory", "DuckDB", peaks, "MB", max))
    return rows


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    add_arguments(arguments, scale=10)
    arguments.add_argument("--memory-mb", type=int, default=512, help="0 leaves the second part out")
    args = arguments.parse_args()
    engines = Engines(args.binary, args.threads)
    files = sorted((args.data or tpch_data(args.scale)).resolve().glob("*.parquet"))
    rows = measure(Bench(engines, files), args)
    if args.memory_mb:
        rows += measure(Bench(engines, files, args.memory_mb), args)
    record("tpch", args.binary, rows)


if __name__ == "__main__":
    main()
