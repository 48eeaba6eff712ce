"""Reads and writes the part of the sqllogictest format that `integration/sql` uses."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import takewhile


@dataclass(frozen=True)
class Record:
    """A statement with a header such as `statement ok` or `query IT rowsort`, and its expected lines."""

    header: str
    sql: str
    expected: tuple[str, ...] = ()
    # Lines such as `skipif streaming`.
    conditions: tuple[str, ...] = ()
    line: int = 0

    def runs_with(self, *labels: str) -> bool:
        """Returns whether the conditions admit a run with these labels."""
        return all(each.startswith("onlyif") == each.endswith(labels) for each in self.conditions)

    def __str__(self) -> str:
        result = ("----", *self.expected) if self.header.startswith("query") else ()
        return "\n".join((*self.conditions, self.header, self.sql, *result)) + "\n"


def parse(text: str) -> Iterator[Record]:
    """Yields the statements and queries of a file."""
    lines = enumerate(text.split("\n"), 1)
    conditions: list[str] = []
    substitutes = False
    for number, line in lines:
        if line.startswith("control substitution"):
            substitutes = line.endswith(" on")
        elif line.startswith(("skipif", "onlyif")):
            conditions.append(line)
        elif line.startswith(("statement", "query")):
            body = "\n".join(takewhile(bool, (following for _, following in lines)))
            sql, _, result = body.partition("\n----")
            if substitutes:
                sql = re.sub(r"\\([\\$])", r"\1", sql)
            expected = tuple(" ".join(row.split()) for row in result.split("\n")[1:])
            yield Record(line, sql, expected, tuple(conditions), number)
            conditions = []
