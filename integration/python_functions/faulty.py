"""Functions that go wrong for the argument 3."""

import asyncio
import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from thalweg.functions import udf


def raises(n: int) -> int:
    return 6 // (n - 3)


def crashes(n: int) -> int:
    if n == 3:
        print("the last words")
        os.kill(os.getpid(), signal.SIGSEGV)
    return n


def loops(n: int, pid_file: str = os.devnull) -> int:
    if n == 3:
        Path(pid_file).write_text(f"{os.getpid()}\n")
    while n == 3:
        time.sleep(0.01)
    return n


def leaks(n: int) -> int:
    kept: list[bytes] = []
    while n == 3 and len(kept) < 1000:
        kept.append(b"x" * 2**20)
        time.sleep(0.001)
    return n


def prints(n: int) -> int:
    for _ in range(20_000):
        print("noise" * 20)
    return n


@udf(result_type="BIGINT")
def fraction(n: int) -> float:
    return 1.5 if n == 3 else n


@udf(result_type="TINYINT")
def overflows(n: int) -> int:
    return 300 if n == 3 else n


@udf(result_type="ARRAY<STRING>")
def no_list(n: int) -> Any:
    return "abc" if n == 3 else ["a"]


async def awaits(n: int) -> int:
    await asyncio.sleep(0.2 if n < 3 else 0)
    return raises(n)


@udf(func_type="arrow", result_type="BIGINT")
def divides(n: Any) -> Any:
    import pyarrow.compute

    return pyarrow.compute.divide(6, pyarrow.compute.subtract(n, 3))


@udf(func_type="arrow", result_type="BIGINT")
def too_few(n: Any) -> Any:
    return n[1:]


@udf(func_type="arrow", result_type="BIGINT")
def texts(n: Any) -> Any:
    return n.cast("string")


@udf(func_type="pandas", result_type="BIGINT")
def pandas_texts(n: Any) -> Any:
    return n.astype("string")


def too_wide(n: int) -> Iterator[tuple[int, int]]:
    yield (n, n, n) if n == 3 else (n, n)  # type: ignore[misc]


class Fails:
    def create_accumulator(self) -> list[int]:
        return []

    def accumulate(self, values: list[int], n: int) -> None:
        values.append(raises(n))

    def get_value(self, values: list[int]) -> int:
        return len(values)


def untyped(n):  # type: ignore[no-untyped-def]
    return n
