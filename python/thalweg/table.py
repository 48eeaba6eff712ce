"""A table and its operations.

An operation adds a clause to the table's `SELECT` if SQL evaluates that clause after those that are there.
Otherwise the query becomes a step, which a new `SELECT` reads.
"""

from __future__ import annotations

import enum
import operator
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from thalweg._order import Order
from thalweg._preview import Preview
from thalweg._sql import Sql, identifier, identifiers, join, path, sql
from thalweg.errors import ThalwegError
from thalweg.expressions import Column, Expression, _columns, _condition, _keys, col, count_all, lit
from thalweg.jobs import Job, Result
from thalweg.windows import GroupWindow

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

    from thalweg.connection import Connection

# Filters beyond this many start a new `SELECT`, because each `AND` is a level of the condition.
_FILTERS_MAX = 100
_NOTEBOOK_ROWS = 10
# A cell that only names a table must end, even if that is a stream without rows.
_NOTEBOOK_TIMEOUT_S = 5


class _Stage(enum.IntEnum):
    """The last clause of a query, in the order of evaluation."""

    # `FROM` has only the name of a table or step.
    PATH = enum.auto()
    # `FROM` has one table of any kind.
    RELATION = enum.auto()
    JOINS = enum.auto()
    FILTERS = enum.auto()
    # The select list is `*` with changes of one kind.
    COLUMNS = enum.auto()
    SELECT = enum.auto()
    DISTINCT = enum.auto()
    # A chain of one set operator.
    SET = enum.auto()
    # Users' SQL, which may have any clause.
    TEXT = enum.auto()
    ORDER_BY = enum.auto()
    OFFSET = enum.auto()
    FETCH = enum.auto()


_ALL = sql("*")


