"""Runs a workload with Thalweg, DuckDB and Polars, compares their answers, and prints the costs.

Each run of a statement has a process of its own.
"""

import argparse
import inspect
import os
import sys
from collections.abc import Callable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import partial
from statistics import geometric_mean

from engines import Engines, parser
from measure import Cost, TimedOut, typical
from query_runs import Bench, cell
from report import Row, compared, print_table, record
from tpcds_answers import rows
from workload import Statement, Workload
from workload_answers import difference

OWN = "Thalweg"
PEERS = ("DuckDB", "Polars")
FAILED = "failed"
# Below this, some generated tables would be empty.
ROWS_MIN = 5000
# Polars has no limit of its own, and a join can fill the machine's memory within the time limit.
POLARS_BYTES_MAX = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // 2

Run = Callable[[], Cost]
# What a run took, or the table's text for a run without an answer.
Outcome = Cost | str


@dataclass(frozen=True)
class Result:
    """The outcome of one statement on each engine."""

    statement: Statement
    outcomes: dict[str, Outcome]

    @property
    def costs(self) -> dict[str, Cost]:
        return {engine: cost for engine, cost in self.outcomes.items() if isinstance(cost, Cost)}

    @property
    def cpu_s(self) -> tuple[float, float] | None:
        """Thalweg's CPU time and the better peer's, if both have answered."""
        peers = [cost.cpu_s for engine, cost in self.costs.items() if engine != OWN]
        return (self.costs[OWN].cpu_s, min(peers)) if peers and OWN in self.costs else None

    @property
    def cells(self) -> list[str]:
        costs = (cell(cost) if isinstance(cost, Cost) else cost for cost in self.outcomes.values())
        return [self.statement.name, *costs, f"{self.cpu_s[0] / self.cpu_s[1]:.2f}" if self.cpu_s else "-"]

    def errors(self) -> list[str]:
        """Tells if Thalweg has no answer, and which answers differ from that of the first peer with one."""
        name = self.statement.name
        errors = [] if OWN in self.costs else [f"{name}: {OWN} has no answer ({self.outcomes[OWN]})"]
        answers = {engine: rows(cost.output)[int(engine == OWN) :] for engine, cost in self.costs.items()}
        if peer := next((engine for engine in answers if engine != OWN), None):
            expected = answers.pop(peer)
            for engine, found in answers.items():
                if text := difference(self.statement, found, expected):
                    errors.append(f"{name}: {engine} differs from {peer}: {text}")
        return errors


@dataclass(frozen=True)
class Runner:
    """Thalweg and its peers on the same tables, with different time limits."""

    own: Bench
    peers: Bench
    skipped: list[str]

    def measure(self, statement: Statement, rounds: int) -> Result:
        """Runs the engines in turn. The first round finds each engine's fastest form that has an answer."""
        forms = self._forms(statement)
        outcomes: dict[str, list[Outcome]] = {engine: [] for engine in forms}
        for _ in range(rounds):
            for engine, so_far in outcomes.items():
                if all(isinstance(outcome, Cost) for outcome in so_far):
                    tried = [(self._attempt(engine, form), form) for form in forms[engine]]
                    outcome, fastest = min(tried, key=lambda pair: _cpu_s(pair[0]))
                    so_far.append(outcome)
                    forms[engine] = [fastest]
        return Result(statement, {engine: _typical(of_engine) for engine, of_engine in outcomes.items()})

    def _forms(self, statement: Statement) -> dict[str, list[Run]]:
        forms: dict[str, list[Run]] = {
            OWN: [partial(self.own.thalweg, f"{statement.sql};")],
            "DuckDB": [partial(self.peers.duckdb, statement.for_duckdb)],
            "Polars": [partial(self._polars, statement, engine) for engine in ("streaming", "in-memory")],
        }
        return {engine: runs for engine, runs in forms.items() if engine.lower() not in self.skipped}

    def _polars(self, statement: Statement, engine: str) -> Cost:
        setup = [
            "import resource; from polars import col",
            f"resource.setrlimit(resource.RLIMIT_DATA, ({POLARS_BYTES_MAX}, {POLARS_BYTES_MAX}))",
            *(f"{file.stem} = pl.scan_parquet({str(file)!r})" for file in self.peers.files),
            "tables = pl.SQLContext(register_globals=True)",
            f"tables.execute('SELECT 1').collect(engine={engine!r}).rows()",
        ]
        query = f"{statement.for_polars}.collect(engine={engine!r}).rows()"
        return self.peers.engines.polars_query("\n".join(setup), query)

    def _attempt(self, engine: str, run: Run) -> Outcome:
        try:
            return run()
        except TimedOut:
            return f"over {(self.own if engine == OWN else self.peers).engines.timeout_s:g} s"
        except SystemExit as failure:
            print(f"{engine}: {failure}", file=sys.stderr)
            return FAILED


