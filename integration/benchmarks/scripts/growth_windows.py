"""The set operations, windows, recursive queries and `UNNEST` of `growth.py`."""

from growth_case import Case

TO_THE_END = "ORDER BY id ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING"


def rows(name: str, query: str) -> Case:
    return Case(f"set-{name}", f"SELECT COUNT(*) FROM ({query}) AS r")


def window(name: str, value: str, duckdb: str | None = None) -> Case:
    query = "SELECT COUNT(v), SUM(CAST(v AS BIGINT)) FROM (SELECT {} AS v FROM t) AS r".format
    return Case(f"window-{name}", query(value), duckdb and query(duckdb))


def recursion(name: str, first: str, union: str, condition: str) -> Case:
    return Case(
        f"recursion-{name}",
        f"""WITH RECURSIVE r (id) AS (
          SELECT id FROM t WHERE {first} {union} SELECT t.id FROM r JOIN t ON {condition})
        SELECT COUNT(*), SUM(id) FROM r""",
    )


SETS = [
    rows("except", "SELECT hot, one FROM t EXCEPT SELECT many, one FROM t"),
    rows("except-all", "SELECT hot FROM t EXCEPT ALL SELECT many FROM t"),
    rows("intersect-wide", "SELECT * FROM t INTERSECT ALL SELECT * FROM t WHERE few < 4"),
    rows("union-long", "SELECT body FROM t UNION SELECT name FROM t"),
]

WINDOWS = [
    window("peers", "SUM(id) OVER (ORDER BY hot)"),
    window("long-keys", "RANK() OVER (ORDER BY body)"),
    window("small-groups", "SUM(id) OVER (PARTITION BY many ORDER BY id GROUPS 2 PRECEDING)"),
    window("to-the-end", f"CHAR_LENGTH(MIN(name) OVER ({TO_THE_END}))"),
    window("month", "COUNT(*) OVER (ORDER BY ts RANGE INTERVAL '1' MONTH PRECEDING)"),
    window("distinct", "COUNT(DISTINCT name) OVER (ORDER BY id)"),
    window("median", "2 * PERCENTILE(id, 0.5) OVER (ORDER BY id)", "2 * MEDIAN(id) OVER (ORDER BY id)"),
    window(
        "collect", "CARDINALITY(COLLECT(few) OVER (ORDER BY id))", "COUNT(DISTINCT few) OVER (ORDER BY id)"
    ),
    window(
        "varying-lag",
        "LAG(id, few) OVER (ORDER BY id) + LAST_VALUE(sparse IGNORE NULLS) OVER (ORDER BY id)",
    ),
]

RECURSIONS = [
    recursion("tree", "id = 1", "UNION ALL", "t.many = r.id"),
    recursion("chains", "id < 200", "UNION", "t.id = r.id + 200"),
    recursion("ranges", "id < 200", "UNION ALL", "t.id > r.id + 199 AND t.id <= r.id + 200"),
]

UNNESTS = [
    Case("unnest-wide", "SELECT SUM(tag), MAX(body) FROM t, UNNEST(tags) AS u (tag)"),
    Case("unnest-huge", "SELECT SUM(v) FROM (SELECT ARRAY_AGG(id) AS ids FROM t) AS r, UNNEST(ids) AS u (v)"),
    Case(
        "unnest-exists",
        "SELECT COUNT(*) FROM t WHERE EXISTS (SELECT 1 FROM UNNEST(tags) AS u (tag) WHERE tag = 3)",
    ),
]