@dataclass(frozen=True, eq=False, repr=False)
class Table:
    """A query that has not run. `str` gives its SQL. Each operation returns a new table.

    Where a column is expected, a string is its name.
    """

    _connection: Connection
    # What follows `FROM`, or the whole query if there is no select list.
    _rest: Sql
    _stage: _Stage = _Stage.PATH
    _items: Sql | None = _ALL
    # The name that qualifies the columns.
    _name: str | None = None
    # The number of joins or filters so far.
    _count: int = 0
    # The set operator, or the kind of the changes of columns.
    _kind: str = ""
    # The names whose meaning those changes have changed.
    _changed: tuple[str, ...] = ()
    # The order of the rows, which the query itself has only from the stage `ORDER_BY` on.
    _order: Order | None = None

    def named(self, name: str) -> Table:
        """Names the table, so that `col(name).get(column)` tells its columns from others in a join."""
        relation = sql(self._path(), " AS ", identifier(name))
        table = Table(self._connection, relation, _Stage.RELATION, _name=name)
        return self._keep_order(table, lambda rows, _: rows.named(name))

    def filter(self, condition: Expression) -> Table:
        """Keeps the rows for which the condition holds."""
        table = self._up_to(_Stage.FILTERS if self._count < _FILTERS_MAX else _Stage.JOINS)
        earlier = table._count if table._stage == _Stage.FILTERS else 0
        filtered = table._then(_Stage.FILTERS, " AND " if earlier else " WHERE ", _condition(condition))
        return self._keep_order(replace(filtered, _count=earlier + 1), lambda rows, _: rows.filter(condition))

    where = filter

    def select(self, *columns: Column) -> Table:
        """Computes these columns. With aggregates, the result is one row."""
        items = join(column._item() for column in _columns(columns))
        table = replace(self._up_to(_Stage.FILTERS), _items=items, _stage=_Stage.SELECT)
        return self._keep_order(
            table, lambda rows, order: rows.select(*columns, *order.names), may_aggregate=items.may_read("(")
        )

    def add_columns(self, *columns: Expression) -> Table:
        """Adds columns at the end."""
        return self._change_columns("*, ", "", _columns(columns))

    def add_or_replace_columns(self, *columns: Expression) -> Table:
        """Replaces the columns that the aliases name, and adds those that do not exist."""
        return self._change_columns("* ADD OR REPLACE (", ")", _columns(columns))

    def rename_columns(self, *columns: Expression) -> Table:
        """Renames columns, each given as `col(old).alias(new)`."""
        renamed = _columns(columns)
        return self._change_columns("* RENAME (", ")", renamed, [old._column or "" for old in renamed])

    def drop_columns(self, *columns: Column) -> Table:
        """Removes columns."""
        return self._change_columns("* EXCLUDE (", ")", _columns(columns))

    def alias(self, *names: str) -> Table:
        """Renames all columns by position."""
        renamed = sql(self._path(), f" AS {identifier(self._name or 'renamed')} {identifiers(names)}")
        return self._keep_order(
            Table(self._connection, renamed, _Stage.SELECT, _name=self._name),
            lambda rows, order: rows._add_before([], order.names).alias(*names, *order.names),
        )

    def group_by(self, *keys: Column) -> GroupedTable:
        """Groups the rows. A key with an alias becomes a column of that name."""
        return GroupedTable(*self._with_keys(_columns(keys)))

    def window(self, window: GroupWindow) -> WindowedTable:
        """Assigns each row to its windows."""
        if not isinstance(window, GroupWindow):
            raise TypeError(
                "expected a group window with its time column, such as `Tumble.over(...).on(...)`"
            )
        return WindowedTable(self, window)

    def distinct(self) -> Table:
        """Removes repeated rows."""
        table = self._up_to(_Stage.SELECT)
        return replace(table, _items=sql("DISTINCT ", table._items or _ALL), _stage=_Stage.DISTINCT)

    def order_by(self, *keys: Column) -> Table:
        """Sorts the rows. The order holds through filters, changes of columns, `offset` and `fetch`."""
        return replace(self._sort(keys), _order=Order(self._up_to(_Stage.DISTINCT), _columns(keys)))

    def offset(self, rows: int) -> Table:
        """Skips the first rows."""
        return self._slice(_Stage.OFFSET, f" OFFSET {operator.index(rows)}")

    def fetch(self, rows: int) -> Table:
        """Keeps the first rows."""
        table = self._slice(_Stage.FETCH, f" LIMIT {operator.index(rows)}")
        return replace(table, _order=table._order and replace(table._order, rows_max=rows))

    limit = fetch

    def join(self, right: Table, condition: Expression) -> Table:
        """SQL's inner `JOIN`."""
        return self._join("JOIN ", self._relation(right), condition)

    def left_outer_join(self, right: Table, condition: Expression) -> Table:
        """SQL's `LEFT JOIN`."""
        return self._join("LEFT JOIN ", self._relation(right), condition)

    def right_outer_join(self, right: Table, condition: Expression) -> Table:
        """SQL's `RIGHT JOIN`."""
        return self._join("RIGHT JOIN ", self._relation(right), condition)

    def full_outer_join(self, right: Table, condition: Expression) -> Table:
        """SQL's `FULL JOIN`."""
        return self._join("FULL JOIN ", self._relation(right), condition)

    def cross_join(self, right: Table) -> Table:
        """Pairs each row with each row of `right`."""
        return self._add_join("CROSS JOIN ", self._relation(right))

    def join_as_of(self, right: str, time: Column, condition: Expression) -> Table:
        """Joins each row with the table or view of this path as of the row's `time`.

        That is a temporal join for event time, and a lookup join for processing time.
        """
        return self._join("JOIN ", _version(right, time), condition)

    def left_outer_join_as_of(self, right: str, time: Column, condition: Expression) -> Table:
        """Like `join_as_of`, but keeps the rows without a match."""
        return self._join("LEFT JOIN ", _version(right, time), condition)

    def join_lateral(self, function: Expression, *names: str) -> Table:
        """Joins each row with the rows that a table function or `UNNEST` returns for it.

        `names` renames all of the function's columns.
        """
        return self._add_join("CROSS JOIN ", self._lateral(function, names))

    def left_outer_join_lateral(self, function: Expression, *names: str) -> Table:
        """Like `join_lateral`, but keeps the rows for which the function returns none."""
        return self._join("LEFT JOIN ", self._lateral(function, names), lit(True))

    def union(self, other: Table) -> Table:
        """SQL's `UNION`. Set operations pair columns by position."""
        return self._set_operation("UNION", other)

    def union_all(self, other: Table) -> Table:
        """SQL's `UNION ALL`."""
        return self._set_operation("UNION ALL", other)

    def intersect(self, other: Table) -> Table:
        """SQL's `INTERSECT`."""
        return self._set_operation("INTERSECT", other)

    def intersect_all(self, other: Table) -> Table:
        """SQL's `INTERSECT ALL`."""
        return self._set_operation("INTERSECT ALL", other)

    def minus(self, other: Table) -> Table:
        """SQL's `EXCEPT`."""
        return self._set_operation("EXCEPT", other)

    def minus_all(self, other: Table) -> Table:
        """SQL's `EXCEPT ALL`."""
        return self._set_operation("EXCEPT ALL", other)

    def insert_into(self, target: str, *, overwrite: bool = False) -> Insert:
        """Returns the statement that writes these rows to a table. Columns are paired by position."""
        return Insert(self, f"INSERT {'OVERWRITE' if overwrite else 'INTO'} {path(target)}\n")

    def execute(self) -> Result:
        """Starts the query, and returns its rows for reading once."""
        return self._connection._run(self._result())

    @property
    def schema(self) -> pyarrow.Schema:
        """The columns. No row is read."""
        return self._up_to(_Stage.DISTINCT).limit(0).to_arrow().schema

    def count(self) -> int:
        """Runs a bounded query, and returns the number of its rows."""
        with self._up_to(_Stage.FILTERS).select(count_all().alias("n")).execute() as result:
            if result.schema.names != ["n"]:
                raise ThalwegError("the count keeps changing: iterate over `select(count_all()).execute()`")
            return sum(row["n"] for row in result.collect())

    def show(self, rows: int = 20, *, timeout_s: float | None = None) -> None:
        """Prints the first rows, or those that have come when the time is up."""
        print(Preview.of(self, rows, timeout_s).text())

    def to_arrow(self) -> pyarrow.Table:
        """Runs the query, and returns all rows."""
        return self.execute().to_arrow()

    def to_pandas(self) -> pandas.DataFrame:
        """Runs the query, and returns all rows."""
        return self.execute().to_pandas()

    def to_polars(self) -> polars.DataFrame:
        """Runs the query, and returns all rows."""
        return self.execute().to_polars()

    def explain(self, *, analyze: bool = False) -> str:
        """Returns the plans of `EXPLAIN`. With `analyze`, runs the query and measures its operators."""
        return self._connection._explain(self._result(), analyze)

    def __repr__(self) -> str:
        return str(self._result())

    def _repr_html_(self) -> str:
        return Preview.of(self, _NOTEBOOK_ROWS, _NOTEBOOK_TIMEOUT_S).html()

    def _result(self) -> Sql:
        """Returns the query that gives the rows in their order."""
        if self._order is None or self._stage >= _Stage.ORDER_BY:
            return self._query()
        if self._order.rows_max is not None:
            return self.fetch(self._order.rows_max)._query()
        return self._order.result_or(replace(self, _order=None))._query()

    def _query(self) -> Sql:
        return self._rest if self._items is None else sql("SELECT ", self._items, " FROM ", self._rest)

    def _operand(self) -> Sql:
        """Returns a query for a set operation or for `IN`."""
        return self._up_to(_Stage.DISTINCT)._query()

    def _path(self) -> Sql:
        """Returns the name of a table or step that has these rows."""
        return self._rest if self._stage == _Stage.PATH else self._query().as_step()

    def _up_to(self, last: _Stage) -> Table:
        """Returns these rows, in any order, as a `SELECT` that has no clause after `last`."""
        table = replace(self, _order=None)
        if self._stage <= last:
            return table
        return Table(self._connection, self._path()) if self._name is None else table.named(self._name)

    def _keep_order(
        self, table: Table, step: Callable[[Table, Order], Table], *, may_aggregate: bool = False
    ) -> Table:
        """Gives `table` the order of this one. `step` is the operation that has made it."""
        if (order := self._order) is None:
            return table
        order = replace(order, steps=(*order.steps, step), may_aggregate=order.may_aggregate or may_aggregate)
        return replace(table, _order=order)

    def _sort(self, keys: Sequence[Column]) -> Table:
        return self._up_to(_Stage.DISTINCT)._then(_Stage.ORDER_BY, " ORDER BY ", _keys(keys))

    def _slice(self, stage: _Stage, clause: str) -> Table:
        def is_sorted(rows: Table) -> bool:
            return _Stage.ORDER_BY <= rows._stage < stage

        if self._stage == _Stage.TEXT:
            # The planner would drop an `ORDER BY` at the end of a step, but keeps one in parentheses.
            return replace(self, _rest=sql("(", self._rest, ")", clause), _stage=stage)
        table = self._order.result() if self._order and not is_sorted(self) else None
        return self._keep_order(
            (table or self._up_to(_Stage(stage - 1)))._then(stage, clause),
            lambda rows, order: (rows if is_sorted(rows) else order.sort(rows))._then(stage, clause),
        )

    def _with_item(self, column: Expression) -> Table | None:
        """Extends the select list, if the query ends with one."""
        if self._items is None or self._stage not in (_Stage.COLUMNS, _Stage.SELECT):
            return None
        return replace(self, _items=sql(self._items, ", ", column._item()), _stage=_Stage.SELECT)

    def _add_before(self, columns: list[Expression], last: list[str]) -> Table:
        """Adds columns, and moves those named in `last` behind them."""
        return self.select(Expression(sql("* EXCLUDE ", identifiers(last))), *columns, *last)

    def _then(self, stage: _Stage, *clause: Sql | str) -> Table:
        return replace(self, _rest=sql(self._rest, *clause), _stage=stage)

    def _change_columns(
        self, start: str, end: str, columns: list[Expression], old: Sequence[str] = ()
    ) -> Table:
        """Consecutive changes of one kind share a `SELECT` if they are independent.

        A chain of `SELECT *` is slow to plan and has a limit.
        """
        if not columns:
            return self

        def step(rows: Table, order: Order) -> Table:
            # The planner names a column without an alias after its position.
            if start == "*, " and any(column._alias is None for column in columns):
                return rows._add_before(columns, order.names)
            return rows._change_columns(start, end, columns, old)

        changes = join(column._item() for column in columns)
        # Without an alias, the planner chooses the name. Any text may read the empty name.
        new = [] if "EXCLUDE" in start else [column._alias or "" for column in columns]
        is_same_kind = self._stage == _Stage.COLUMNS and self._kind == start
        if self._items and is_same_kind and not any(map(changes.may_read, self._changed)):
            items = sql(replace(self._items, parts=self._items.parts[:-1]), ", ", changes, end)
            return self._keep_order(replace(self, _items=items, _changed=(*self._changed, *old, *new)), step)
        table, items = self._up_to(_Stage.FILTERS), sql(start, changes, end)
        table = replace(table, _items=items, _stage=_Stage.COLUMNS, _kind=start, _changed=(*old, *new))
        return self._keep_order(table, step)

    def _with_keys(self, keys: list[Expression]) -> tuple[Table, list[Expression]]:
        """Adds the keys that have an alias as columns, and returns the keys to group by."""
        table = self.add_or_replace_columns(*(key for key in keys if key._alias is not None))
        return table, [key if key._alias is None else col(key._alias) for key in keys]

    def _of_same_connection(self, other: Table) -> Table:
        if other._connection is not self._connection:
            raise ValueError("the tables belong to different connections")
        return other

    def _relation(self, right: Table) -> Sql:
        return self._of_same_connection(right)._up_to(_Stage.RELATION)._rest

    def _joins(self) -> int:
        return self._count if self._stage == _Stage.JOINS else 0

    def _lateral(self, function: Expression, names: Sequence[str]) -> Sql:
        names = names or ([] if function._alias is None else [function._alias])
        is_unnest = str(function._sql.parts[0]).upper() == "UNNEST("
        rows = function._sql if is_unnest else sql("LATERAL TABLE(", function._sql, ")")
        return sql(rows, f" AS lateral${self._joins() + 1}", f" {identifiers(names)}" if names else "")

    def _join(self, words: str, right: Sql, condition: Expression) -> Table:
        return self._add_join(words, right, " ON ", _condition(condition))

    def _add_join(self, *clause: Sql | str) -> Table:
        joined = self._up_to(_Stage.JOINS)._then(_Stage.JOINS, " ", *clause)
        return replace(joined, _name=None, _count=self._joins() + 1)

    def _set_operation(self, words: str, other: Table) -> Table:
        left = self._query() if self._stage == _Stage.SET and self._kind == words else self._operand()
        query = sql(left, f" {words} ", self._of_same_connection(other)._operand())
        return Table(self._connection, query, _Stage.SET, _items=None, _kind=words)


