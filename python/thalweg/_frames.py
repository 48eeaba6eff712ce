"""Converts between Arrow tables and what the engine sends and reads.

The imports are local, because a worker imports this package only to run a function.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from thalweg._literals import _interval, literal
from thalweg._sql import identifier
from thalweg.errors import ThalwegError

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

# Half of what a statement may have.
_VALUES_BYTES_MAX = 1 << 20
_DAY_NS = 86_400 * 10**9
_UNIT_NS = {"s": 10**9, "ms": 10**6, "us": 1000, "ns": 1}
_ADVICE = "connect with `staging_dir`, a directory that this process can write and the cluster can read"

_TYPES = {
    "bool": "BOOLEAN",
    "int8": "TINYINT",
    "int16": "SMALLINT",
    "int32": "INT",
    "int64": "BIGINT",
    "uint8": "SMALLINT",
    "uint16": "INT",
    "uint32": "BIGINT",
    "uint64": "DECIMAL(20, 0)",
    "halffloat": "FLOAT",
    "float": "FLOAT",
    "double": "DOUBLE",
    "date32[day]": "DATE",
    "date64[ms]": "DATE",
    "time32[s]": "TIME(3)",
    "time32[ms]": "TIME(3)",
    "time64[us]": "TIME(6)",
    "time64[ns]": "TIME(9)",
    **dict.fromkeys(["null", "string", "large_string", "string_view"], "STRING"),
    **dict.fromkeys(["binary", "large_binary", "binary_view"], "BYTES"),
}


def decode(stream: bytes) -> pyarrow.Table:
    """Reads an IPC stream. The engine's string views become strings, for which pyarrow has more kernels."""
    import pyarrow

    if not stream:
        return pyarrow.table({})
    table = pyarrow.ipc.open_stream(stream).read_all()
    return table.cast(pyarrow.schema(map(_without_views, table.schema)))


def _without_views(field: pyarrow.Field) -> pyarrow.Field:
    import pyarrow

    kind = field.type
    if kind == pyarrow.string_view():
        kind = pyarrow.string()
    elif kind == pyarrow.binary_view():
        kind = pyarrow.binary()
    elif pyarrow.types.is_map(kind):
        kind = pyarrow.map_(_without_views(kind.key_field), _without_views(kind.item_field))
    elif pyarrow.types.is_list(kind):
        kind = pyarrow.list_(_without_views(kind.value_field))
    elif pyarrow.types.is_struct(kind):
        kind = pyarrow.struct(map(_without_views, kind))
    return pyarrow.field(field.name, kind, field.nullable)


def from_pandas(frame: pandas.DataFrame) -> pyarrow.Table:
    """Converts the columns, and the levels of the index that have a name."""
    import pandas
    import pyarrow

    if not isinstance(frame, pandas.DataFrame):
        raise TypeError(f"expected a pandas `DataFrame`, not `{type(frame).__name__}`")
    named = [level for level in frame.index.names if level is not None and level not in frame.columns]
    columns = frame.reset_index(named) if named else frame
    for name, kind in columns.dtypes.items():
        # The engine would see the number of the period.
        if isinstance(kind, pandas.PeriodDtype):
            raise TypeError(f"column `{name}` has periods, and SQL has none: use `.dt.to_timestamp()`")
    return pyarrow.Table.from_pandas(columns, preserve_index=False)


def to_pandas(rows: pyarrow.Table | pyarrow.RecordBatch) -> pandas.DataFrame:
    """Converts rows. Integers with NULLs get a nullable type, because floats would round them."""
    import pandas
    import pyarrow

    frame = _with_durations(rows).to_pandas()
    for at, column in enumerate(rows.columns):
        if column.null_count and pyarrow.types.is_signed_integer(column.type):
            kind = pandas.api.types.pandas_dtype(f"Int{column.type.bit_width}")
            frame.isetitem(at, column.to_pandas(types_mapper={column.type: kind}.get).array)
        elif pyarrow.types.is_nested(column.type):
            frame.isetitem(at, column.to_pandas(integer_object_nulls=True).array)
    return frame


def to_polars(rows: pyarrow.Table | pyarrow.RecordBatch) -> polars.DataFrame:
    """Converts rows."""
    import polars

    return polars.DataFrame(_with_durations(rows))


