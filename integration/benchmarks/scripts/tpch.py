"""Runs TPC-H from Parquet with Thalweg, DuckDB and Polars, and compares Thalweg's answers with DuckDB's.

Each query has a process of its own. Scale factor 10 keeps 4 GB in the cache.
"""

import sys
from dataclasses import dataclass

from engines import Engines, parser, tpch_data
from measure import Cost, typical
from query_runs import Bench, cell, total
from report import Goal, print_table, record
from tpch_runs import add_arguments, check, queries

TOTAL_RATIO_MAX = 1.0
TOTAL_RATIO_MAX_BY_SCALE = {10.0: 0.5}
QUERY_RATIO_MAX = 1.5


@dataclass(frozen=True)
class Costs:
    """What one query, or all of them, took on each engine."""

    thalweg: Cost
    duckdb: Cost
    polars: Cost

    @property
    def each(self) -> tuple[Cost, Cost, Cost]:
        return self.thalweg, self.duckdb, self.polars

    @property
    def ratio(self) -> float:
        """Thalweg's CPU time as a multiple of the better peer's."""
        return self.thalweg.cpu_s / min(self.duckdb.cpu_s, self.polars.cpu_s)


def measure(bench: Bench, query: str, rounds: int) -> Costs:
    """Runs the engines in turn."""
    runs = ((bench.thalweg(query), bench.duckdb(query), bench.polars(query)) for _ in range(rounds))
    return Costs(*map(typical, zip(*runs)))


def goals(what: str, scale: float, results: dict[str, Costs], whole: Costs) -> list[Goal]:
    name, worst = max(results.items(), key=lambda result: result[1].ratio)

    def goal(part: str, costs: Costs, ratio_max: float) -> Goal:
        return Goal(
            what=f"{what}, {part}",
            goal=f"<= {ratio_max} of the better peer",
            measured=f"{costs.ratio:.2f} ({costs.thalweg.cpu_s:.2f} s)",
            peer=f"DuckDB {costs.duckdb.cpu_s:.2f} s, Polars {costs.polars.cpu_s:.2f} s",
            is_met=costs.ratio <= ratio_max,
        )

    total_ratio_max = TOTAL_RATIO_MAX_BY_SCALE.get(scale, TOTAL_RATIO_MAX)
    return [goal("CPU", whole, total_ratio_max), goal(f"worst ({name})", worst, QUERY_RATIO_MAX)]


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    add_arguments(arguments, scale=1)
    args = arguments.parse_args()
    files = sorted((args.data or tpch_data(args.scale)).resolve().glob("*.parquet"))
    bench = Bench(Engines(args.binary, args.threads), files)
    results: dict[str, Costs] = {}
    for name, query in queries(args.queries, args.scale):
        costs = measure(bench, query, args.rounds)
        check(name, costs.thalweg.output, costs.duckdb.output)
        results[name] = costs
        print(f"{name}: {', '.join(map(cell, costs.each))}", file=sys.stderr)
    whole = Costs(*(total(list(engine)) for engine in zip(*(costs.each for costs in results.values()))))
    what = f"TPC-H at {args.scale:g}, {len(results)} queries"
    print_table(
        what,
        f"{args.threads} threads, medians of {args.rounds} interleaved rounds. CPU s / wall s / peak MB, "
        "without the start of each engine. The ratio is to the better peer.",
        ["query", "Thalweg", "DuckDB", "Polars", "CPU ratio"],
        (
            [name, *map(cell, costs.each), f"{costs.ratio:.2f}"]
            for name, costs in (*results.items(), ("total", whole))
        ),
    )
    record(f"tpch-{args.scale:g}", goals(what, args.scale, results, whole))


if __name__ == "__main__":
    main()
