"""Values keep their digits and places on their way into a table and out of it."""

from datetime import date, timedelta
from pathlib import Path

import pandas
import pyarrow
import pytest

from thalweg import Connection, SqlError, ThalwegError, Tumble, col, count_all, lit, udf


def test_integers_do_not_wrap(embedded: Connection) -> None:
    big = 1_700_000_000
    table = embedded.from_elements(
        [(None, [1], {"k": 1}), (1, [1], {"k": 1}), (big, [big], {"k": big})], ["n", "l", "m"]
    )
    numbers = [col("n"), col("l").at(1), col("m").at("k"), lit(big)]
    (row,) = table.select(*((each * 1000).max() for each in numbers)).execute().collect()
    assert list(row.values()) == [big * 1000] * 4


def test_integers_fit_int_columns_and_parameters(connection: Connection, tmp_path: Path) -> None:
    connection.execute_sql(f"""CREATE TABLE t (n INT, l ARRAY<INT>)
        WITH ('connector' = 'filesystem', 'path' = '{tmp_path}', 'format' = 'json')""")
    table = connection.from_elements([(7, [8])], ["n", "l"])
    table.insert_into("t").execute()
    assert connection.from_path("t").to_arrow().to_pylist() == [{"n": 7, "l": [8]}]
    same = udf(lambda n: n, input_types=["INT"], result_type="INT")
    assert table.select(same(col("n"))).to_arrow()[0].to_pylist() == [7]
    with pytest.raises(ThalwegError, match="cannot hold 7000000000"):
        table.select(col("n") * 10**9, "l").insert_into("t").execute()


def test_nested_integers_keep_their_digits_in_pandas(embedded: Connection) -> None:
    big = 2**53 + 1
    frame = embedded.sql_query(f"""SELECT ARRAY[n, NULL] AS l, ROW(n) AS r, MAP['k', n] AS m, ARRAY[ROW(n)] AS d
        FROM (VALUES {big}, NULL) AS t (n)""").to_pandas()
    found = [frame.l[0][0], frame.r[0]["EXPR$0"], frame.m[0][0][1], frame.d[0][0]["EXPR$0"]]
    assert list(map(int, found)) == [big] * 4


def test_a_cluster_takes_frames_of_many_types(cluster: Connection) -> None:
    number = pyarrow.int64()
    for values, kind in [
        ([[1, None], [], None], pyarrow.list_(number)),
        ([[[]], [["${a}"]], []], pyarrow.large_list(pyarrow.list_(pyarrow.string()))),
        ([[1, 2]], pyarrow.list_(number, 2)),
        ([[1]], pyarrow.list_view(number)),
        ([{"a b": None, "c": [0.1]}, {"a b": 1, "c": None}, None], None),
        ([[("k", None)], [], [("k", 1)]], pyarrow.map_(pyarrow.string(), number)),
        ([b"ab"], pyarrow.binary(2)),
        ([date(2026, 1, 2)], pyarrow.date64()),
        ([1.5], pyarrow.float16()),
        ([1001, None], pyarrow.time64("ns")),
        ([-1, 1000, None], pyarrow.timestamp("ns")),
        ([-1, 1000], pyarrow.timestamp("ns", "Asia/Tokyo")),
    ]:
        given = pyarrow.array(values, kind)
        found = cluster.from_arrow({"x": given}).to_arrow()[0].combine_chunks()
        assert found.to_pylist() == values or found.cast(given.type) == given, given.type
    lengths = [timedelta(400, 1, 2), timedelta(seconds=-1), None]
    assert cluster.from_arrow({"x": lengths}).to_polars()["x"].to_list() == lengths


def test_windows_take_the_timestamps_of_pandas(embedded: Connection) -> None:
    times = pandas.to_datetime([-1000, 0, 999_999_000, 1_000_000_000])
    for column in (times, times.as_unit("us").tz_localize("UTC")):
        table = embedded.from_pandas(pandas.DataFrame({"ts": column}))
        windows = table.window(Tumble.over(timedelta(seconds=1)).on("ts")).group_by()
        counts = windows.select(count_all(), "window_start").order_by("window_start")
        assert counts.to_arrow()[0].to_pylist() == [1, 2, 1]


def test_a_temporary_view_is_replaced(connection: Connection) -> None:
    connection.execute_sql("CREATE VIEW v AS SELECT 0 AS n")
    for number in (1, 2):
        connection.create_temporary_view("v", connection.from_arrow({"n": [number]}))
    with pytest.raises(SqlError):
        connection.create_temporary_view("v", connection.from_path("missing"))
    with pytest.raises(ValueError, match="another name"):
        connection.create_temporary_view("v", connection.from_path("v"))
    assert connection.from_path("v").to_arrow().to_pydict() == {"n": [2]}
    assert connection.execute_sql("DROP TEMPORARY VIEW v; SELECT * FROM v").to_arrow().to_pydict() == {
        "n": [0]
    }


def test_a_legacy_plan_keeps_the_integers_of_its_state(embedded: Connection) -> None:
    embedded.set("execution.runtime-mode", "STREAMING")
    embedded.set("table.exec.legacy-plan", "true")
    assert embedded.from_elements([(1, -2)], ["a", "b"]).to_arrow().schema.types == [pyarrow.int32()] * 2
