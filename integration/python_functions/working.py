"""The functions of `results.slt`."""

import asyncio
import datetime
import decimal
import itertools
from collections.abc import Iterator
from typing import Any, NamedTuple

from thalweg.functions import AggregateFunction, udaf, udf, udtf

COUNTER = itertools.count()


def add(a: int | None, b: int = 1) -> int | None:
    return None if a is None else a + b


def shown(*values: Any) -> str:
    return " ".join(map(repr, values))


def drawn(_: int) -> int:
    """Counts as deterministic, but never gives a value twice."""
    return next(COUNTER)


@udf(deterministic=False)
def ticket() -> int:
    return next(COUNTER)


@udf(result_type="DECIMAL(5, 2)")
def third(x: decimal.Decimal) -> decimal.Decimal:
    return x / 3


@udf(result_type="ROW<next_day TIMESTAMP(3), parts ARRAY<STRING>, lengths MAP<STRING, INT>>")
def nested(at: datetime.datetime, text: str) -> dict[str, Any]:
    parts = text.split()
    return {"next_day": at + datetime.timedelta(1), "parts": parts, "lengths": {it: len(it) for it in parts}}


@udf(func_type="arrow", result_type="STRING")
def shout(text: Any) -> Any:
    import pyarrow.compute

    return pyarrow.compute.utf8_upper(text)


@udf(func_type="pandas", input_types=["BIGINT", "DOUBLE"], result_type="DOUBLE")
def scaled(number: Any, factor: Any) -> Any:
    return number * factor


@udf(concurrency=3)
async def later_first(n: int) -> int:
    await asyncio.sleep(0.01 / n)
    return 10 * n


RUNNING: set[int] = set()


@udf(concurrency=3)
async def running(n: int) -> int:
    """Returns how many calls are running."""
    RUNNING.add(n)
    await asyncio.sleep(0)
    count = len(RUNNING)
    await asyncio.sleep(0)
    RUNNING.remove(n)
    return count


class Word(NamedTuple):
    word: str
    place: int


def words(text: str | None) -> Iterator[Word]:
    for place, word in enumerate((text or "").split()):
        yield Word(word, place)


@udtf(result_type="INT")
def up_to(n: int) -> range:
    return range(1, n + 1)


class Total(AggregateFunction):
    """Has neither `merge` nor `retract`. A NULL counts as 100."""

    def create_accumulator(self) -> list[int]:
        return [0]

    def accumulate(self, total: list[int], value: int | None) -> None:
        total[0] += 100 if value is None else value

    def get_value(self, total: list[int]) -> int:
        return total[0]


@udaf
class FullTotal(Total):
    def retract(self, total: list[int], value: int | None) -> None:
        total[0] -= 100 if value is None else value

    def merge(self, total: list[int], others: list[list[int]]) -> None:
        total[0] += sum(other[0] for other in others)


class EvenTotal(Total):
    """Is NULL for an odd sum, and 0 for no rows."""

    def accumulate(self, total: list[int], value: Any) -> None:
        total[0] += value

    def get_value(self, total: list[int]) -> int | None:  # type: ignore[override]
        return None if total[0] % 2 else total[0]


def parsed_digits(text: str) -> int:
    return int(text)


ZEROS_SEEN: list[int] = []


def unless_zero_seen(number: int) -> int:
    """Shows a call in later results, because a join ignores an exception in its index."""
    if number == 0:
        ZEROS_SEEN.append(number)
    return -1 if ZEROS_SEEN else number
