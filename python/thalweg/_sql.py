"""Pieces of SQL text, and the quoting of names and strings.

A query that another one reads becomes a step of a single `WITH` clause. So a chain of operations does not
nest, however long it is. The Rust crate in `program/table` writes the same SQL.
"""

from __future__ import annotations

import itertools
import math
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import TYPE_CHECKING

from thalweg.functions import UserFunction

if TYPE_CHECKING:
    from thalweg._staging import StagedFrame

# Text, or the id of a step.
Part = str | int

_step_ids = itertools.count()


@dataclass(frozen=True)
class Sql:
    """SQL text, with the steps and data frames that it reads and the Python functions that it calls."""

    parts: tuple[Part, ...] = ()
    # A step's id is larger than those of the steps that it reads.
    steps: Mapping[int, tuple[Part, ...]] = field(default_factory=dict)
    # By their names in SQL.
    functions: Mapping[str, UserFunction] = field(default_factory=dict)
    frames: frozenset[StagedFrame] = frozenset()
    # Whether it has arithmetic, a call or a cast of the Table API, whose integers must not wrap around.
    computes: bool = False

    def as_step(self) -> Sql:
        """Makes this query a step, and returns the step's name."""
        step = next(_step_ids)
        return replace(self, parts=(step,), steps={**self.steps, step: self.parts})

    def may_read(self, column: str) -> bool:
        """Returns false only if this text certainly does not read the column."""
        escaped = column.replace("`", "``")
        return any(isinstance(part, int) or escaped in part for part in self.parts)

    def __str__(self) -> str:
        """Returns the text, which stays valid after the tables that it came from are gone."""
        for frame in self.frames:
            frame.hold()
        return self.text()

    def text(self) -> str:
        """Returns the text, for use while this object lives."""
        everything = itertools.chain(self.parts, *self.steps.values())
        texts = "\n".join(part for part in everything if isinstance(part, str))
        prefix = "step$"
        while prefix in texts:
            prefix += "$"
        names = {step: f"{prefix}{number}" for number, step in enumerate(sorted(self.steps), 1)}

        def text(parts: tuple[Part, ...]) -> str:
            return "".join(names[part] if isinstance(part, int) else part for part in parts)

        steps = ",\n  ".join(f"{name} AS ({text(self.steps[step])})" for step, name in names.items())
        return (f"WITH {steps}\n" if steps else "") + text(self.parts)


def sql(*pieces: Sql | str, computes: bool = False) -> Sql:
    """Concatenates pieces."""
    parts: list[Part] = []
    steps: dict[int, tuple[Part, ...]] = {}
    functions: dict[str, UserFunction] = {}
    frames: frozenset[StagedFrame] = frozenset()
    for piece in pieces:
        if isinstance(piece, str):
            parts.append(piece)
        else:
            parts += piece.parts
            steps.update(piece.steps)
            functions.update(piece.functions)
            frames |= piece.frames
            computes |= piece.computes
    return Sql(tuple(parts), steps, functions, frames, computes)


def join(pieces: Iterable[Sql | str], separator: str = ", ") -> Sql:
    """Joins pieces with a separator."""
    return sql(*[each for piece in pieces for each in (separator, piece)][1:])


def identifier(name: str) -> str:
    """Quotes a name."""
    if not isinstance(name, str):
        raise TypeError(f"a name must be a string, not `{type(name).__name__}`: pass several as `*names`")
    return "`" + name.replace("`", "``") + "`"


def identifiers(names: Iterable[str]) -> str:
    """Quotes names, as a list in parentheses."""
    return "(" + ", ".join(map(identifier, names)) + ")"


def string(text: str) -> str:
    """Quotes a string."""
    return "'" + text.replace("'", "''") + "'"


def path(text: str) -> str:
    """Quotes each part of `catalog.database.name`. A part that contains a dot is written in backticks."""
    parts = re.findall(r"\.(?:`((?:[^`]|``)*)`(?=\.|\Z)|([^.]*))", "." + text)
    return ".".join(identifier(quoted.replace("``", "`") or plain) for quoted, plain in parts)


def closed(text: str) -> str:
    """Ends the last line of users' SQL if that may be a comment, so that more can follow."""
    return text + "\n" if "--" in text.rpartition("\n")[2] else text


def option(value: object) -> str:
    """Returns the text of an option's value."""
    match value:
        case bool():
            return str(value).lower()
        case timedelta():
            return f"{math.ceil(value / timedelta(milliseconds=1))} ms"
        case None | list() | tuple() | set() | dict():
            raise TypeError(f"a value of type `{type(value).__name__}` cannot be an option: give its text")
    return str(value)
