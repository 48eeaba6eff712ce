"""Writes Python values as SQL literals."""

import math
import numbers
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

from thalweg._sql import string

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
_MICROSECOND = timedelta(microseconds=1)


def literal(value: object) -> str:
    """Returns the SQL of a value that is not a collection."""
    match value:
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
            return f"INTERVAL '{Decimal(value // _MICROSECOND).scaleb(-6).normalize():f}' SECOND"
    raise TypeError(f"a value of type `{type(value).__name__}` is neither an expression nor a SQL literal")


def _double(value: float) -> str:
    if math.isfinite(value):
        # Without an exponent, the literal would be a DECIMAL.
        return repr(value) if "e" in repr(value) else f"{value!r}e0"
    return f"CAST('{Decimal(value)}' AS DOUBLE)"


def _digits(value: datetime | time) -> str:
    return "microseconds" if value.microsecond % 1000 else "milliseconds"


def _instant(value: datetime) -> str:
    """A literal of TIMESTAMP_LTZ would depend on the session's time zone."""
    milliseconds, rest = divmod((value - _EPOCH) // _MICROSECOND, 1000)
    instant = f"TO_TIMESTAMP_LTZ({milliseconds}, 3)"
    return f"(CAST({instant} AS TIMESTAMP_LTZ(6)) + {literal(rest * _MICROSECOND)})" if rest else instant
