"""Turns the results of a Python function into Arrow's values, where pyarrow alone would change them."""

from __future__ import annotations

import copy
import datetime
import decimal
import numbers
from collections.abc import Callable, ItemsView, Iterable, Iterator, KeysView, ValuesView
from typing import Any

import pyarrow as pa

# The name of the index of a pandas function's arguments. `reset_index` gives an unnamed one the same.
ROW_INDEX = "index"
IMMUTABLE = {type(None), bool, int, float, str, bytes}


def is_mutable(kind: Any) -> bool:
    return bool(pa.types.is_nested(kind) or pa.types.is_binary(kind))


def copied(value: Any) -> Any:
    """Copies a result, because the function may fill the same object again for the next one."""
    if type(value) in IMMUTABLE:
        return value
    if isinstance(value, dict):
        return {key: copied(item) for key, item in value.items()}
    if isinstance(value, tuple):
        return getattr(value, "_make", tuple)(map(copied, value))
    if isinstance(value, (bytearray, memoryview)):
        return bytes(value)
    if isinstance(value, (list, Iterator, ItemsView, KeysView, ValuesView)):
        return list(map(copied, value))
    return copy.copy(value) if hasattr(value, "__setitem__") or isinstance(value, set) else value


def by_name(row: Any, names: list[str]) -> Any:
    """Turns a named tuple that has these fields into a dictionary. Any other goes by position."""
    return row._asdict() if hasattr(row, "_fields") and set(row._fields) == set(names) else row


def in_row_order(result: Any) -> Any:
    """Undoes a pandas function's reordering. An index from elsewhere, as after a lookup, means nothing."""
    if ROW_INDEX not in getattr(getattr(result, "index", None), "names", ()):
        return result
    rows = result.index.get_level_values(ROW_INDEX)
    if rows.is_monotonic_increasing or set(rows) != set(range(len(rows))):
        return result
    return result.iloc[rows.argsort()]


def array_of(result: Any, target: Any, is_pandas: bool) -> Any:
    """Converts a series, an array of NumPy, or a data frame whose columns are the fields of a row."""
    if hasattr(result, "iloc") and result.ndim == 2:
        names = [field.name for field in target] if pa.types.is_struct(target) else []
        if len(result.columns) != len(names):
            raise ValueError(f"it is a data frame of {len(result.columns)} columns")
        frame = result[names] if set(result.columns) == set(names) else result
        fields = [array_of(frame.iloc[:, at], field.type, is_pandas) for at, field in enumerate(target)]
        for array, field in zip(fields, target):
            if array.type != field.type and not may_cast(array.type, field.type):
                raise ValueError(f"`{field.name}` is of {array.type}")
        return pa.StructArray.from_arrays(fields, names)
    dtype = str(getattr(result, "dtype", ""))
    if dtype == "object" and (pa.types.is_integer(target) or pa.types.is_nested(target)):
        result = [checked(value, target) for value in result]
    # With a type given, pandas would parse its strings as numbers.
    array = pa.array(result, None if dtype.startswith("str") else target, from_pandas=is_pandas)
    return array.combine_chunks() if isinstance(array, pa.ChunkedArray) else array


def checked(value: Any, target: Any) -> Any:
    """Checks an object of a series. Unlike `converter`, it takes 2.0 as an integer, and NaN as NULL."""
    types = pa.types
    if type(value) is int or value is None:
        return value
    if types.is_integer(target):
        if isinstance(value, (numbers.Real, decimal.Decimal)) and 0 < abs(float(value % 1)):
            raise ValueError(f"{value} is not an integer")
    elif types.is_struct(target):
        names = [field.name for field in target]
        value = by_name(value, names)
        if isinstance(value, dict):
            if value and value.keys().isdisjoint(names):
                raise ValueError(f"a row has the fields {list(value)!r:.100}")
            return {field.name: checked(value.get(field.name), field.type) for field in target}
        if isinstance(value, tuple) and len(value) == len(names):
            return tuple(checked(item, field.type) for item, field in zip(value, target))
    elif types.is_nested(target) and isinstance(value, Iterable):
        if isinstance(value, str):
            raise ValueError(f"{value!r:.100} is a string")
        item = target.field(0).type
        if isinstance(value, (list, tuple, set, dict)) or str(getattr(value, "dtype", "")) == "object":
            return [checked(each, item) for each in (value.items() if isinstance(value, dict) else value)]
    return value


