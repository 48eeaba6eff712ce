"""The integers of the Table API fail on overflow, and those of SQL text wrap around."""

import pyarrow
import pytest
from rig import TIMEOUT_S

from thalweg import Connection, Table, ThalwegError, col, lit

OPTION = "table.exec.checked-integers"
z = col("z")


def numbers(connection: Connection) -> Table:
    return connection.from_elements([(2**62,), (2**62,)], ["n"]).add_columns(lit(2_000_000_000).alias("z"))


@pytest.mark.parametrize("mode", ["BATCH", "STREAMING"])
def test_overflow_fails(connection: Connection, mode: str) -> None:
    connection.set("execution.runtime-mode", mode)
    table = numbers(connection)
    lowest = -z - 147_483_648
    for value in (z + z, -lowest, lowest.abs(), z.sum(), col("n") * 2, col("n").sum(), col("n").cast("INT")):
        with pytest.raises(ThalwegError, match="integer overflow"):
            table.select(value).to_arrow()
    rows = table.select(z + 1, z.cast("BIGINT") + z).to_arrow()
    assert rows.schema.types == [pyarrow.int32(), pyarrow.int64()]
    assert rows[1].to_pylist() == [4_000_000_000] * 2


def test_every_way_to_run_a_table_is_checked(cluster: Connection) -> None:
    cluster.execute_sql("CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole')")
    table = numbers(cluster).select(z + z)
    insert = table.insert_into("nowhere")
    cluster.create_temporary_view("doubled", table)
    view = cluster.sql_query("SELECT * FROM doubled")
    for run in (table.show, insert.execute, lambda: insert.submit().wait(TIMEOUT_S), view.to_arrow):
        with pytest.raises(ThalwegError, match="4000000000 does not fit INT"):
            run()
    schedule = cluster.create_schedule("doubling", insert, cron="0 3 1 1 *")
    details = schedule.details()
    schedule.drop()
    assert OPTION in str(details)


def test_the_option_decides_if_it_is_set(connection: Connection) -> None:
    table = numbers(connection).select(z + z)
    text = connection.sql_query(str(table))
    with pytest.raises(ThalwegError, match=OPTION):
        table.to_arrow()
    assert text.to_arrow()[0].to_pylist() == [-294_967_296] * 2
    connection.set(OPTION, False)
    assert table.to_arrow() == text.to_arrow()
    connection.set(OPTION, True)
    with pytest.raises(ThalwegError, match=OPTION):
        text.to_arrow()
