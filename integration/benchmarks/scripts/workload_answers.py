"""Compares two engines' answers to a statement of a workload, row by row and in order."""

import math
import re
from datetime import datetime
from itertools import zip_longest

from tpcds_answers import Row
from workload import Statement

# Counts and amounts of money, which must be equal to the last digit.
EXACT = re.compile(r"-?\d+(\.\d\d)?")
# Each engine adds doubles in another order.
DOUBLE_TOLERANCE = 1e-9


def difference(statement: Statement, found: list[Row], expected: list[Row]) -> str | None:
    """Describes the first difference between the answers, if there is one."""
    for number, (row, wanted) in enumerate(zip_longest(found, expected, fillvalue=()), 1):
        columns = range(len(row)) if statement.compared is None else statement.compared
        if len(row) != len(wanted) or not all(_is_same(row[column], wanted[column]) for column in columns):
            return f"row {number} is {row or 'missing'} against {wanted or 'none'}"
    return None


def _is_same(found: str, expected: str) -> bool:
    if found == expected or (EXACT.fullmatch(found) and EXACT.fullmatch(expected)):
        return found == expected
    try:
        if ":" in found:
            return datetime.fromisoformat(found) == datetime.fromisoformat(expected)
        return math.isclose(float(found), float(expected), rel_tol=DOUBLE_TOLERANCE)
    except ValueError:
        return False
