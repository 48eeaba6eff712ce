"""The expressions of the Table API: columns, literals, calls and operators.

An operand gets parentheses only where it needs them, because each pair counts towards the parser's limit on
depth.
"""

from __future__ import annotations

import enum
import numbers
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Literal, NoReturn, get_args

from thalweg._literals import literal
from thalweg._sql import Sql, closed, identifier, join, path, sql
from thalweg.functions import AggregateFunction, UserFunction

if TYPE_CHECKING:
    from thalweg.table import Table
    from thalweg.windows import OverWindow

TimeUnit = Literal["YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "HOUR", "MINUTE", "SECOND", "MILLISECOND"]


class _Form(enum.IntEnum):
    """The outermost syntax of an expression, from the one that binds loosest."""

    OR = enum.auto()
    AND = enum.auto()
    NOT = enum.auto()
    COMPARISON = enum.auto()
    SUM = enum.auto()
    PRODUCT = enum.auto()
    SIGNED = enum.auto()
    ATOM = enum.auto()
    # The first part of the text is the function's name with the opening parenthesis.
    CALL = enum.auto()


def _operator(text: str, form: _Form) -> Callable[[Expression, object], Expression]:
    def method(self: Expression, other: object) -> Expression:
        right = lit(other)
        # Two small literals would be computed in 32 bits.
        is_constant = text in ("+", "-", "*") and right._is_integer() and self._is_integer()
        left = _widened(int(self._sql.text())) if is_constant else self
        pieces = left._operand(form), f" {text} ", right._operand(form + 1)
        return Expression(sql(*pieces, computes=form >= _Form.SUM), form)

    return method


def _reflected(
    operator: Callable[[Expression, object], Expression],
) -> Callable[[Expression, object], Expression]:
    return lambda self, other: operator(lit(other), self)


def _comparison(text: str) -> Callable[[Expression, object], Expression]:
    return lambda self, other: self._test(f" {text} ", lit(other)._operand(_Form.SUM))


def _test(text: str) -> Callable[[Expression], Expression]:
    return lambda self: self._test(f" {text}")


def _unary(function: str) -> Callable[[Expression], Expression]:
    return lambda self: call(function, self)


def _binary(function: str) -> Callable[[Expression, object], Expression]:
    return lambda self, argument: call(function, self, argument)


def _interval(unit: str) -> Callable[[Expression], Expression]:
    def method(self: Expression) -> Expression:
        length = str(self._sql) if self._is_integer() else "1"
        interval = Expression(sql(f"INTERVAL '{length}' {unit}"), _Form.SIGNED)
        return interval if self._is_integer() else interval * self

    return method


@dataclass(frozen=True, eq=False, repr=False)
class Expression:
    """An expression. Wherever an operand is expected, any other value is a literal.

    Conditions are combined with `&`, `|` and `~`.
    """

    _sql: Sql
    _form: _Form = _Form.ATOM
    _alias: str | None = None
    # The column's name, if the expression is only that.
    _column: str | None = None

    def alias(self, name: str) -> Expression:
        """Names the column that this expression gives."""
        return replace(self, _alias=name)

    __or__ = _operator("OR", _Form.OR)
    __and__ = _operator("AND", _Form.AND)
    __add__ = _operator("+", _Form.SUM)
    __sub__ = _operator("-", _Form.SUM)
    __mul__ = _operator("*", _Form.PRODUCT)
    __truediv__ = _operator("/", _Form.PRODUCT)
    __mod__ = _operator("%", _Form.PRODUCT)
    __ror__ = _reflected(__or__)
    __rand__ = _reflected(__and__)
    __radd__ = _reflected(__add__)
    __rsub__ = _reflected(__sub__)
    __rmul__ = _reflected(__mul__)
    __rtruediv__ = _reflected(__truediv__)
    __rmod__ = _reflected(__mod__)
    __lt__ = _comparison("<")
    __le__ = _comparison("<=")
    __gt__ = _comparison(">")
    __ge__ = _comparison(">=")

    def __eq__(self, other: object) -> Expression:  # type: ignore[override]
        return _comparison("=")(self, other)

    def __ne__(self, other: object) -> Expression:  # type: ignore[override]
        return _comparison("<>")(self, other)

    def __invert__(self) -> Expression:
        return Expression(sql("NOT ", self._operand(_Form.COMPARISON)), _Form.NOT)

    def __neg__(self) -> Expression:
        return Expression(sql("-", self._operand(_Form.ATOM), computes=True), _Form.SIGNED)

    def __bool__(self) -> NoReturn:
        raise TypeError("an expression has no truth value: use `&`, `|` and `~`, as in `(a > 1) & (b < 2)`")

    def __repr__(self) -> str:
        return str(self._item())

    is_distinct_from = _comparison("IS DISTINCT FROM")
    like = _comparison("LIKE")
    similar = _comparison("SIMILAR TO")
    is_null = _test("IS NULL")
    is_not_null = _test("IS NOT NULL")
    is_true = _test("IS TRUE")
    is_not_true = _test("IS NOT TRUE")
    is_false = _test("IS FALSE")
    is_not_false = _test("IS NOT FALSE")

    count = _unary("COUNT")
    sum = _unary("SUM")
    avg = _unary("AVG")
    min = _unary("MIN")
    max = _unary("MAX")
    first_value = _unary("FIRST_VALUE")
    last_value = _unary("LAST_VALUE")
    array_agg = _unary("ARRAY_AGG")
    list_agg = _binary("LISTAGG")
    stddev_pop = _unary("STDDEV_POP")
    stddev_samp = _unary("STDDEV_SAMP")
    var_pop = _unary("VAR_POP")
    var_samp = _unary("VAR_SAMP")
    abs = _unary("ABS")
    floor = _unary("FLOOR")
    ceil = _unary("CEIL")
    round = _binary("ROUND")
    power = _binary("POWER")
    sqrt = _unary("SQRT")
    upper_case = _unary("UPPER")
    lower_case = _unary("LOWER")
    char_length = _unary("CHAR_LENGTH")
    trim = _unary("TRIM")
    concat = _binary("CONCAT")
    split = _binary("SPLIT")
    regexp = _binary("REGEXP")
    if_null = _binary("IFNULL")
    cardinality = _unary("CARDINALITY")

    seconds = _interval("SECOND")
    minutes = _interval("MINUTE")
    hours = _interval("HOUR")
    days = _interval("DAY")
    months = _interval("MONTH")
    years = _interval("YEAR")

    def substring(self, start: object, length: object) -> Expression:
        """Returns `length` characters, from a position that counts from 1."""
        return call("SUBSTRING", self, start, length)

    def replace(self, search: object, replacement: object) -> Expression:
        """Replaces each occurrence of a string."""
        return call("REPLACE", self, search, replacement)

    def extract(self, unit: TimeUnit) -> Expression:
        """Returns a field of a date, time or interval."""
        return Expression(sql("EXTRACT(", time_unit(unit)._sql, " FROM ", self._sql, ")"))

    def floor_to(self, unit: TimeUnit) -> Expression:
        """Rounds a date or time down to the start of a unit."""
        return Expression(sql("FLOOR(", self._sql, " TO ", time_unit(unit)._sql, ")"))

    def between(self, low: object, high: object) -> Expression:
        """Tests for a range that includes both ends."""
        return self._test(" BETWEEN ", lit(low)._operand(_Form.SUM), " AND ", lit(high)._operand(_Form.SUM))

    def in_(self, *values: object) -> Expression:
        """SQL's `IN` with these values, or with those of one list, set or series. It is false without any."""
        # A tuple is a row.
        is_literal = values and isinstance(values[0], str | bytes | bytearray | tuple | dict)
        if len(values) == 1 and isinstance(values[0], Iterable) and not is_literal:
            values = tuple(values[0])
        return self._test(" IN (", _list(values), ")") if values else lit(False)

    def in_table(self, table: Table) -> Expression:
        """SQL's `IN` with a table of one column."""
        return self._test(" IN (", table._operand(), ")")

    def cast(self, sql_type: str) -> Expression:
        """Casts to a type, which is given as SQL, such as `DECIMAL(10, 2)`."""
        return Expression(sql("CAST(", self._sql, f" AS {sql_type})", computes=True))

    def try_cast(self, sql_type: str) -> Expression:
        """Like `cast`, but gives NULL for a value that cannot be converted."""
        return Expression(sql("TRY_CAST(", self._sql, f" AS {sql_type})", computes=True))

    def get(self, field: str) -> Expression:
        """Returns a field of a row, or a column of a named table: `col("o").get("id")`."""
        return Expression(sql(self._operand(_Form.ATOM), ".", identifier(field)))

    def at(self, index: object) -> Expression:
        """Returns the element of an array at a position from 1, or the value of a map's key."""
        return Expression(sql(self._operand(_Form.ATOM), "[", lit(index)._sql, "]"))

    def distinct(self) -> Expression:
        """Makes an aggregate ignore repeated values: `col("user").count().distinct()`."""
        if self._form != _Form.CALL:
            return Expression(sql("DISTINCT ", self._sql), _Form.OR)
        name, *rest = self._sql.parts
        return Expression(replace(self._sql, parts=(name, "DISTINCT ", *rest)), _Form.CALL)

    def filter(self, condition: Expression) -> Expression:
        """Makes an aggregate ignore the rows for which the condition does not hold."""
        return Expression(sql(self._sql, " FILTER (WHERE ", _condition(condition), ")"), self._form)

    def over(self, window: OverWindow) -> Expression:
        """Evaluates this aggregate or window function over a window."""
        return Expression(sql(self._sql, " OVER (", window._sql(), ")"), _Form.SIGNED)

    def asc(self) -> Expression:
        """Sorts in ascending order, which is the default."""
        return Expression(sql(_keys([self]), " ASC"), _Form.OR)

    def desc(self) -> Expression:
        """Sorts in descending order."""
        return Expression(sql(_keys([self]), " DESC"), _Form.OR)

    def start(self) -> Expression:
        """Returns the start of the window that this expression names: the column `window_start`."""
        return col("window_start")

    def end(self) -> Expression:
        """Returns the end of the window that this expression names: the column `window_end`."""
        return col("window_end")

    def rowtime(self) -> Expression:
        """Returns the window's last millisecond, the event time of its result: the column `window_time`."""
        return col("window_time")

    def _item(self) -> Sql:
        return self._sql if self._alias is None else sql(self._sql, " AS ", identifier(self._alias))

    def _operand(self, needed: int = _Form.ATOM) -> Sql:
        return sql("(", self._sql, ")") if self._form < needed else self._sql

    def _test(self, *rest: Sql | str) -> Expression:
        return Expression(sql(self._operand(_Form.SUM), *rest), _Form.COMPARISON)

    def _is_integer(self) -> bool:
        return re.fullmatch(r"-?\d+", self._sql.text()) is not None


def col(name: str) -> Expression:
    """Refers to a column. The name is taken as it is, with its case and any dots."""
    return Expression(sql(identifier(name)), _column=name)


def lit(value: object) -> Expression:
    """Makes a literal. A list is an array, a tuple a row and a dictionary a map."""
    match value:
        case Expression():
            return value
        case list():
            return array(*value)
        case tuple():
            return row(*value)
        case dict():
            return map_(value)
    text = literal(value)
    return Expression(sql(text), _Form.ATOM if text[0] == "'" or text.isalnum() else _Form.SIGNED)


def null_of(sql_type: str) -> Expression:
    """Makes a NULL of a type, which is given as SQL."""
    return lit(None).cast(sql_type)


def time_unit(unit: TimeUnit) -> Expression:
    """Makes the first argument of `TIMESTAMPADD` or `TIMESTAMPDIFF`."""
    if unit not in get_args(TimeUnit):
        raise ValueError(f"`{unit}` is not a time unit: use one of {', '.join(get_args(TimeUnit))}")
    return Expression(sql(unit))


def call(function: str | UserFunction | type[AggregateFunction], *arguments: object) -> Expression:
    """Calls a function by its name or path, or a Python function, which needs no registration."""
    # mypy does not see that `udaf` turns a class into a `UserFunction`.
    if isinstance(function, UserFunction):
        name = _name_of(function)
        start = Sql((name + "(",), functions={name: function})
    elif not isinstance(function, str):
        raise TypeError("`call` needs a name, or a function that is decorated with `udf`, `udtf` or `udaf`")
    else:
        # Some built-in functions are recognized only without quotes.
        start = sql((function if re.fullmatch(r"[A-Za-z][A-Za-z0-9_]*", function) else path(function)) + "(")
    return Expression(sql(start, _list(arguments), ")", computes=True), _Form.CALL)


def call_sql(expression: str) -> Expression:
    """Takes an expression as SQL. Never build the text from untrusted input."""
    return Expression(sql(f"({closed(expression)})"))


def count_all() -> Expression:
    """SQL's `COUNT(*)`."""
    return Expression(sql("COUNT(", "*)"), _Form.CALL)


def if_then_else(condition: Expression, then: object, otherwise: object) -> Expression:
    """SQL's `CASE` with one condition."""
    branches = sql(" THEN ", lit(then)._sql, " ELSE ", lit(otherwise)._sql)
    return Expression(sql("CASE WHEN ", _condition(condition), branches, " END"), _Form.SIGNED)


def array(*elements: object) -> Expression:
    """Builds an array."""
    return Expression(sql("ARRAY[", _list(elements), "]"))


def map_(entries: Mapping[object, object]) -> Expression:
    """Builds a map."""
    return Expression(sql("MAP[", _list(each for entry in entries.items() for each in entry), "]"))


def row(*fields: object) -> Expression:
    """Builds a row."""
    return call("ROW", *fields)


# Where a column is expected, a string is its name.
Column = Expression | str

_functions: dict[str, list[UserFunction]] = {}


def _name_of(function: UserFunction) -> str:
    """Numbers the functions of one name, so that none hides a built-in function or another lambda."""
    # SQL ignores the case of a function's name.
    namesakes = _functions.setdefault(function.name.lower(), [])
    if id(function) not in map(id, namesakes):
        namesakes.append(function)
    return identifier(f"{function.name}${list(map(id, namesakes)).index(id(function)) + 1}")


def _columns(columns: Iterable[Column]) -> list[Expression]:
    found = [col(column) if isinstance(column, str) else column for column in columns]
    for column in found:
        if not isinstance(column, Expression):
            kind = type(column).__name__
            advice = "call it, as in `col(name).sum()`" if callable(column) else "use `*list` or `lit`"
            raise TypeError(f"expected a column's name or an expression, not `{kind}`: {advice}")
    return found


def _condition(condition: Expression) -> Sql:
    # `"a" == 1` is a `bool`, and would silently keep no row.
    if not isinstance(condition, Expression):
        kind = type(condition).__name__
        raise TypeError(f"a condition must be an expression, not `{kind}`: use `col`, `lit` or `call_sql`")
    return condition._operand(_Form.AND)


def _list(values: Iterable[object]) -> Sql:
    return join(lit(value)._sql for value in values)


def _widened(value: object) -> Expression:
    """Like `lit`, but an integer at any depth is at least a BIGINT."""
    match value:
        case list():
            return array(*map(_widened, value))
        case tuple():
            return row(*map(_widened, value))
        case dict():
            return Expression(
                sql("MAP[", _list(_widened(each) for entry in value.items() for each in entry), "]")
            )
    plain = lit(value)
    is_small = isinstance(value, numbers.Integral) and plain._is_integer() and abs(int(value)) <= 2**31
    # By the `L`, the planner knows which casts to leave out for a savepoint that has these integers as INT.
    return Expression(sql("CAST(", plain._sql, "L AS BIGINT)")) if is_small else plain


def _values(rows: Iterable[Iterable[object]]) -> Sql:
    """Writes `VALUES`. One cast makes a whole column a BIGINT, and keeps the statement short."""
    wide: set[int] = set()

    def cell(at: int, value: object) -> Expression:
        if isinstance(value, numbers.Integral):
            if at in wide:
                return lit(value)
            wide.add(at)
        return _widened(value)

    return sql(
        "VALUES ", join(sql("(", _list(cell(*each) for each in enumerate(cells)), ")") for cells in rows)
    )


def _keys(keys: Iterable[Column]) -> Sql:
    """In `GROUP BY` and `ORDER BY`, a bare integer would be the position of a column."""
    return _list(key.cast("BIGINT") if key._is_integer() else key for key in _columns(keys))
