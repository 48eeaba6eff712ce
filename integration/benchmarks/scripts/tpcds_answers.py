"""Compares Thalweg's answer to a TPC-DS query with DuckDB's, row by row and in order.

Two differences are right. Rows that tie in the order may come in any, and a LIMIT may keep any of them.
Quotients and averages are rounded decimals in Thalweg, and doubles in DuckDB.
"""

import csv
import io
import math
import re
from collections import Counter
from collections.abc import Iterator

from query_runs import Bench
from tpcds_queries import Query

Row = tuple[str, ...]


def rows(output: str) -> list[Row]:
    """Parses CSV, in which Thalweg prints a row that is one NULL as an empty line."""
    return [tuple(row or [""]) for row in csv.reader(io.StringIO(output))]


def difference(bench: Bench, query: Query, own: list[Row], peer: list[Row]) -> str | None:
    """Describes the first difference between the answers, if there is one."""
    if len(own) != len(peer):
        return f"Thalweg has {len(own)} rows and DuckDB {len(peer)}"
    if all(map(_is_same_row, own, peer)):
        return None
    tied: list[Row] = []
    ties = _ties(bench, query, len(peer[0]))
    for number, row in enumerate(own, 1):
        tied = tied or next(ties)
        same = next((wanted for wanted in tied if _is_same_row(row, wanted)), None)
        if same is None:
            return f"row {number} is {row} in Thalweg and {tied[0]} in DuckDB"
        tied.remove(same)
    return None


def _ties(bench: Bench, query: Query, width: int) -> Iterator[list[Row]]:
    """Yields the rows of the query without its LIMIT in order, in groups of those that tie.

    The sort keys need not be among the columns. So DuckDB breaks the ties by all columns, once upwards and
    once downwards: a group ends where both results have had the same rows.
    """
    unlimited = re.sub(r"\s+LIMIT \d+$", "", query.duckdb)
    ordered = f"{unlimited}," if _is_ordered(unlimited) else f"{unlimited} ORDER BY"

    def broken(direction: str) -> list[Row]:
        columns = ", ".join(f"{column + 1} {direction}" for column in range(width))
        return rows(bench.duckdb(f"{ordered} {columns}").output)

    group: list[Row] = []
    surplus: Counter[Row] = Counter()
    for upwards, downwards in zip(broken("ASC"), broken("DESC"), strict=True):
        group.append(upwards)
        surplus[upwards] += 1
        surplus[downwards] -= 1
        if not any(surplus.values()):
            yield group
            group, surplus = [], Counter()
    raise SystemExit(f"{query.name}: DuckDB's rows differ from run to run, so its ties cannot be found")


def _is_ordered(query: str) -> bool:
    """Tells whether the last ORDER BY is of the whole query, and not of a window or subquery."""
    _, order_by, rest = query.rpartition("ORDER BY")
    return bool(order_by) and rest.count("(") == rest.count(")")


def _is_same_row(own: Row, peer: Row) -> bool:
    return len(own) == len(peer) and all(map(_is_same, own, peer))


def _is_same(own: str, peer: str) -> bool:
    """Allows for the notation of fractions, and for rounding only where Thalweg prints six places or more."""
    if own == peer:
        return True
    fraction = re.fullmatch(r"-?\d+\.(\d+)(E-?\d+)?", own)
    if not fraction or not re.fullmatch(r"-?\d+(\.\d+)?(e[-+]\d+)?", peer):
        return False
    rounding = 1e-6 if len(fraction[1]) >= 6 else 0
    return math.isclose(float(own), float(peer), rel_tol=1e-12, abs_tol=rounding)
