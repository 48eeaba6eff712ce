"""Looks for operators whose time grows faster than their output.

Each case runs on a table and on one with ten times the rows, and fails if the ratio of the CPU times is above
a bound. Its answer on the small table is compared with DuckDB's.
"""

import sys
from fnmatch import fnmatchcase

from engines import Engines, parser
from growth_aggregates import AGGREGATES
from growth_case import Case, tables
from growth_joins import JOINS, SUBQUERIES
from growth_windows import RECURSIONS, SETS, UNNESTS, WINDOWS
from measure import TimedOut, typical
from query_runs import Bench
from report import print_table
from tpcds_answers import rows
from workload import Workload
from workload_answers import difference

CASES = [*JOINS, *SUBQUERIES, *SETS, *WINDOWS, *RECURSIONS, *UNNESTS, *AGGREGATES]
FACTOR = 10
# Quadratic time gives 100. A sort, and a table that outgrows the processor's cache, give more than 10.
RATIO_MAX = 25
# A shorter time is mostly noise.
CPU_S_MIN = 0.02


def measure(case: Case, small: Bench, large: Bench, rounds: int) -> tuple[list[str], list[str]]:
    """Returns the cells of a case's row, and its errors."""
    try:
        before, after = (
            typical([bench.thalweg(f"{case.sql};") for _ in range(rounds)]) for bench in (small, large)
        )
    except SystemExit as failure:
        return [case.name, "-", "-", "timed out" if isinstance(failure, TimedOut) else "failed"], [
            str(failure)
        ]
    ratio = after.cpu_s / max(before.cpu_s, CPU_S_MIN)
    errors = [f"the time grows {ratio:.0f} times"] if ratio > RATIO_MAX else []
    if text := difference(case, rows(before.output)[1:], rows(small.duckdb(case.for_duckdb).output)):
        errors.append(f"the answer differs from DuckDB's: {text}")
    return [case.name, f"{before.cpu_s:.3f}", f"{after.cpu_s:.3f}", f"{ratio:.1f}"], errors


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    add = arguments.add_argument
    add("--rows", type=int, default=30_000, help="of the small table [default: %(default)s]")
    add("--only", action="append", default=[], metavar="NAME", help="a case, or a pattern with *")
    add("--timeout", type=float, default=20, help="seconds for a run of Thalweg [default: %(default)s]")
    args = arguments.parse_args()
    cases = [case for case in CASES if any(fnmatchcase(case.name, name) for name in args.only or ["*"])]
    if not cases:
        arguments.error(f"no such case; there are {', '.join(case.name for case in CASES)}")
    workload = Workload("growth", "Growth", args.rows, tables, cases)
    engines = Engines(args.binary, args.threads, args.timeout)
    small, large = (Bench(engines, workload.files(engines, args.rows * factor)) for factor in (1, FACTOR))
    lines, errors = [], []
    for case in cases:
        cells, own_errors = measure(case, small, large, args.rounds)
        print(", ".join(cells), file=sys.stderr)
        lines.append(cells)
        errors += [f"{case.name}: {error}" for error in own_errors]
    print_table(
        "Growth",
        f"{args.threads} threads, medians of {args.rounds} rounds. CPU s without the start of the engine. "
        f"A ratio takes at least {CPU_S_MIN} s for the small table, and must be at most {RATIO_MAX}.",
        ["case", f"{args.rows:,} rows", f"{args.rows * FACTOR:,} rows", "ratio"],
        lines,
    )
    if errors:
        raise SystemExit("\n".join(errors))


if __name__ == "__main__":
    main()
