"""Measures every built-in function, the casts and some operators beside DuckDB, over one Parquet file.

First the answers of both engines are compared on a sample. A cheap case then reads the file several times, so
that it runs long enough to be measured. No figure includes the start of an engine.
"""

import csv
import io
import math
import re
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import duckdb
from engines import Engines, parser
from function_cases import FAMILIES, INPUT, SAME, UNMEASURED, Case
from report import compared, print_table, record

DOCS = Path(__file__).resolve().parents[3] / "docs/sql/functions.md"
SAMPLE_ROWS = 2_000
# What DuckDB should take for a case. The start of Thalweg, which is subtracted, varies by a few milliseconds.
TARGET_S = 0.15
COPIES_MAX = 32
OURS, DUCKDB = 0, 1


@dataclass(frozen=True)
class Result:
    """The CPU-seconds of a case."""

    family: str
    name: str
    rows: int
    ours_s: float
    duckdb_s: float | None

    @property
    def ratio(self) -> float | None:
        return self.ours_s / self.duckdb_s if self.duckdb_s else None

    def cells(self) -> list[str]:
        figures = (self.ours_s, 3), (self.duckdb_s, 3), (self.ratio, 2)
        shown = ("-" if figure is None else f"{figure:.{digits}f}" for figure, digits in figures)
        return [self.family, self.name.replace("|", "\\|"), f"{self.rows / 1e6:g}", *shown]


class Bench:
    """Both engines, and a folder for the input. DuckDB runs in this process, as no memory is measured."""

    def __init__(self, engines: Engines, work: Path) -> None:
        self.engines, self.work = engines, work
        self.duckdb = duckdb.connect(config={"threads": engines.threads, "temp_directory": str(work)})
        self.duckdb.execute("SET enable_progress_bar = false")
        self.sample = self.generate("sample", SAMPLE_ROWS)

    def generate(self, name: str, rows: int) -> Path:
        """Writes a file without compression, which would hide what the functions cost."""
        file, query = self.work / f"{name}.parquet", INPUT.replace("$rows", str(rows))
        self.duckdb.execute(f"COPY ({query}) TO '{file}' (COMPRESSION uncompressed)")
        return file

    def copies(self, file: Path, count: int) -> Path:
        folder = self.work / f"{count}-copies"
        if not folder.exists():
            folder.mkdir()
            for number in range(count):
                (folder / f"{number}.parquet").hardlink_to(file)
        return folder

    def check(self, cases: Sequence[Case]) -> None:
        """Exits unless both engines give the same values. It ignores the order of the rows."""
        queries = (query(case, OURS, case.kind.shown[OURS], "answer") + ";" for case in cases)
        output = self.engines.thalweg(
            table(self.sample) + "\n".join(queries), "table.local-time-zone=UTC"
        ).output
        answers = re.split(r"^answer\r?\n", output, flags=re.MULTILINE)[1:]
        self.duckdb.execute(f"CREATE OR REPLACE VIEW t AS FROM '{self.sample}'")
        problems = []
        for case, answer in zip(cases, answers, strict=True):
            if case.duckdb is None or case.is_random:
                continue
            ours = sorted(comparable("".join(row)) for row in csv.reader(io.StringIO(answer)))
            rows = self.duckdb.execute(query(case, DUCKDB, case.kind.shown[DUCKDB], "answer")).fetchall()
            theirs = sorted(comparable("" if value is None else str(value)) for (value,) in rows)
            if len(ours) != len(theirs):
                problems.append(f"{case.name}: {len(ours)} rows, but {len(theirs)} in DuckDB")
            elif wrong := next((pair for pair in zip(ours, theirs) if not are_equal(*pair)), None):
                problems.append(f"{case.name}: {wrong[OURS]}, but {wrong[DUCKDB]} in DuckDB")
        if problems:
            raise SystemExit("The answers differ.\n" + "\n".join(problems))

    def start_s(self) -> float:
        """Returns what Thalweg takes to start and to run a query on next to no rows."""
        script = f"{table(self.sample)} SELECT SUM(n) FROM t;"
        return statistics.median(self.engines.thalweg(script).cpu_s for _ in range(7))

    def ours_s(self, case: Case, folder: Path) -> float:
        return self.engines.thalweg(
            f"{table(folder)} {total(case, OURS)};", "table.local-time-zone=UTC"
        ).cpu_s

    def duckdb_s(self, case: Case, folder: Path) -> float:
        self.duckdb.execute(f"CREATE OR REPLACE VIEW t AS FROM '{folder}/*.parquet'")
        before = time.process_time()
        self.duckdb.execute(total(case, DUCKDB)).fetchall()
        return time.process_time() - before

    def measure(self, families: dict[str, list[Case]], rows: int, rounds: int) -> list[Result]:
        """Runs the engines in turn, after a run of DuckDB that warms it up and sizes the input."""
        file, start_s, results = self.generate("input", rows), self.start_s(), []
        for family, case in ((family, case) for family, cases in families.items() for case in cases):
            has_peer = case.duckdb is not None
            once_s = self.duckdb_s(case, self.copies(file, 1)) if has_peer else TARGET_S
            count = min(math.ceil(TARGET_S / once_s), COPIES_MAX) if case.can_repeat else 1
            folder = self.copies(file, count)
            ours = []
            theirs = []
            for _ in range(rounds):
                ours.append(self.ours_s(case, folder) - start_s)
                if has_peer:
                    theirs.append(self.duckdb_s(case, folder))
            ours_s = max(statistics.median(ours), 0.001)
            duckdb_s = statistics.median(theirs) if has_peer else None
            results.append(Result(family, case.name, rows * count, ours_s, duckdb_s))
            print(*results[-1].cells(), file=sys.stderr)
        return results