def main(workload: Workload, description: str | None) -> None:
    """Runs the workload as the command line says. Exits with an error if an answer is missing or differs."""
    args, statements = _arguments(workload, description)
    files = workload.files(Engines(args.binary, args.threads), args.rows)
    own = Bench(Engines(args.binary, args.threads, args.own_timeout), files)
    if args.script:
        print(own.thalweg_tables + "\n".join(f"{inspect.cleandoc(each.sql)};" for each in statements))
        return
    runner = Runner(own, Bench(Engines(args.binary, args.threads, args.timeout), files), args.skip)
    results = []
    for statement in statements:
        results.append(result := runner.measure(statement, args.rounds))
        print(", ".join(result.cells), *result.errors(), sep="\n", file=sys.stderr)
    record(workload.name, args.binary, report(workload.title, args, results))


def report(title: str, args: argparse.Namespace, results: list[Result]) -> list[Row]:
    """Prints the results, and returns their row if a peer has answered. Exits if an answer is wrong."""
    engines = list(results[0].outcomes)
    print_table(
        title,
        f"{args.threads} threads, medians of {args.rounds} interleaved rounds. CPU s / wall s / peak MB, "
        "without the start of each engine. The ratio is to the better peer.",
        ["statement", *engines, "CPU ratio"],
        (result.cells for result in results),
    )
    if unchecked := [result.statement.name for result in results if list(result.costs) == [OWN]]:
        print(f"\nNo peer's answer to compare with: {', '.join(unchecked)}")
    if errors := [error for result in results for error in result.errors()]:
        raise SystemExit("\n".join(errors))
    cases = {result.statement.name: result.cpu_s for result in results if result.cpu_s}
    return (
        [compared(f"{title}, mean", ", ".join(engines[1:]), cases, combine=geometric_mean)] if cases else []
    )


def _arguments(workload: Workload, description: str | None) -> tuple[argparse.Namespace, list[Statement]]:
    """Returns the arguments, and the statements that they select."""
    made = parser(description, rounds=3)
    add = made.add_argument
    add("--rows", type=int, default=workload.default_rows, help="of the largest table [default: %(default)s]")
    add("--only", action="append", default=[], metavar="NAME", help="a statement, or a pattern with *")
    add("--skip", action="append", default=[], choices=[peer.lower() for peer in PEERS])
    add("--timeout", type=float, default=10, help="seconds for a peer's process [default: %(default)s]")
    add("--own-timeout", type=float, default=60, help="the same for Thalweg [default: %(default)s]")
    add("--script", action="store_true", help="print the tables and statements for `thalweg sql -f`")
    args = made.parse_args()
    if args.rows < ROWS_MIN or args.rounds < 1:
        made.error(f"give at least {ROWS_MIN} rows and one round")
    names = [statement.name for statement in workload.statements]
    for pattern in args.only:
        if not any(fnmatchcase(name, pattern) for name in names):
            made.error(f"no statement {pattern}; there are {', '.join(names)}")
    patterns = args.only or ["*"]
    return args, [each for each in workload.statements if any(fnmatchcase(each.name, p) for p in patterns)]


def _cpu_s(outcome: Outcome) -> float:
    return outcome.cpu_s if isinstance(outcome, Cost) else float("inf")


def _typical(rounds: list[Outcome]) -> Outcome:
    """Only the last round can lack an answer, since that ends an engine's rounds."""
    costs = [outcome for outcome in rounds if isinstance(outcome, Cost)]
    return typical(costs) if len(costs) == len(rounds) else rounds[-1]
