"""Keeps the order of a table through the operations that map or filter its rows.

SQL drops the order of a subquery. So these operations are repeated on rows that carry the sort keys as further
columns, and the result is sorted by those. Joins, groups, views and inserts read the table without them.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from thalweg._sql import sql
from thalweg.errors import SqlError
from thalweg.expressions import Expression, col

if TYPE_CHECKING:
    from thalweg.table import Table


@dataclass(frozen=True, eq=False)
class Order:
    """An `order_by`, and the operations after it."""

    unsorted: Table
    keys: list[Expression]
    # Each takes and returns rows that have the columns `names`.
    steps: tuple[Callable[[Table, Order], Table], ...] = ()
    # Whether a `select` has a call. Only the planner knows whether that is an aggregate.
    may_aggregate: bool = False
    # The rows that `fetch` has left. A stream can be sorted only with a limit.
    rows_max: int | None = None

    @property
    def names(self) -> list[str]:
        """The columns that hold the keys."""
        return [f"order${at}" for at in range(len(self.keys))]

    def sort(self, rows: Table) -> Table:
        """Sorts by the columns that hold the keys."""
        keys = zip(self.names, self.keys, strict=True)
        return rows._sort([Expression(sql(col(name)._sql, _direction(key))) for name, key in keys])

    def result(self) -> Table | None:
        """Returns the sorted rows, or `None` if an aggregate has made them one row."""
        rows = self._with_keys()
        for step in self.steps:
            rows = step(rows, self)
        if self.may_aggregate and "GROUP BY" in _refusal(rows):
            return None
        return self.sort(rows.drop_columns(*self.names))

    def result_or(self, unordered: Table) -> Table:
        """Returns the sorted rows, or `unordered` if only that can run, as with an unbounded table."""
        rows = self.result()
        if rows and (reason := _refusal(rows)) and not _refusal(unordered):
            warnings.warn(f"`order_by` has no effect: {reason}", stacklevel=4)
            return unordered
        return rows or unordered

    def _with_keys(self) -> Table:
        rows = self.unsorted
        added = []
        for name, key in zip(self.names, self.keys, strict=True):
            parts = key._sql.parts[:-1] if _direction(key) else key._sql.parts
            column = Expression(replace(key._sql, parts=parts), _alias=name)
            # As in `ORDER BY`, a key may be an aggregate, or a column that the select list has left out.
            beside = rows._with_item(column)
            if beside and _refusal(self.unsorted.add_columns(column)) and not _refusal(beside):
                rows = beside
            else:
                added.append(column)
        return rows.add_columns(*added)


def _direction(key: Expression) -> str:
    return next((word for word in (" ASC", " DESC") if key._sql.parts[-1] == word), "")


def _refusal(table: Table) -> str:
    """Returns why the planner rejects a query, without the line of SQL, or else the empty string."""
    try:
        table.explain()
    except SqlError as error:
        return str(error).partition("\n")[0]
    return ""
