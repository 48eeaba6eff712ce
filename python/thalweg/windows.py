"""Group windows, which become SQL's window table functions, and `OVER` windows."""

from __future__ import annotations

import operator
from dataclasses import dataclass, replace
from datetime import timedelta

from thalweg._sql import Sql, join, sql
from thalweg.expressions import Column, Expression, _columns, _keys, _list, lit

Length = timedelta | Expression


class Tumble:
    """Consecutive windows that do not overlap."""

    @staticmethod
    def over(size: Length) -> NeedsTime:
        """Sets the size."""
        return NeedsTime("TUMBLE", (size,))


class Slide:
    """Windows that may overlap. SQL calls them `HOP`."""

    @staticmethod
    def over(size: Length) -> NeedsStep:
        """Sets the size."""
        return NeedsStep("HOP", size)


class Cumulate:
    """Windows that grow in steps, up to a size."""

    @staticmethod
    def over(size: Length) -> NeedsStep:
        """Sets the largest size."""
        return NeedsStep("CUMULATE", size)


class Session:
    """Windows of rows that are at most a gap apart."""

    @staticmethod
    def with_gap(gap: Length) -> NeedsTime:
        """Sets the gap."""
        return NeedsTime("SESSION", (gap,))


@dataclass(frozen=True, eq=False)
class NeedsStep:
    """A window that still needs its slide or step."""

    _function: str
    _size: Length

    def every(self, step: Length) -> NeedsTime:
        """Sets the distance between the ends of two windows."""
        return NeedsTime(self._function, (step, self._size))


@dataclass(frozen=True, eq=False)
class NeedsTime:
    """A window that still needs its time column."""

    _function: str
    _lengths: tuple[Length, ...]

    def on(self, time: Column) -> GroupWindow:
        """Sets the column with the event time or processing time."""
        return GroupWindow(self._function, self._lengths, _columns([time])[0])


@dataclass(frozen=True, eq=False)
class GroupWindow:
    """The argument of `Table.window`."""

    _function: str
    _lengths: tuple[Length, ...]
    _time: Expression
    _alias: str | None = None

    def alias(self, name: str) -> GroupWindow:
        """Names the window, for `group_by(col(name))` and `col(name).start()`."""
        return replace(self, _alias=name)

    def _sql(self, table: Sql, keys: list[Expression]) -> Sql:
        if self._function == "SESSION" and keys:
            table = sql(table, " PARTITION BY ", _list(keys))
        arguments = sql(table, ", DESCRIPTOR(", self._time._sql, "), ", _list(self._lengths))
        return sql(f"TABLE({self._function}(TABLE ", arguments, "))")


@dataclass(frozen=True, eq=False)
class Bound:
    """How far a frame reaches from the current row. The frame counts rows if either end does."""

    # `None` is the current row.
    _distance: Sql | None
    _counts_rows: bool

    def _sql(self, side: str) -> Sql:
        return sql("CURRENT ROW") if self._distance is None else sql(self._distance, f" {side}")


UNBOUNDED_ROW = Bound(sql("UNBOUNDED"), True)
UNBOUNDED_RANGE = Bound(sql("UNBOUNDED"), False)
CURRENT_ROW = Bound(None, True)
CURRENT_RANGE = Bound(None, False)


def row_interval(rows: int) -> Bound:
    """Returns the bound that is this many rows away."""
    return Bound(sql(str(operator.index(rows))), True)


class Over:
    """Starts an `OVER` window, which gives each row an aggregate of the rows around it."""

    @staticmethod
    def partition_by(*keys: Column) -> OverWindow:
        """Makes a partition for each value of the keys."""
        return OverWindow(keys)

    @staticmethod
    def order_by(*keys: Column) -> OverWindow:
        """Orders all rows in one partition."""
        return OverWindow((), keys)


@dataclass(frozen=True, eq=False)
class OverWindow:
    """The argument of `Expression.over`."""

    _partition_by: tuple[Column, ...]
    _order_by: tuple[Column, ...] = ()
    _preceding: Bound | None = None
    _following: Bound | None = None

    def order_by(self, *keys: Column) -> OverWindow:
        """Orders the rows of each partition."""
        return replace(self, _order_by=keys)

    def preceding(self, bound: Bound | Length) -> OverWindow:
        """Sets the start of the frame. The default is the start of the partition."""
        return replace(self, _preceding=_bound(bound))

    def following(self, bound: Bound | Length) -> OverWindow:
        """Sets the end of the frame. The default is the current row."""
        return replace(self, _following=_bound(bound))

    def _sql(self) -> Sql:
        keyed = [("PARTITION BY ", self._partition_by), ("ORDER BY ", self._order_by)]
        clauses = [sql(words, _keys(keys)) for words, keys in keyed if keys]
        if self._preceding or self._following:
            start, end = self._preceding or UNBOUNDED_RANGE, self._following or CURRENT_RANGE
            unit = "ROWS" if start._counts_rows or end._counts_rows else "RANGE"
            clauses.append(sql(f"{unit} BETWEEN ", start._sql("PRECEDING"), " AND ", end._sql("FOLLOWING")))
        return join(clauses, " ")


def _bound(bound: Bound | Length) -> Bound:
    return bound if isinstance(bound, Bound) else Bound(lit(bound)._sql, False)
