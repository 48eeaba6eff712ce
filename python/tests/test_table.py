"""The Table API gives the job graphs and the results of the equivalent SQL."""

import math
import re
from collections.abc import Callable, Iterator
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from functools import reduce

import pytest
from rig import TABLES

import thalweg
from thalweg import (
    Connection,
    Cumulate,
    Over,
    Session,
    Slide,
    Table,
    Tumble,
    call,
    call_sql,
    col,
    count_all,
    if_then_else,
    lit,
    null_of,
    row_interval,
    time_unit,
)

# A table, and the same query in SQL. Its aliases of tables are `o`, `c` and `t`.
Cases = Iterator[tuple[Table, str]]

id_, amount, ts = col("id"), col("amount"), col("ts")


def rows(db: Connection, orders: Table, _: Table) -> Cases:
    pairs = orders.select("id", "amount")
    yield db.from_path("default_database.`orders`"), "SELECT * FROM orders"
    yield (
        orders.filter((id_ < 3) | (id_ > 9)).where(amount > 2),
        "SELECT * FROM orders WHERE (id < 3 OR id > 9) AND amount > 2",
    )
    yield (
        orders.select((amount * 2).alias("id")).filter(id_ > 10),
        "SELECT * FROM (SELECT amount * 2 AS id FROM orders) AS t WHERE id > 10",
    )
    yield orders.select("customer").distinct(), "SELECT DISTINCT customer FROM orders"
    yield (
        pairs.order_by(amount.desc(), id_.asc()).offset(2).fetch(3),
        "SELECT id, amount FROM orders ORDER BY amount DESC, id LIMIT 3 OFFSET 2",
    )
    yield (
        db.sql_query("SELECT id FROM orders ORDER BY id DESC -- newest first").limit(2),
        "SELECT id FROM orders ORDER BY id DESC LIMIT 2",
    )
    yield (
        db.sql_query(f"{pairs.filter(id_ < 5)};\n").select("amount"),
        "SELECT amount FROM (SELECT id, amount FROM orders) AS t WHERE id < 5",
    )
    yield pairs.alias("a", "b"), "SELECT * FROM (SELECT id, amount FROM orders) AS t (a, b)"
    yield (
        db.from_elements([(1, "a"), (2, "b")], ["n", "s"]),
        "WITH t AS (VALUES (CAST(1L AS BIGINT), 'a'), (2, 'b')) SELECT * FROM t AS c (n, s)",
    )


def columns(_: Connection, orders: Table, __: Table) -> Cases:
    some = orders.drop_columns("tags").drop_columns("ts")
    added = orders.select("id").add_columns((id_ + 1).alias("x"))
    yield some, "SELECT id, customer, amount FROM orders"
    yield added.add_columns((id_ + 2).alias("y")), "SELECT id, id + 1 AS x, id + 2 AS y FROM orders"
    yield (
        added.add_columns((col("x") * 2).alias("y")),
        "SELECT id, x, x * 2 AS y FROM (SELECT id, id + 1 AS x FROM orders) AS t",
    )
    yield (
        orders.rename_columns(id_.alias("amount"), amount.alias("id")),
        "SELECT id AS amount, customer, amount AS id, tags, ts FROM orders",
    )
    yield (
        some.rename_columns(id_.alias("x")).rename_columns(col("x").alias("y")),
        "SELECT x AS y, customer, amount FROM (SELECT id AS x, customer, amount FROM orders) AS t",
    )
    yield (
        some.add_or_replace_columns((id_ + 1).alias("id"), lit("x").alias("new")),
        "SELECT id + 1 AS id, customer, amount, 'x' AS new FROM orders",
    )
    yield (
        orders.group_by((id_ % 3).alias("rest")).select("rest", count_all().alias("n")),
        "SELECT rest, COUNT(*) AS n FROM (SELECT id % 3 AS rest FROM orders) AS t GROUP BY rest",
    )


