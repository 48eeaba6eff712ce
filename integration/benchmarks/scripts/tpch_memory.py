"""Runs TPC-H with Thalweg and DuckDB under the same memory limit, and compares costs and answers.

Each query has a process of its own. Scale factor 10 keeps 4 GB in the cache, and spills to TMPDIR.
"""

import sys

from engines import Engines, parser, tpch_data
from measure import Cost, typical
from query_runs import Bench, cell, total
from report import Goal, print_table, record
from tpch_runs import add_arguments, check, queries

CPU_RATIO_MAX = 1.2


def measure(bench: Bench, query: str, rounds: int) -> tuple[Cost, Cost]:
    """Returns the costs of Thalweg and DuckDB, which run in turn."""
    own, peer = zip(*((bench.thalweg(query), bench.duckdb(query)) for _ in range(rounds)))
    return typical(own), typical(peer)


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    add_arguments(arguments, scale=10)
    arguments.add_argument("--memory-mb", type=int, default=512)
    args = arguments.parse_args()
    files = sorted((args.data or tpch_data(args.scale)).resolve().glob("*.parquet"))
    bench = Bench(Engines(args.binary, args.threads), files, args.memory_mb)
    results: dict[str, tuple[Cost, Cost]] = {}
    for name, query in queries(args.queries, args.scale):
        own, peer = measure(bench, query, args.rounds)
        print(f"{name}: Thalweg {cell(own)}, DuckDB {cell(peer)}", file=sys.stderr)
        check(name, own.output, peer.output)
        results[name] = own, peer
    own, peer = (total(list(costs)) for costs in zip(*results.values()))
    what = f"TPC-H at {args.scale:g} with {args.memory_mb} MB, {len(results)} queries"
    results["total"] = own, peer
    print_table(
        what,
        f"{args.threads} threads, medians of {args.rounds} interleaved rounds. CPU s / wall s / peak MB, "
        "without the start of each engine. Both engines gave the same answers.",
        ["query", "Thalweg", "DuckDB", "CPU ratio"],
        ([name, cell(a), cell(b), f"{a.cpu_s / b.cpu_s:.2f}"] for name, (a, b) in results.items()),
    )
    ratio = own.cpu_s / peer.cpu_s
    cpu = Goal(
        what=f"{what}, CPU",
        goal=f"<= {CPU_RATIO_MAX} of DuckDB",
        measured=f"{ratio:.2f} ({own.cpu_s:.1f} s)",
        peer=f"DuckDB {peer.cpu_s:.1f} s",
        is_met=ratio <= CPU_RATIO_MAX,
    )
    memory = Goal(
        what=f"{what}, peak",
        goal=f"<= {args.memory_mb} MB",
        measured=f"{own.peak_mb:.0f} MB",
        peer=f"DuckDB {peer.peak_mb:.0f} MB",
        is_met=own.peak_mb <= args.memory_mb,
    )
    record("tpch-memory", [cpu, memory])


if __name__ == "__main__":
    main()