def with_names_of(column: Any, target: Any) -> Any:
    """Renames the fields that go by position, which pyarrow's cast would fill with NULLs."""
    types = pa.types

    def renamed(source: Any, target: Any) -> Any:
        if types.is_map(source) and types.is_map(target):
            return pa.map_(
                renamed(source.key_type, target.key_type), renamed(source.item_type, target.item_type)
            )
        if (types.is_list(source) or types.is_large_list(source)) and types.is_list(target):
            make = pa.list_ if types.is_list(source) else pa.large_list
            return make(renamed(source.value_type, target.value_type))
        if not (types.is_struct(source) and types.is_struct(target)):
            return source
        wanted = {field.name: field.type for field in target}
        names = [field.name for field in source]
        if len(names) == len(wanted) and set(names) != set(wanted):
            names = list(wanted)
        elif not (set(names) <= set(wanted) or set(names) >= set(wanted)):
            raise ValueError(f"a row has the fields {names}")
        return pa.struct(
            [(name, renamed(it.type, wanted.get(name, it.type))) for name, it in zip(names, source)]
        )

    kind = renamed(column.type, target)
    return column if kind == column.type else column.view(kind)


def plain_class(target: Any) -> type | None:
    """Returns the class whose values pyarrow checks well enough by itself."""
    if pa.types.is_integer(target):
        return int
    return {pa.float64(): float, pa.string(): str, pa.bool_(): bool}.get(target)


def converter(target: Any) -> Callable[[Any], Any]:
    """Returns what prepares a value for pyarrow, which would cut 1.5 to 1 and take a string for a list."""
    types = pa.types
    children = [converter(target.field(at).type) for at in range(target.num_fields)]
    names = [field.name for field in target] if types.is_struct(target) else []

    def integer(value: Any) -> Any:
        if not hasattr(value, "__index__"):
            raise TypeError
        return value

    def temporal(value: Any) -> Any:
        if not isinstance(value, (datetime.date, datetime.time, datetime.timedelta, tuple)):
            raise TypeError
        return value

    def rounded(value: Any) -> Any:
        number = decimal.Decimal(repr(value)) if type(value) in (int, float) else value
        return decimal.Context(38, decimal.ROUND_HALF_UP).quantize(
            number, decimal.Decimal(f"1e-{target.scale}")
        )

    def entries(value: Any) -> Any:
        return [children[0](entry) for entry in dict(value).items()]

    def items(value: Any) -> Any:
        if isinstance(value, (str, bytes, dict)):
            raise TypeError
        return [children[0](item) for item in value]

    def row(value: Any) -> Any:
        value = by_name(value, names)
        if isinstance(value, dict) and value.keys() <= set(names):
            value = [value.get(name) for name in names]
        if not isinstance(value, (tuple, list)) or len(value) != len(names):
            raise TypeError
        return tuple(convert(field) for convert, field in zip(children, value))

    choices = [
        (types.is_integer, integer),
        (types.is_temporal, temporal),
        (types.is_decimal, rounded),
        (types.is_map, entries),
        (types.is_list, items),
        (types.is_struct, row),
    ]
    chosen = next((convert for applies, convert in choices if applies(target)), None)
    return lambda value: value if value is None or chosen is None else chosen(value)


def may_cast(source: Any, target: Any) -> bool:
    """Returns whether a column has the right kind of values. The cast itself refuses to lose digits."""
    types = pa.types
    if types.is_dictionary(source):
        return may_cast(source.value_type, target)
    kinds = [
        lambda it: types.is_integer(it) or types.is_floating(it) or types.is_decimal(it),
        lambda it: types.is_string(it) or types.is_large_string(it) or types.is_string_view(it),
        lambda it: types.is_binary(it) or types.is_large_binary(it) or types.is_fixed_size_binary(it),
        types.is_timestamp,
        types.is_date,
        types.is_time,
        types.is_boolean,
        types.is_nested,
    ]
    return types.is_null(source) or any(is_kind(source) and is_kind(target) for is_kind in kinds)
