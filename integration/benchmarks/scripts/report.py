"""Prints tables, and records the rows that each benchmark adds to the summary table.

As a script, it prints the summary table, and writes it into docs/benchmarks.md and the README.

usage: report.py BENCHMARK...
"""

import hashlib
import json
import os
import re
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

CACHE = Path(
    os.environ.get("THALWEG_CACHE")
    or Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "thalweg")
)
RECORDS = CACHE / "bench"
CHECKOUT = Path(__file__).resolve().parents[3]
HEADER = ("Work", "Thalweg", "Peer", "Ratio", "Worst case")

# Thalweg's figure and the peer's, by the name of a case. Less is better.
Cases = Mapping[str, tuple[float, float]]


class Row(NamedTuple):
    """A row of the summary table."""

    work: str
    thalweg: str
    peer: str = ""
    ratio: str = ""
    worst: str = ""


def compared(
    work: str, peer: str, cases: Cases, unit: str = "s", combine: Callable[[Iterable[float]], float] = sum
) -> Row:
    """Combines each engine's figures, and names the case with the highest ratio."""
    own, other = map(combine, zip(*cases.values()))
    ratios = {name: ours / theirs for name, (ours, theirs) in cases.items()}
    name = max(ratios, key=ratios.__getitem__)
    worst = f"{name} {ratio(ratios[name])}" if len(cases) > 1 else ""
    return Row(work, figure(own, unit), f"{peer} {figure(other, unit)}", ratio(own / other), worst)


def figure(value: float, unit: str) -> str:
    return f"{value:,.0f} {unit}" if value >= 100 else f"{value:.3g} {unit}"


def ratio(value: float) -> str:
    """Writes a small ratio as a fraction, since two decimal places would be too coarse."""
    return f"1/{1 / value:.{int(value > 0.1)}f}" if 0 < value < 0.2 else f"{value:.2f}"


def print_table(title: str, method: str, header: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    """Prints a Markdown table under a heading and a description of the setup."""
    lines = [header, *rows]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    lines.insert(1, ["-" * width for width in widths])
    print(f"\n### {title}\n{method}\n")
    for line in lines:
        print("| " + " | ".join(cell.ljust(width) for cell, width in zip(line, widths)) + " |", flush=True)


def record(name: str, binary: Path, rows: Sequence[Row]) -> None:
    """Prints the rows of `make bench-NAME`, and keeps them in place of those of its last run."""
    # The page describes the default arguments, and a short run must not replace a full one.
    if any(argument.startswith("-") for argument in sys.argv):
        print_table("Summary", "Not recorded, since the run has options.", HEADER, rows)
        return
    with binary.open("rb") as file:
        checksum = hashlib.file_digest(file, "sha256").hexdigest()
    setup = f"the {binary.parent.name} build {checksum[:12]} on {_machine()}"
    RECORDS.mkdir(parents=True, exist_ok=True)
    _record_file(name).write_text(json.dumps({"setup": setup, "rows": rows}) + "\n")
    print_table("Summary", f"Recorded for {setup}.", HEADER, rows)


def _record_file(name: str) -> Path:
    return RECORDS / f"rows-{name}.json"


def _machine() -> str:
    models = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()) or [os.uname().machine]
    memory_gb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return f"{len(os.sched_getaffinity(0))} cores of an {models[0]} with {memory_gb:.0f} GB"


def _line(cells: Iterable[str]) -> str:
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells) + "\n"


def _write_pages(setup: str, rows: Sequence[Row]) -> None:
    """Replaces the page's section `Results`, and the ratios in the README's rows of the same work."""
    table = "".join(map(_line, [HEADER, ["---"] * len(HEADER), *rows]))
    page = CHECKOUT / "docs/benchmarks.md"
    before, rest = page.read_text().split("## Results\n")
    after = rest[rest.index("\n## ") :]
    page.write_text(f"{before}## Results\n\nMeasured with {setup}.\n\n{table}{after}")
    readme = CHECKOUT / "README.md"
    text = readme.read_text()
    for row in rows:
        if found := re.search(rf"(?m)^\| {re.escape(row.work)} \| (.*?) \|.*\n", text):
            text = text.replace(found[0], _line([row.work, found[1], row.ratio, row.worst]))
    readme.write_text(text)


def main() -> None:
    names = sys.argv[1:]
    if not names:
        raise SystemExit(__doc__)
    rows: list[Row] = []
    targets_by_setup: dict[str, list[str]] = {}
    problems = []
    for name in names:
        if not _record_file(name).exists():
            problems.append(f"No record: bench-{name}")
            continue
        kept = json.loads(_record_file(name).read_text())
        rows += map(Row._make, kept["rows"])
        targets_by_setup.setdefault(kept["setup"], []).append(f"bench-{name}")
    print_table("Summary", "The last recorded run of each benchmark.", HEADER, rows)
    if len(targets_by_setup) > 1:
        problems.append("The rows are not of one build and machine.")
        problems += (f"With {setup}: {' '.join(targets)}" for setup, targets in targets_by_setup.items())
    if problems:
        raise SystemExit("\n".join(["\nThe pages are unchanged.", *problems]))
    (setup,) = targets_by_setup
    _write_pages(setup, rows)
    print("\nUpdated docs/benchmarks.md and README.md.")


if __name__ == "__main__":
    main()
