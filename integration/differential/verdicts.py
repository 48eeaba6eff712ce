"""Looks up differences in `differences.toml`, prints them, and counts the outcomes of a run."""

import re
import tomllib
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from answer import Answer, difference

ENTRIES = tomllib.loads(Path(__file__).with_name("differences.toml").read_text(encoding="utf-8"))
NEW_FAULT = "FAULT"
LINES_MAX = 8


@dataclass(frozen=True)
class Difference:
    """Two answers to one statement. `way` says who gave them, as in `Flink / STREAMING`."""

    way: str
    sql: str
    expected: Sequence[str]
    actual: Sequence[str]

    def verdict(self) -> tuple[str, str]:
        """Returns the kind and the text of the first entry whose patterns all match."""
        facts = {
            "way": self.way,
            "sql": " ".join(self.sql.split()),
            "expected": "\n".join(self.expected),
            "actual": "\n".join(self.actual),
        }
        for kind, entries in ENTRIES.items():
            for entry in entries:
                if all(re.search(entry[key], facts[key]) for key in entry if key != "text"):
                    return kind.replace("_", " "), entry["text"]
        return NEW_FAULT, "not in differences.toml"


def shown(answer: Answer) -> list[str]:
    """Returns the sorted rows, or the error."""
    return [f"error: {answer.error}"] if answer.error else answer.lines()


class Report:
    """The outcomes of a run."""

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()

    def add(self, place: str, found: Difference) -> None:
        """Prints a difference with its verdict. A new fault is printed in full."""
        kind, text = found.verdict()
        self.counts[kind] += 1
        print(f"{place} ({found.way}): {kind}: {text}", flush=True)
        if kind == NEW_FAULT:
            lines = difference(found.expected, found.actual)
            if len(lines) > LINES_MAX:
                lines[LINES_MAX // 2 : -LINES_MAX // 2] = ["..."]
            for line in (" ".join(found.sql.split()), *lines):
                print(f"    {line}", flush=True)

    def summarize(self) -> int:
        """Prints the counts and returns the exit status."""
        print(", ".join(f"{kind}: {count}" for kind, count in sorted(self.counts.items())), flush=True)
        return int(self.counts[NEW_FAULT] > 0)
