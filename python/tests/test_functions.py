"""What Python functions get and return."""

import dataclasses
import functools
from collections import namedtuple
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypedDict

import pandas
import pyarrow
import pytest
from rig import eventually

from thalweg import Connection, JobError, call, col, udaf, udf, udtf

PAIR = "ROW<a BIGINT, b BIGINT>"


def results(connection: Connection, function: Any, *numbers: int | None) -> Any:
    return connection.from_arrow({"n": numbers}).select(call(function, col("n"))).to_arrow()[0].to_pylist()


def test_the_fields_of_an_argument_go_by_name(embedded: Connection) -> None:
    class Place(TypedDict):
        lon: int
        lat: float

    @udf
    def shown(places: list[Place]) -> str:
        return str(places[0])

    for place in ({"lat": 50.5, "lon": 7}, {"x": 7, "y": 50.5}):
        found = embedded.from_arrow({"p": [[place]]}).select(shown(col("p"))).to_arrow()
        assert found[0].to_pylist() == ["{'lon': 7, 'lat': 50.5}"]


def test_the_fields_of_a_result_go_by_name(embedded: Connection) -> None:
    Swapped = namedtuple("Swapped", ["b", "a"])
    series = udf(func_type="pandas", result_type=PAIR)
    arrays = udf(func_type="arrow", result_type=PAIR)
    for function in [
        udf(lambda n: Swapped(b=2, a=n), result_type=PAIR),
        series(lambda n: pandas.DataFrame({"b": n + 1, "a": n})),
        series(lambda n: pandas.concat([n, n + 1], axis=1)),
        arrays(lambda n: pyarrow.array([{"b": 2, "a": 1}])),
        arrays(lambda n: pyarrow.array([{"x": 1, "y": 2}])),
    ]:
        assert results(embedded, function, 1) == [{"a": 1, "b": 2}]


def test_an_object_may_be_filled_again(embedded: Connection) -> None:
    row: dict[str, list[int]] = {"a": [0]}

    def fill(n: int) -> dict[str, list[int]]:
        row["a"][0] = n
        return row

    kind = "ROW<a ARRAY<BIGINT>>"
    assert results(embedded, udf(fill, result_type=kind), 1, 2) == [{"a": [1]}, {"a": [2]}]
    rows = udtf(lambda n: map(fill, range(n)), result_type=kind)
    assert embedded.sql_query("SELECT 1").join_lateral(call(rows, 2)).to_arrow()["a"].to_pylist() == [
        [0],
        [1],
    ]


def test_a_series_keeps_its_rows_and_digits(embedded: Connection) -> None:
    def found(function: Callable[[Any], Any], *numbers: int | None) -> Any:
        return results(embedded, udf(function, func_type="pandas", result_type="BIGINT"), *numbers)

    assert found(lambda n: n.sort_values() * 10, 2, 0, 1) == [20, 0, 10]
    assert found(lambda n: n.groupby(n % 2).apply(lambda part: part * 10), 1, 2, 3) == [10, 20, 30]
    assert found(lambda n: pandas.Series([0, 10, 20])[n], 2, 0, 1) == [20, 0, 10]
    assert found(lambda n: n / 2, 4, None) == [2, None]
    with pytest.raises(JobError, match=r"1\.5 is not an integer"):
        found(lambda n: n / 2, 3, None)


def test_an_accumulator_may_be_a_local_class_that_merge_returns(embedded: Connection) -> None:
    @dataclasses.dataclass
    class Seen:
        total: int = 0

    @udaf
    class Total:
        def create_accumulator(self) -> Seen:
            return Seen()

        def accumulate(self, seen: Seen, n: int) -> None:
            seen.total += n

        def merge(self, seen: Seen, others: list[Seen]) -> Seen:
            return Seen(seen.total + sum(other.total for other in others))

        def get_value(self, seen: Seen) -> int:
            return seen.total

    embedded.set("parallelism.default", 2)
    both = embedded.from_arrow({"n": [1, 2]}).union_all(embedded.from_arrow({"n": [4]}))
    total: Any = Total
    assert both.select(total(col("n"))).to_arrow()[0].to_pylist() == [7]


def test_a_helper_may_have_a_cache(embedded: Connection) -> None:
    @functools.lru_cache(maxsize=8)
    def fibonacci(n: int) -> int:
        return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)

    assert results(embedded, udf(fibonacci), 80) == [23416728348467685]


def test_a_class_is_opened(embedded: Connection) -> None:
    class Repeat:
        def open(self) -> None:
            self.times = 2

        def __call__(self, n: int) -> Iterator[int]:
            yield from [n] * self.times

    class Add:
        def open(self, context: Any) -> None:
            self.step = int(context.get_job_parameter("step", "0"))

        def eval(self, n: int) -> int:
            return n + self.step

    assert embedded.sql_query("SELECT 1").join_lateral(call(udtf(Repeat), 1)).count() == 2
    embedded.set("pipeline.global-job-parameters", "step:5")
    assert results(embedded, udf(Add), 1) == [6]


def test_a_class_is_closed(connection: Connection, tmp_path: Path) -> None:
    class Last:
        def eval(self, n: int) -> int:
            self.last = n
            return n

        def close(self) -> None:
            (tmp_path / str(self.last)).touch()

    assert results(connection, udf(Last), 7) == [7]
    eventually((tmp_path / "7").exists)
