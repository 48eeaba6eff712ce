"""Prints tables, and keeps the goals that the benchmarks have measured. As a script, prints all goals.

usage: report.py
"""

import json
import os
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

CACHE = Path(
    os.environ.get("THALWEG_CACHE")
    or Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "thalweg")
)
RESULTS = CACHE / "bench"


@dataclass(frozen=True)
class Goal:
    """A figure that Thalweg must reach, with what was measured for it and for other engines."""

    what: str
    goal: str
    measured: str
    peer: str
    is_met: bool


def print_table(title: str, method: str, header: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    """Prints a Markdown table under a heading and a description of the setup."""
    lines = [header, *rows]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    lines.insert(1, ["-" * width for width in widths])
    print(f"\n### {title}\n{method}\n")
    for line in lines:
        print("| " + " | ".join(cell.ljust(width) for cell, width in zip(line, widths)) + " |", flush=True)


def record(name: str, goals: Sequence[Goal]) -> None:
    """Keeps the goals of one benchmark, in place of those of its last run."""
    RESULTS.mkdir(parents=True, exist_ok=True)
    (RESULTS / f"goal-{name}.json").write_text(json.dumps([asdict(goal) for goal in goals], indent=2) + "\n")


def main() -> None:
    files = sorted(RESULTS.glob("goal-*.json"), key=lambda file: file.stat().st_mtime)
    goals = [Goal(**goal) for file in files for goal in json.loads(file.read_text())]
    print_table(
        "What it must reach",
        "The last run of each benchmark. A ratio compares two engines within one run.",
        ["", "goal", "Thalweg", "compared with", "met"],
        ([goal.what, goal.goal, goal.measured, goal.peer, "yes" if goal.is_met else "NO"] for goal in goals),
    )


if __name__ == "__main__":
    main()