def expressions(_: Connection, orders: Table, __: Table) -> Cases:
    for expression, sql in [
        ((id_ + 1) * (amount - (2 - id_)) / 3 % 5, "(id + 1) * (amount - (2 - id)) / 3 % 5"),
        (-lit(-1) - -id_, "-(-1) - (-id)"),
        (~((id_ <= 3) | (amount == 4)) & (id_ != 7), "NOT (id <= 3 OR amount = 4) AND id <> 7"),
        (((id_ >= 3) == amount.is_null()).is_not_true(), "((id >= 3) = (amount IS NULL)) IS NOT TRUE"),
        (id_.between(2, amount + 1), "id BETWEEN 2 AND amount + 1"),
        (id_.in_(1, 2) | id_.in_(), "id IN (1, 2) OR FALSE"),
        (col("tags").at(2).upper_case().like("T1%"), "UPPER(tags[2]) LIKE 'T1%'"),
        (if_then_else(id_ < 2, "few", None), "CASE WHEN id < 2 THEN 'few' ELSE NULL END"),
        (id_.cast("STRING").try_cast("DECIMAL(3, 1)"), "TRY_CAST(CAST(id AS STRING) AS DECIMAL(3, 1))"),
        (id_ * 1.5 + null_of("INT").if_null(0), "id * 1.5E0 + IFNULL(CAST(NULL AS INT), 0)"),
        (lit({"k": id_}).at("k"), "MAP['k', id]['k']"),
        (lit((id_,)).cast("ROW<a BIGINT>").get("a"), "CAST(ROW(id) AS ROW<a BIGINT>).a"),
        ((ts + id_.hours()).extract("HOUR"), "EXTRACT(HOUR FROM ts + INTERVAL '1' HOUR * id)"),
        (ts.floor_to("SECOND") - timedelta(seconds=1.5), "FLOOR(ts TO SECOND) - INTERVAL '1.5' SECOND"),
        (call("TIMESTAMPADD", time_unit("DAY"), 1, ts), "TIMESTAMPADD(DAY, 1, ts)"),
        (call_sql("id + 1 -- next") * 2, "(id + 1) * 2"),
    ]:
        yield orders.select(expression.alias("x")), f"SELECT {sql} AS x FROM orders"


def aggregates(_: Connection, orders: Table, __: Table) -> Cases:
    yield (
        orders.group_by("customer").select("customer", amount.sum().alias("total")).filter(col("total") > 20),
        "SELECT customer, SUM(amount) AS total FROM orders GROUP BY customer HAVING SUM(amount) > 20",
    )
    yield (
        orders.select(col("customer").count().distinct(), count_all().filter(id_ < 5)),
        "SELECT COUNT(DISTINCT customer), COUNT(*) FILTER (WHERE id < 5) FROM orders",
    )
    yield (
        orders.group_by(lit(2), "customer").select("customer", id_.max()),
        "SELECT customer, MAX(id) FROM orders GROUP BY customer",
    )
    by_time = Over.partition_by("customer").order_by("ts")
    for window, frame in [
        (by_time, ""),
        (by_time.preceding(row_interval(2)), "ROWS BETWEEN 2 PRECEDING AND CURRENT ROW"),
        (
            by_time.preceding(timedelta(seconds=9)),
            "RANGE BETWEEN INTERVAL '9' SECOND PRECEDING AND CURRENT ROW",
        ),
        (by_time.following(row_interval(1)), "ROWS BETWEEN UNBOUNDED PRECEDING AND 1 FOLLOWING"),
    ]:
        yield (
            orders.select("id", amount.sum().over(window).alias("s")),
            f"SELECT id, SUM(amount) OVER (PARTITION BY customer ORDER BY ts {frame}) AS s FROM orders",
        )


def windows(_: Connection, orders: Table, customers: Table) -> Cases:
    five, ten, w = lit(5).seconds(), timedelta(seconds=10), col("w")
    short, long = "INTERVAL '5' SECOND", "INTERVAL '10' SECOND"
    for window, function in [
        (Tumble.over(ten), f"TUMBLE(TABLE orders, DESCRIPTOR(ts), {long})"),
        (Slide.over(ten).every(five), f"HOP(TABLE orders, DESCRIPTOR(ts), {short}, {long})"),
        (Cumulate.over(ten).every(five), f"CUMULATE(TABLE orders, DESCRIPTOR(ts), {short}, {long})"),
        (Session.with_gap(five), f"SESSION(TABLE orders PARTITION BY customer, DESCRIPTOR(ts), {short})"),
    ]:
        grouped = orders.window(window.on(ts).alias("w")).group_by(w, "customer")
        yield (
            grouped.select("customer", w.start(), w.end().alias("e"), amount.sum()),
            f"""SELECT customer, window_start, window_end AS e, SUM(amount) FROM TABLE({function})
                GROUP BY window_start, window_end, customer""",
        )
    first = orders.window(Tumble.over(five).on(ts)).group_by()
    counts = first.select(w.rowtime().alias("rt"), count_all().alias("n"))
    tumble = f"TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), {short}))"
    yield (
        counts.window(Tumble.over(ten).on("rt")).group_by().select(w.end(), col("n").max()),
        f"""WITH t AS (SELECT window_time AS rt, COUNT(*) AS n FROM {tumble}
                       GROUP BY window_start, window_end, window_time)
            SELECT window_end, MAX(n) FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(rt), {long}))
            GROUP BY window_start, window_end""",
    )
    left = orders.named("o").window(Tumble.over(five).on(ts)).rows()
    right = customers.window(Tumble.over(five).on("since")).rows().named("c")
    start, end = (col("o").get(bound) == col("c").get(bound) for bound in ("window_start", "window_end"))
    yield (
        left.join(right, start & end).select("id", "name"),
        f"""SELECT id, name FROM {tumble} AS o
            JOIN TABLE(TUMBLE(TABLE customers, DESCRIPTOR(since), {short})) AS c
            ON o.window_start = c.window_start AND o.window_end = c.window_end""",
    )


