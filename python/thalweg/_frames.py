"""Converts between Arrow tables and what the engine sends and reads.

The imports are local, because a worker imports this package only to run a function.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from thalweg._literals import literal
from thalweg._sql import identifier
from thalweg.errors import ThalwegError

if TYPE_CHECKING:
    import polars
    import pyarrow

# Half of what a statement may have.
_VALUES_BYTES_MAX = 1 << 20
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
    "float": "FLOAT",
    "double": "DOUBLE",
    "date32[day]": "DATE",
    "time32[s]": "TIME(3)",
    "time32[ms]": "TIME(3)",
    "time64[us]": "TIME(6)",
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


def to_polars(rows: pyarrow.Table | pyarrow.RecordBatch) -> polars.DataFrame:
    """Converts rows."""
    import polars

    return polars.DataFrame(rows)


def as_values(table: pyarrow.Table) -> str:
    """Returns a query that has the rows as literals."""
    casts = [
        f"CAST(c{at} AS {_sql_type(field)}) AS {identifier(field.name)}"
        for at, field in enumerate(table.schema)
    ]
    rows, size = [], 0
    for batch in table.to_batches(1024):
        for row in zip(*map(_values, batch.columns, batch.schema), strict=True):
            rows.append("(" + ", ".join(map(literal, row)) + ")")
            size += len(rows[-1].encode())
        if size > _VALUES_BYTES_MAX:
            raise ThalwegError(f"the data frame is too large for a statement: {_ADVICE}")
    values = ", ".join(rows) or "(" + ", ".join(["NULL"] * len(casts)) + ")"
    names = ", ".join(f"c{at}" for at in range(len(casts)))
    return f"SELECT {', '.join(casts)} FROM (VALUES {values}) AS frame ({names})" + (
        "" if rows else " WHERE FALSE"
    )


def _values(column: pyarrow.Array, field: pyarrow.Field) -> list[object]:
    import pyarrow

    if pyarrow.types.is_timestamp(field.type):
        try:
            column = column.cast(pyarrow.timestamp("us", field.type.tz))
        except pyarrow.ArrowInvalid:
            raise ThalwegError(
                f"column `{field.name}` has nanoseconds, and literals have none: {_ADVICE}"
            ) from None
    return list(column.to_pylist())


def _sql_type(field: pyarrow.Field) -> str:
    import pyarrow

    kind = field.type.value_type if pyarrow.types.is_dictionary(field.type) else field.type
    if pyarrow.types.is_decimal(kind):
        return f"DECIMAL({kind.precision}, {kind.scale})"
    if pyarrow.types.is_timestamp(kind):
        digits = {"s": 3, "ms": 3, "us": 6, "ns": 9}[kind.unit]
        return f"TIMESTAMP{'_LTZ' if kind.tz else ''}({digits})"
    if str(kind) not in _TYPES:
        raise ThalwegError(f"column `{field.name}` is of type {kind}, which needs a file: {_ADVICE}")
    return _TYPES[str(kind)]
