"""Runs TPC-DS from Parquet with Thalweg and DuckDB, and compares their answers.

Each query has a process of its own.
"""

import sys
from dataclasses import dataclass

from engines import Engines, parser, tpcds_data
from measure import Cost, typical
from query_runs import Bench, cell, total
from report import print_table
from tpcds_answers import difference, rows
from tpcds_queries import DUCKDB_SETUP, Query, add_arguments, queries


@dataclass(frozen=True)
class Costs:
    """What one query, or all of them, took on each engine."""

    thalweg: Cost
    duckdb: Cost

    @property
    def cells(self) -> list[str]:
        return [cell(self.thalweg), cell(self.duckdb), f"{self.thalweg.cpu_s / self.duckdb.cpu_s:.2f}"]


def measure(bench: Bench, query: Query, rounds: int) -> Costs:
    """Runs the engines in turn. If one fails, exits with the name of the query."""
    try:
        runs = [(bench.thalweg(f"{query.thalweg};"), bench.duckdb(query.duckdb)) for _ in range(rounds)]
    except SystemExit as failure:
        raise SystemExit(f"{query.name}: {failure}") from None
    return Costs(*map(typical, zip(*runs)))


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    add_arguments(arguments, scale=1)
    args = arguments.parse_args()
    files = sorted(tpcds_data(args.scale).glob("*.parquet"))
    bench = Bench(Engines(args.binary, args.threads), files, duckdb_setup=DUCKDB_SETUP)
    results: dict[str, Costs] = {}
    wrong = []
    for query in queries(args.queries):
        results[query.name] = costs = measure(bench, query, args.rounds)
        print(f"{query.name}: {', '.join(costs.cells)}", file=sys.stderr)
        if text := difference(bench, query, rows(costs.thalweg.output)[1:], rows(costs.duckdb.output)):
            wrong.append(f"{query.name}: {text}")
    each = results.values()
    whole = Costs(total([costs.thalweg for costs in each]), total([costs.duckdb for costs in each]))
    print_table(
        f"TPC-DS at {args.scale:g}, {len(results)} queries",
        f"{args.threads} threads, medians of {args.rounds} interleaved rounds. CPU s / wall s / peak MB, "
        "without the start of each engine.",
        ["query", "Thalweg", "DuckDB", "CPU ratio"],
        ([name, *costs.cells] for name, costs in (*results.items(), ("total", whole))),
    )
    if wrong:
        raise SystemExit("\n".join(wrong))


if __name__ == "__main__":
    main()
