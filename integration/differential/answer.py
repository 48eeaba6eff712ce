"""What an engine answers to a statement, in the text form of sqllogictest files."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

Row = tuple[str, ...]

# Stands for a temporary directory in the statements of a script.
TEST_DIR = "$__TEST_DIR__"


@dataclass(frozen=True)
class Answer:
    """The final rows of a statement, or its error."""

    rows: tuple[Row, ...] = ()
    error: str | None = None

    def lines(self) -> list[str]:
        """Returns the rows as sqllogictest's `rowsort` compares them: sorted, with white space collapsed."""
        return [" ".join(" ".join(row).split()) for row in sorted(self.rows)]


def cell(text: str | None) -> str:
    """Spells NULL and the empty string so that they show."""
    return "NULL" if text is None else text or "(empty)"


def materialize(changes: Iterable[Row]) -> Answer:
    """Applies a changelog, whose rows start with `+I`, `-U`, `+U` or `-D`."""
    rows: list[Row] = []
    for change in changes:
        kind, row = change[0], change[1:]
        if kind.startswith("+"):
            rows.append(row)
        elif row in rows:
            rows.remove(row)
        else:
            return Answer(error=f"the changelog retracts a row that it does not hold: {row}")
    return Answer(tuple(rows))


def difference(expected: Sequence[str], actual: Sequence[str]) -> list[str]:
    """Lists missing lines with `-` and surplus lines with `+`."""
    missing, surplus = Counter(expected) - Counter(actual), Counter(actual) - Counter(expected)
    return [f"- {line}" for line in missing.elements()] + [f"+ {line}" for line in surplus.elements()]