def joins(_: Connection, orders: Table, customers: Table) -> Cases:
    on, tags = col("customer") == col("cid"), call("unnest", col("tags"))
    recent = ts.between(col("since"), col("since") + timedelta(seconds=10))
    as_of = "JOIN customers FOR SYSTEM_TIME AS OF ts ON customer = cid"
    for joined, sql in [
        (orders.join(customers, on), "JOIN customers ON customer = cid"),
        (orders.left_outer_join(customers, on), "LEFT JOIN customers ON customer = cid"),
        (orders.right_outer_join(customers, on), "RIGHT JOIN customers ON customer = cid"),
        (orders.full_outer_join(customers, on), "FULL JOIN customers ON customer = cid"),
        (orders.cross_join(customers).filter(on), "CROSS JOIN customers WHERE customer = cid"),
        (
            orders.join(customers, on & recent),
            "JOIN customers ON customer = cid AND ts BETWEEN since AND since + INTERVAL '10' SECOND",
        ),
        (orders.join_as_of("customers", ts, on), as_of),
        (orders.left_outer_join_as_of("customers", "ts", on), f"LEFT {as_of}"),
        (orders.join_lateral(tags, "name"), "CROSS JOIN UNNEST(tags) AS t (name)"),
        (orders.left_outer_join_lateral(tags.alias("name")), "LEFT JOIN UNNEST(tags) AS t (name) ON TRUE"),
    ]:
        yield joined.select("id", "name"), f"SELECT id, name FROM orders {sql}"
    o, c = col("o"), col("c")
    yield (
        orders.named("o")
        .filter(id_ < 5)
        .join(orders.named("c"), o.get("amount") == c.get("id"))
        .select(o.get("id"), c.get("amount")),
        """SELECT o.id, c.amount FROM (SELECT * FROM orders WHERE id < 5) AS o
           JOIN orders AS c ON o.amount = c.id""",
    )
    yield (
        orders.filter(id_.in_table(customers.select("cid"))).select("amount"),
        "SELECT amount FROM orders WHERE id IN (SELECT cid FROM customers)",
    )


def sets(_: Connection, orders: Table, customers: Table) -> Cases:
    left, right = orders.select("amount"), customers.select("cid")
    sql = "SELECT amount FROM orders {} SELECT cid FROM customers".format
    yield left.union(right), sql("UNION")
    yield left.union_all(right), sql("UNION ALL")
    yield left.intersect(right), sql("INTERSECT")
    yield left.intersect_all(right), sql("INTERSECT ALL")
    yield left.minus(right), sql("EXCEPT")
    yield left.minus_all(right), sql("EXCEPT ALL")
    yield (
        left.union_all(right).intersect(right),
        f"SELECT * FROM ({sql('UNION ALL')}) AS t INTERSECT SELECT cid FROM customers",
    )
    yield (
        left.minus(left.minus(right)),
        f"SELECT amount FROM orders EXCEPT SELECT * FROM ({sql('EXCEPT')}) AS t",
    )


def job_graph(explained: str) -> str:
    """Returns the job graph, without the names that qualify columns."""
    graph = " ".join(explained.split("== Job Graph ==")[1].replace("│", " ").split())
    return re.sub(r"\b(\w+\$+\d+|orders|customers|renamed|o|c|t)\.", "", graph)


def sorted_rows(table: Table) -> list[str]:
    return sorted(map(repr, table.execute().collect()))