def _with_durations(rows: pyarrow.Table | pyarrow.RecordBatch) -> pyarrow.Table | pyarrow.RecordBatch:
    """Turns each column of intervals without months into durations, which data frames can compute with."""
    import pyarrow

    for at, field in enumerate(rows.schema):
        if field.type != pyarrow.month_day_nano_interval():
            continue
        intervals = rows.column(at).to_pylist()
        if any(each and each.months for each in intervals):
            continue
        unit, unit_ns = (
            ("ns", 1) if any(each and each.nanoseconds % 1000 for each in intervals) else ("us", 1000)
        )
        lengths = [each and (each.days * _DAY_NS + each.nanoseconds) // unit_ns for each in intervals]
        rows = rows.set_column(at, field.name, pyarrow.array(lengths, pyarrow.duration(unit)))
    return rows


def as_values(table: pyarrow.Table) -> str:
    """Returns a query that has the rows as literals."""
    casts = [
        f"CAST(c{at} AS {_sql_type(field.type, field.name)}) AS {identifier(field.name)}"
        for at, field in enumerate(table.schema)
    ]
    rows, size = [], 0
    for batch in table.to_batches(1024):
        for row in zip(*batch.columns, strict=True):
            # Only strings can have this text, which a schedule would take for a variable.
            rows.append("(" + ", ".join(map(_literal, row)).replace("${", "$' || '{") + ")")
            size += len(rows[-1].encode())
        if size > _VALUES_BYTES_MAX:
            raise ThalwegError(f"the data frame is too large for a statement: {_ADVICE}")
    values = ", ".join(rows) or "(" + ", ".join(["NULL"] * len(casts)) + ")"
    names = ", ".join(f"c{at}" for at in range(len(casts)))
    return f"SELECT {', '.join(casts)} FROM (VALUES {values}) AS frame ({names})" + (
        "" if rows else " WHERE FALSE"
    )


def _literal(value: pyarrow.Scalar) -> str:
    import pyarrow

    kind = value.type
    if not value.is_valid:
        return "NULL"
    match value:
        case pyarrow.DictionaryScalar() | pyarrow.RunEndEncodedScalar() | pyarrow.ExtensionScalar():
            return _literal(value.value)
        case pyarrow.MapScalar():
            return f"MAP[{', '.join(_typed(each) for entry in value.values for each in entry.values())}]"
        case pyarrow.ListScalar():
            return f"ARRAY[{', '.join(map(_typed, value.values))}]"
        case pyarrow.StructScalar():
            return f"ROW({', '.join(map(_typed, value.values()))})"
        case pyarrow.DurationScalar():
            return _interval(value.value * _UNIT_NS[kind.unit])
        case pyarrow.MonthDayNanoIntervalScalar():
            if value.value.months:
                raise ThalwegError("the data frame has an interval with months: convert it to a duration")
            return _interval(value.value.days * _DAY_NS + value.value.nanoseconds)
        # Python's own types end at microseconds.
        case pyarrow.Time64Scalar() if kind.unit == "ns":
            return f"CAST('{value.cast(pyarrow.string())}' AS TIME(9))"
        case pyarrow.TimestampScalar() if kind.unit == "ns":
            microseconds, rest = divmod(value.value, 1000)
            coarse = _literal(pyarrow.scalar(microseconds, pyarrow.timestamp("us", kind.tz)))
            return f"CAST({coarse} AS {_sql_type(kind, '')}) + {_interval(rest)}" if rest else coarse
    return literal(value.as_py())


def _typed(value: pyarrow.Scalar) -> str:
    """Nested values of different rows need one type, also where they are NULL or empty."""
    return f"CAST({_literal(value)} AS {_sql_type(value.type, '')})"


def _sql_type(kind: pyarrow.DataType, column: str) -> str:
    import pyarrow

    types = pyarrow.types
    if isinstance(kind, pyarrow.BaseExtensionType):
        return _sql_type(kind.storage_type, column)
    if types.is_dictionary(kind) or types.is_run_end_encoded(kind):
        return _sql_type(kind.value_type, column)
    if types.is_map(kind):
        return f"MAP<{_sql_type(kind.key_type, column)}, {_sql_type(kind.item_type, column)}>"
    if hasattr(kind, "value_field"):
        return f"ARRAY<{_sql_type(kind.value_type, column)}>"
    if types.is_struct(kind):
        fields = (f"{identifier(field.name)} {_sql_type(field.type, column)}" for field in kind)
        return f"ROW<{', '.join(fields)}>"
    if types.is_decimal(kind):
        return f"DECIMAL({kind.precision}, {kind.scale})"
    if types.is_timestamp(kind):
        digits = {"s": 3, "ms": 3, "us": 6, "ns": 9}[kind.unit]
        return f"TIMESTAMP{'_LTZ' if kind.tz else ''}({digits})"
    if types.is_duration(kind) or types.is_interval(kind):
        return "INTERVAL DAY TO SECOND"
    if types.is_fixed_size_binary(kind):
        return "BYTES"
    if str(kind) not in _TYPES:
        raise ThalwegError(f"column `{column}` has the type {kind}, and SQL has none like it: convert it")
    return _TYPES[str(kind)]
