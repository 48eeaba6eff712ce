"""Looks for operators whose time grows faster than their output.

Each case runs on a table and on one with ten times the rows, and fails if the ratio of the CPU times is above
a bound. Its answer on the small table is compared with DuckDB's, or for `stream-*` with batch mode's.
The cases `paced-*` are the same streams in real time.
"""

import sys
from collections.abc import Callable
from fnmatch import fnmatchcase
from functools import partial

from engines import Engines, parser
from growth_aggregates import AGGREGATES
from growth_case import Case, tables
from growth_joins import JOINS, SUBQUERIES
from growth_stream_cases import STREAMS
from growth_streams import CHECKPOINT_INTERVAL_S, answer, full_speed, paced
from growth_windows import RECURSIONS, SETS, UNNESTS, WINDOWS
from measure import Cost, TimedOut, typical
from query_runs import Bench
from report import print_table
from tpcds_answers import rows
from workload import Workload
from workload_answers import difference

CASES = [*JOINS, *SUBQUERIES, *SETS, *WINDOWS, *RECURSIONS, *UNNESTS, *AGGREGATES]
CASES_BY_PREFIX = {"": CASES, "stream-": STREAMS, "paced-": STREAMS}
FACTOR = 10
# Quadratic time gives 100. A sort, and a table that outgrows the processor's cache, give more than 10.
RATIO_MAX = 25
# A shorter time is mostly noise.
CPU_S_MIN = 0.02
# Batch mode is slow to count distinct values in long sliding windows.
COMPARED_ROWS_MAX = 10_000

# The costs on the small and the large table, and what is wrong with the answer.
Outcome = tuple[Cost, Cost, str | None]


def batch(case: Case, small: Bench, large: Bench, rounds: int) -> Outcome:
    before, after = (
        typical([bench.thalweg(f"{case.sql};") for _ in range(rounds)]) for bench in (small, large)
    )
    text = difference(case, rows(before.output)[1:], rows(small.duckdb(case.for_duckdb).output))
    return before, after, text and f"the answer differs from DuckDB's: {text}"


def stream(case: Case, engines: Engines, count: int, rounds: int) -> Outcome:
    before, after = (
        typical([full_speed(engines, case, count * factor) for _ in range(rounds)]) for factor in (1, FACTOR)
    )
    count = min(count, COMPARED_ROWS_MAX)
    found, expected = (answer(engines, case, count, mode) for mode in ("streaming", "batch"))
    if found != expected:
        return before, after, f"the {len(found)} rows differ from the {len(expected)} of batch mode"
    return before, after, None if found else "the answer has no rows"


def measure(run: Callable[[], Outcome]) -> tuple[list[str], list[str]]:
    """Returns the cells of a case's row, and its errors."""
    try:
        before, after, wrong = run()
    except SystemExit as failure:
        return ["-", "-", "timed out" if isinstance(failure, TimedOut) else "failed"], [str(failure)]
    ratio = after.cpu_s / max(before.cpu_s, CPU_S_MIN)
    errors = [f"the time grows {ratio:.0f} times"] if ratio > RATIO_MAX else []
    if wrong:
        errors.append(wrong)
    return [f"{before.cpu_s:.3f}", f"{after.cpu_s:.3f}", f"{ratio:.1f}"], errors


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    add = arguments.add_argument
    add("--rows", type=int, default=30_000, help="of the small table [default: %(default)s]")
    add("--only", action="append", default=[], metavar="NAME", help="a case, or a pattern with *")
    add("--timeout", type=float, default=20, help="seconds for a run of Thalweg [default: %(default)s]")
    # With fewer rows, a stream has too few batches to show work that follows its state.
    add("--stream-rows", type=int, default=100_000, help="of the short stream [default: %(default)s]")
    add("--rate", type=int, default=10_000, help="rows a second of a paced case [default: %(default)s]")
    add("--seconds", type=int, default=120, help="of the paced cases [default: %(default)s]")
    args = arguments.parse_args()
    if args.rate < 1 or args.seconds < 2 * CHECKPOINT_INTERVAL_S:
        arguments.error(f"--rate must be at least 1, and --seconds at least {2 * CHECKPOINT_INTERVAL_S}")
    batches, streams, paced_streams = (
        [case for case in cases if any(fnmatchcase(prefix + case.name, name) for name in args.only or ["*"])]
        for prefix, cases in CASES_BY_PREFIX.items()
    )
    if not (batches or streams or paced_streams):
        names = (prefix + case.name for prefix, cases in CASES_BY_PREFIX.items() for case in cases)
        arguments.error(f"no such case; there are {', '.join(names)}")
    engines = Engines(args.binary, args.threads, args.timeout)
    runs: dict[str, Callable[[], Outcome]] = {}
    if batches:
        workload = Workload("growth", "Growth", args.rows, tables, batches)
        small, large = (Bench(engines, workload.files(engines, args.rows * factor)) for factor in (1, FACTOR))
        runs |= {case.name: partial(batch, case, small, large, args.rounds) for case in batches}
    runs |= {
        f"stream-{case.name}": partial(stream, case, engines, args.stream_rows, args.rounds)
        for case in streams
    }
    lines, errors = [], []
    for name, run in runs.items():
        cells, own_errors = measure(run)
        lines.append([name, *cells])
        print(", ".join(lines[-1]), file=sys.stderr)
        errors += [f"{name}: {error}" for error in own_errors]
    if lines:
        print_table(
            "Growth",
            f"{args.threads} threads, medians of {args.rounds} rounds. CPU s without the start of the engine. "
            f"A small table has {args.rows:,} rows, and a stream {args.stream_rows:,}. "
            f"A ratio takes at least {CPU_S_MIN} s for the small table, and must be at most {RATIO_MAX}.",
            ["case", "small", f"{FACTOR} times the rows", "ratio"],
            lines,
        )
    if paced_streams:
        errors += paced(engines, paced_streams, args.rate, args.seconds)
    if errors:
        raise SystemExit("\n".join(errors))


if __name__ == "__main__":
    main()
