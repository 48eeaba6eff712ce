"""The tables and statements of `sites.py`."""

from workload import Statement, Workload


def _each(count: int, text: str, separator: str = ", ") -> str:
    """Repeats the text with `{n}` counting from 1, and `{previous}` from 0."""
    return separator.join(text.format(n=n + 1, previous=n) for n in range(count))


def _tables(rows: int) -> dict[str, str]:
    texts = _each(12, "s{n} := 'text ' || pick(i, {n}, 5000)")
    return {
        "orders": f"""SELECT i AS id, pick(i, 0, 20000) AS customer, 'region ' || pick(i, 1, 12) AS region,
            if(pick(i, 2, 200000) = 0, 'rare', 'status ' || pick(i, 2, 5)) AS status,
            (pick(i, 3, 1000000) / 100)::DECIMAL(12, 2) AS price, pick(i, 4, 10000) / 4 AS weight,
            DATE '2020-01-01' + (i // 2000)::INT AS sold, 'note ' || pick(i, 5, 100000000) AS note
            FROM range({rows}) t(i)""",
        "customers": "SELECT i AS id, i % 100 AS k, i * 3 AS v FROM range(20000) t(i)",
        "visits": f"""SELECT i AS id, pick(i, 0, 15000) AS customer,
            struct_pack(n := pick(i, 20, 1000), device := struct_pack(width := i % 99, {texts}), {texts}) r,
            [struct_pack(n := x, label := 'item ' || pick(i + x, 21, 5000)) FOR x IN range(i % 5)] AS items
            FROM range({rows // 2}) t(i)""",
        "wide_rows": f"SELECT {_each(600, 'i * {n} % 1000 AS c{n}')} FROM range(10000) t(i)",
    }


REPORT = "SELECT region, COUNT(*), SUM(weight) FROM {} WHERE customer > 500 GROUP BY region ORDER BY region"
SCANS = {
    "ids": "SELECT id, note, price FROM {} WHERE id IN (17, 1200345, 1900000) ORDER BY id",
    "report": REPORT,
    "rare": "SELECT id, note FROM {} WHERE status = 'rare' ORDER BY id",
    "decimals": "SELECT status, SUM(price), MAX(price) FROM {} GROUP BY status ORDER BY status",
}
STEP = "SELECT id, k, CASE WHEN k = {n} THEN v + 1 ELSE v END AS v FROM v{previous} WHERE id <> {n}"
SHAPES = {
    "nested-join": """SELECT k, SUM(e.r.n)
        FROM visits e JOIN customers c ON customer = c.id GROUP BY k ORDER BY k""",
    "nested-outer-join": """SELECT COUNT(*), SUM(e.r.device.width)
        FROM customers c LEFT JOIN visits e ON customer = c.id""",
    "nested-window": """SELECT SUM(e.r.n) FROM (
        SELECT r, ROW_NUMBER() OVER (PARTITION BY customer ORDER BY id) AS place FROM visits) e
        WHERE place = 2""",
    "nested-union": """SELECT MAX(u.r.s1) FROM (
        SELECT r FROM visits e WHERE e.r.n < 100 UNION ALL SELECT r FROM visits WHERE customer < 100) u""",
    "wide-sums": f"SELECT {_each(600, 'SUM(c{n})')} FROM wide_rows",
    "wide-groups": f"SELECT c1 % 3 AS g, {_each(600, 'MAX(c{n})')} FROM wide_rows GROUP BY c1 % 3 ORDER BY g",
    "long-views": "CREATE VIEW v0 AS SELECT * FROM customers;"
    + _each(60, f"CREATE VIEW v{{n}} AS {STEP};", "")
    + "SELECT SUM(v) FROM v60",
    "long-joins": f"SELECT {_each(40, 'SUM(a{n}.v)')} FROM customers c "
    + _each(40, "LEFT JOIN customers a{n} ON a{n}.id = c.k + {n}", " "),
    "long-union": "SELECT SUM(v) FROM ("
    + _each(100, "SELECT v + {n} AS v FROM customers WHERE k = {n}", " UNION ALL ")
    + ") u",
    "long-case": f"SELECT SUM(CASE {_each(500, 'WHEN id = {n} THEN v + {n}', ' ')} END) FROM customers",
    **{f"small-{kind}": REPORT.format(f"small_{kind}") for kind in ("parquet", "partitions", "csv", "json")},
    "small-ids": "SELECT id, region FROM small_parquet WHERE id IN (17, 345678) ORDER BY id",
}
UNNEST = Statement(
    "nested-unnest",
    "SELECT SUM(n) FROM visits CROSS JOIN UNNEST(items) AS item(n, label)",
    duckdb="SELECT SUM(item.n) FROM (SELECT UNNEST(items) AS item FROM visits)",
)
BY_PEER = {
    "ClickHouse": [
        Statement(f"{kind}-{name}", sql.format(f"orders_{kind}"))
        for kind in ("orc", "avro")
        for name, sql in SCANS.items()
    ],
    "DuckDB": [UNNEST, *(Statement(name, sql) for name, sql in SHAPES.items())],
}
SITES = Workload("sites", "Site statements", 2_000_000, _tables, BY_PEER["ClickHouse"] + BY_PEER["DuckDB"])
