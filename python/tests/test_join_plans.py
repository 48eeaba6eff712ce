"""A join on a value that can fail does not test all pairs of rows."""

import pytest

from thalweg import Connection, udf


@pytest.fixture(autouse=True)
def _numbers(embedded: Connection) -> None:
    embedded.create_temporary_view("t", embedded.from_arrow({"k": [0, 0, 0, 1], "n": [1, 2, 3, 4]}))


@pytest.mark.parametrize(
    ("condition", "rows"),
    [
        ("a.n = b.n + 1", 2),
        ("a.n BETWEEN b.n - 1 AND b.n + 1", 8),
        ("a.n = b.n + 1 JOIN t c ON c.n = b.k + 1", 2),
    ],
)
def test_a_join_indexes_checked_arithmetic(embedded: Connection, condition: str, rows: int) -> None:
    embedded.set("execution.runtime-mode", "BATCH")
    embedded.set("table.exec.checked-integers", True)
    table = embedded.sql_query(f"SELECT * FROM t a JOIN t b ON a.k = b.k AND {condition}")
    assert table.to_arrow().num_rows == rows
    graph = " ".join(table.explain().split("== Job Graph ==")[1].replace("│", " ").split())
    assert "indexed if keys repeat" in graph
    assert " Filter:" not in graph


@pytest.mark.parametrize("mode", ["BATCH", "STREAMING"])
def test_a_called_column_is_the_key_of_a_cross_product(embedded: Connection, mode: str) -> None:
    @udf
    def doubled(n: int) -> int:
        return 2 * n

    embedded.set("execution.runtime-mode", mode)
    embedded.create_temporary_function("doubled", doubled)
    table = embedded.sql_query("SELECT * FROM (SELECT doubled(a.n) AS d, b.n FROM t a, t b) WHERE d = n")
    assert sorted(table.to_arrow()["d"].to_pylist()) == [2, 4]
    graph = table.explain().split("== Job Graph ==")[1]
    assert "CrossJoin" not in graph
    assert "on=[]" not in graph