def _version(table: str, time: Column) -> Sql:
    return sql(path(table), " FOR SYSTEM_TIME AS OF ", _columns([time])[0]._operand())


@dataclass(frozen=True, eq=False)
class GroupedTable:
    """A table whose rows are grouped."""

    _table: Table
    _keys: list[Expression]
    _is_windowed: bool = False

    def select(self, *columns: Column) -> Table:
        """Computes one row for each group, from its keys and aggregates."""
        bounds = ["window_start", "window_end"] if self._is_windowed else []
        if bounds and any(column._sql.may_read("window_time") for column in _columns(columns)):
            bounds.append("window_time")
        grouping = _keys([*bounds, *self._keys]) if bounds or self._keys else "()"
        return (
            self._table._up_to(_Stage.FILTERS).select(*columns)._then(_Stage.SELECT, " GROUP BY ", grouping)
        )


@dataclass(frozen=True, eq=False)
class WindowedTable:
    """A table whose rows are assigned to windows."""

    _table: Table
    _window: GroupWindow

    def group_by(self, *keys: Column) -> GroupedTable:
        """Groups by the window, whether `keys` names it or not, and by the other keys.

        Those also partition sessions, for which a computed key needs an alias.
        """
        window = self._window._alias
        others = [key for key in _columns(keys) if window is None or key._column != window]
        table, others = self._table._with_keys(others)
        return GroupedTable(self._apply(table, others), others, _is_windowed=True)

    def rows(self) -> Table:
        """Returns the rows with the columns `window_start`, `window_end` and `window_time` added."""
        return self._apply(self._table, [])

    def _apply(self, table: Table, keys: list[Expression]) -> Table:
        name = "" if table._name is None else f" AS {identifier(table._name)}"
        rows = sql(self._window._sql(table._path(), keys), name)
        return Table(table._connection, rows, _Stage.RELATION, _name=table._name)


@dataclass(frozen=True, eq=False, repr=False)
class Insert:
    """An `INSERT` statement that has not run. `str` gives its SQL."""

    _table: Table
    _start: str

    def execute(self) -> None:
        """Runs the insert, and waits for its job."""
        self._table._connection.execute_sql(self)

    def submit(self, *, from_savepoint: str | os.PathLike[str] | None = None) -> Job:
        """Starts the insert, and returns its job at once."""
        return self._table._connection.submit(self, from_savepoint=from_savepoint)

    def explain(self, *, analyze: bool = False) -> str:
        """Returns the plans of `EXPLAIN`. With `analyze`, writes the rows and measures the operators."""
        return self._table._connection._explain(self, analyze)

    def __repr__(self) -> str:
        return f"{self._start}{self._table._query()}"
