"""An order holds through later operations, and the first rows of a table can be looked at."""

import pyarrow
import pytest
from rig import TICKS

from thalweg import Connection, Table, ThalwegError, call, col

n = col("n")


def names(table: Table) -> str:
    return "".join(table.to_arrow()[0].to_pylist())


@pytest.mark.parametrize("mode", ["BATCH", "STREAMING"])
def test_an_order_holds(embedded: Connection, mode: str) -> None:
    embedded.set("execution.runtime-mode", mode)
    scores = embedded.from_elements([("a", 1), ("b", 4), ("c", 2), ("d", 3)], ["s", "n"])
    best = scores.order_by(n.desc())
    for table, expected in [
        (best.select("s").limit(1), "b"),
        (best.select(col("s").upper_case(), (-n).alias("n")).limit(9), "BDCA"),
        (best.filter(n < 4).drop_columns("n").offset(1).fetch(1), "c"),
        (best.add_columns((n + 1).alias("m")).alias("x", "y", "z").named("t").limit(2), "bd"),
        (best.rename_columns(n.alias("m")).add_or_replace_columns((-col("m")).alias("m")).limit(2), "bd"),
        (best.limit(3).select("s").filter(col("s") != "d"), "bc"),
        (best.limit(3).limit(2), "bd"),
        (best.select("s").order_by("s").select("s").limit(2), "ab"),
        (scores.select("s").order_by(n % 2, col("s").desc()).select("s").limit(3), "cbd"),
        (scores.group_by("s").select("s").order_by(n.sum().desc()).select("s").limit(2), "bd"),
        (best.select(call("MAX", col("s"))).limit(1), "d"),
        (best.select("s").limit(2).group_by().select(col("s").min()), "b"),
    ]:
        assert names(table) == expected, table
    assert best.add_columns(n + 1).limit(1).to_arrow().column_names == ["s", "n", "EXPR$2"]
    assert names(best.select("s")) == names(embedded.sql_query(str(best.select("s")))) == "bdca"


def test_a_table_can_be_looked_at(connection: Connection, capsys: pytest.CaptureFixture[str]) -> None:
    table = connection.from_elements([("z", 3), ("<b>\n", 1), (None, 2)], ["s", "n"]).order_by("n")
    assert (table.count(), table.limit(0).count()) == (3, 0)
    assert table.schema.types == [pyarrow.string(), pyarrow.int64()]
    table.select("s").show(2)
    assert capsys.readouterr().out == "| s     |\n| ----- |\n| <b>\\n |\n| NULL  |\nThere are more rows.\n"
    assert "<td>&lt;b&gt;\\n</td>" in table._repr_html_()


def test_looking_at_a_stream_ends(embedded: Connection, capsys: pytest.CaptureFixture[str]) -> None:
    embedded.execute_sql(TICKS)
    endless = embedded.from_path("endless")
    assert endless.select(n.max().alias("m")).schema.names == ["m"]
    endless.select(n.count()).show(2)
    assert "| op " in capsys.readouterr().out
    endless.filter(n == 7).show(timeout_s=0.2)
    assert "cancelled after 0.2 s" in capsys.readouterr().out
    assert next(endless.order_by("n").limit(2).select("n").execute().collect())["op"] == "+I"
    with pytest.raises(ThalwegError, match="keeps changing"):
        endless.count()


def test_an_unbounded_table_stays_unsorted(embedded: Connection) -> None:
    embedded.execute_sql(TICKS)
    with pytest.warns(UserWarning, match="`order_by` has no effect"):
        assert "n" in next(embedded.from_path("endless").order_by("n").select("n").execute().collect())


def test_the_order_of_sql_text_holds(embedded: Connection) -> None:
    best = embedded.sql_query("SELECT s FROM (VALUES ('a', 1), ('b', 4), ('c', 2)) t (s, n) ORDER BY n DESC")
    assert names(best.select(col("s").upper_case())) == "BCA"
    assert names(best.filter(col("s") != "b").limit(1)) == "c"