@pytest.mark.parametrize("mode", ["BATCH", "STREAMING"])
@pytest.mark.parametrize("cases", [rows, columns, expressions, aggregates, windows, joins, sets])
def test_like_sql(
    embedded: Connection, cases: Callable[[Connection, Table, Table], Cases], mode: str
) -> None:
    embedded.execute_sql(TABLES)
    embedded.set("execution.runtime-mode", mode)
    for table, sql in cases(embedded, embedded.from_path("orders"), embedded.from_path("customers")):
        written = embedded.sql_query(sql)
        assert str(written) == sql
        assert sorted_rows(table) == sorted_rows(written) != [], table
        # By default, only the Table API checks integers.
        embedded.set("table.exec.checked-integers", "true")
        assert job_graph(table.explain()) == job_graph(written.explain()), table
        embedded.execute_sql("RESET 'table.exec.checked-integers'")


def test_an_analysis_counts_rows(embedded: Connection) -> None:
    analysis = embedded.sql_query("SELECT * FROM (VALUES (1), (2), (3))").explain(analyze=True)
    assert re.search(r"Output: discarded +3 ", analysis), analysis


def test_an_insert_is_like_sql(embedded: Connection) -> None:
    embedded.execute_sql(TABLES)
    insert = embedded.from_path("orders").select("id", "amount").filter(id_ < 2).insert_into("totals")
    (written,) = embedded.execute_sql(
        "EXPLAIN INSERT INTO totals SELECT id, amount FROM orders WHERE id < 2"
    ).collect()
    assert job_graph(insert.explain()) == job_graph(written["result"])


def test_text_stays_text(connection: Connection) -> None:
    for text in [
        "a'b",
        "a`b",
        "a\\",
        "a.b",
        '"',
        "x; SELECT 1 --",
        "/*",
        "a\n'b",
        "@p",
        "step$1",
        "SELECT",
        "ü 😀",
    ]:
        one = connection.from_elements([[text]], [text]).named(text)
        same = one.filter(col(text) == text).select(col(text).get(text).alias("x"))
        name = "`" + text.replace("`", "``") + "`"
        connection.create_temporary_view(name, same.rename_columns(col("x").alias(text)))
        assert connection.from_path(name).distinct().limit(1).to_arrow().to_pylist() == [{text: text}]
    with pytest.raises(thalweg.SqlError, match="does not exist"):
        connection.from_path("x` UNION SELECT 1 --").to_arrow()


def test_literals_keep_their_values(embedded: Connection) -> None:
    embedded.set("table.local-time-zone", "Asia/Tokyo")
    moment, zone = datetime(1969, 7, 20, 20, 17, 40, 123456), timezone(timedelta(hours=-5))
    values = [
        *(None, True, -(2**63), 10**25, 0.1, -1e300, math.inf, -math.inf, Decimal("-1.50"), Decimal("1E+3")),
        *("", b"\x00\xff", [1, 2], date(1, 1, 1), time(1, 2, 3, 4), moment, moment.replace(microsecond=0)),
        *(moment.replace(tzinfo=zone), moment.replace(tzinfo=zone, microsecond=1000)),
    ]
    (row,) = embedded.sql_query("SELECT 1").select(*map(lit, [math.nan, *values])).execute().collect()
    nan, *found = row.values()
    assert math.isnan(nan)
    assert found == values


def test_long_chains_do_not_nest(embedded: Connection) -> None:
    one = embedded.sql_query("SELECT 0 AS id")
    # More than the 1,000 levels of brackets or of an expression that the parser accepts.
    selected = reduce(lambda table, _: table.select("id"), range(1100), one)
    filtered = reduce(lambda table, _: table.filter(id_ < 5), range(1100), one)
    assert selected.to_arrow().to_pylist() == filtered.to_arrow().to_pylist() == [{"id": 0}]
    wide = reduce(lambda table, n: table.add_columns((id_ + n).alias(f"c{n}")), range(300), one)
    assert wide.select("c299").to_arrow().to_pylist() == [{"c299": 299}]


def test_mistakes_are_named(embedded: Connection) -> None:
    one = embedded.sql_query("SELECT 1 AS amount")
    with pytest.raises(thalweg.SqlError, match="column `amont` does not exist: did you mean `amount`"):
        one.drop_columns("amont").to_arrow()
    with pytest.raises(TypeError, match="no truth value"):
        one.filter(amount > 1 and amount < 2)
    with pytest.raises(TypeError, match="must be an expression, not `str`"):
        one.filter("amount > 1")  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="not `list`"):
        one.select(["amount"])  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="type `set`"):
        lit({1})
    with thalweg.connect() as other, pytest.raises(ValueError, match="different connections"):
        one.union(other.sql_query("SELECT 1"))