def table(path: Path) -> str:
    return f"CREATE TABLE t WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'parquet');"


def query(case: Case, engine: int, template: str, name: str) -> str:
    expression = case.ours if engine == OURS or case.duckdb == SAME else case.duckdb
    return f"SELECT {template.format(f'({expression})')} AS {name} {case.source}"


def total(case: Case, engine: int) -> str:
    return f"SELECT {case.kind.total[engine].format('v')} FROM ({query(case, engine, '{}', 'v')}) results"


def comparable(text: str) -> tuple[float, str]:
    """Drops the differences in how the engines show numbers, times and booleans."""
    with suppress(ValueError):
        if math.isfinite(number := float(text)):
            return number, ""
    with suppress(ValueError):
        return 0, str(datetime.fromisoformat(text))
    return 0, text.lower() if text.lower() in ("true", "false") else text


def are_equal(ours: tuple[float, str], theirs: tuple[float, str]) -> bool:
    return math.isclose(ours[0], theirs[0], rel_tol=1e-12, abs_tol=1e-12) and ours[1] == theirs[1]


def check_all_are_named() -> None:
    """Exits if a documented function has neither a case nor a reason."""
    documented = set(re.findall(r"^\| `(\w+)` \|", DOCS.read_text(), flags=re.MULTILINE))
    measured = {case.name for cases in FAMILIES.values() for case in cases}
    if not documented:
        raise SystemExit(f"{DOCS} lists no functions")
    if missing := documented - measured - set(" ".join(UNMEASURED.values()).split()):
        raise SystemExit(f"Add a case or a reason to function_cases.py for: {', '.join(sorted(missing))}")


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    arguments.set_defaults(threads=1)
    arguments.add_argument(
        "--rows", type=int, default=1_000_000, help="of the file, 600 bytes each in TMPDIR"
    )
    arguments.add_argument(
        "--only", action="append", help="a case, its first word or a family; can be repeated"
    )
    arguments.add_argument("--check", action="store_true", help="only compare the answers")
    args = arguments.parse_args()
    if min(args.rows, args.rounds) < 1:
        arguments.error("--rows and --rounds must be at least 1")
    check_all_are_named()
    labels = {
        case: {family, case.name, case.name.split()[0]} for family in FAMILIES for case in FAMILIES[family]
    }
    if unknown := set(args.only or ()).difference(*labels.values()):
        arguments.error(f"function_cases.py has no {', '.join(sorted(unknown))}")
    chosen = [case for case in labels if not args.only or labels[case].intersection(args.only)]
    with tempfile.TemporaryDirectory(prefix="thalweg-functions-") as work:
        bench = Bench(Engines(args.binary, args.threads), Path(work))
        bench.check(chosen)
        if args.check:
            return
        families = {family: [case for case in cases if case in chosen] for family, cases in FAMILIES.items()}
        results = bench.measure(families, args.rows, args.rounds)
    print_table(
        "Functions and operators",
        f"CPU-seconds with {args.threads} thread(s), medians of {args.rounds} rounds. Each figure includes "
        "the scan and a sum of the results. A dash means that DuckDB has no such function.",
        ["family", "case", "M rows", "Thalweg", "DuckDB", "ratio"],
        (result.cells() for result in results),
    )
    if not args.only:
        print("", *(f"Not measured, {reason}: {names}" for reason, names in UNMEASURED.items()), sep="\n")
    cases = {it.name.replace("|", "\\|"): (it.ours_s, it.duckdb_s) for it in results if it.duckdb_s}
    if cases:
        row = compared("Functions and operators, mean", "DuckDB", cases, combine=statistics.geometric_mean)
        record("functions", args.binary, [row])


if __name__ == "__main__":
    main()
