"""Runs Flink SQL and the Table API as batch and streaming jobs. Start with `connect`."""

from thalweg.connection import Connection, connect
from thalweg.errors import JobError, SqlError, ThalwegError
from thalweg.expressions import (
    Expression,
    array,
    call,
    call_sql,
    col,
    count_all,
    if_then_else,
    lit,
    map_,
    null_of,
    row,
    time_unit,
)
from thalweg.functions import AggregateFunction, UserFunction, udaf, udf, udtf
from thalweg.jobs import Job, Result
from thalweg.schedules import Run, Schedule
from thalweg.table import GroupedTable, Insert, Table, WindowedTable
from thalweg.windows import (
    CURRENT_RANGE,
    CURRENT_ROW,
    UNBOUNDED_RANGE,
    UNBOUNDED_ROW,
    Cumulate,
    Over,
    Session,
    Slide,
    Tumble,
    row_interval,
)

__all__ = [
    "CURRENT_RANGE",
    "CURRENT_ROW",
    "UNBOUNDED_RANGE",
    "UNBOUNDED_ROW",
    "AggregateFunction",
    "Connection",
    "Cumulate",
    "Expression",
    "GroupedTable",
    "Insert",
    "Job",
    "JobError",
    "Over",
    "Result",
    "Run",
    "Schedule",
    "Session",
    "Slide",
    "SqlError",
    "Table",
    "ThalwegError",
    "Tumble",
    "UserFunction",
    "WindowedTable",
    "array",
    "call",
    "call_sql",
    "col",
    "connect",
    "count_all",
    "if_then_else",
    "lit",
    "map_",
    "null_of",
    "row",
    "row_interval",
    "time_unit",
    "udaf",
    "udf",
    "udtf",
]
