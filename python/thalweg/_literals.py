"""Writes Python values as SQL literals."""

import math
import numbers
import sys
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

from thalweg._sql import string

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
_MICROSECOND = timedelta(microseconds=1)


def literal(value: object) -> str:
    """Returns the SQL of a value that is not a collection."""
    match value := _plain(value):
        case None:
            return "NULL"
        case bool():
            return "TRUE" if value else "FALSE"
        case str():
            return string(value)
        case bytes() | bytearray():
            return f"X'{value.hex()}'"
        case Decimal() if value.is_finite():
            return f"{value:f}"
        case numbers.Integral():
            return str(int(value))
        case numbers.Real() | Decimal():
            return _double(float(value))
        case datetime() if value.tzinfo:
            return _instant(value)
        case datetime():
            return f"TIMESTAMP '{value.isoformat(' ', _digits(value))}'"
        case date():
            return f"DATE '{value.isoformat()}'"
        case time() if not value.tzinfo:
            return f"TIME '{value.isoformat(_digits(value))}'"
        case timedelta():
            return _interval(value // _MICROSECOND * 1000 + getattr(value, "nanoseconds", 0))
    raise TypeError(f"a value of type `{type(value).__name__}` is neither an expression nor a SQL literal")


def _plain(value: object) -> object:
    """Converts NumPy's scalars, and the missing values of pandas."""
    numpy, pandas = sys.modules.get("numpy"), sys.modules.get("pandas")
    if pandas and (value is pandas.NaT or value is pandas.NA):
        return None
    if numpy and isinstance(value, numpy.datetime64 | numpy.timedelta64):
        # `item` would give an integer for nanoseconds.
        if pandas and numpy.datetime_data(value.dtype)[0] == "ns":
            return _plain((pandas.Timestamp if value.dtype.kind == "M" else pandas.Timedelta)(value))
        if isinstance(value.item(), int):
            raise TypeError(f"a value of type `{value.dtype}` has no SQL literal: convert it to microseconds")
    return value.item() if numpy and isinstance(value, numpy.generic) else value


def _interval(nanoseconds: int) -> str:
    return f"INTERVAL '{Decimal(nanoseconds).scaleb(-9).normalize():f}' SECOND"


def _double(value: float) -> str:
    if math.isfinite(value):
        # Without an exponent, the literal would be a DECIMAL.
        return repr(value) if "e" in repr(value) else f"{value!r}e0"
    return f"CAST('{Decimal(value)}' AS DOUBLE)"


def _digits(value: datetime | time) -> str:
    if getattr(value, "nanosecond", 0):
        return "nanoseconds"
    return "microseconds" if value.microsecond % 1000 else "milliseconds"


def _instant(value: datetime) -> str:
    """A literal of TIMESTAMP_LTZ would depend on the session's time zone."""
    milliseconds, rest = divmod((value - _EPOCH) // _MICROSECOND, 1000)
    instant = f"TO_TIMESTAMP_LTZ({milliseconds}, 3)"
    nanoseconds = rest * 1000 + getattr(value, "nanosecond", 0)
    if not nanoseconds:
        return instant
    return f"(CAST({instant} AS TIMESTAMP_LTZ({9 if nanoseconds % 1000 else 6})) + {_interval(nanoseconds)})"
