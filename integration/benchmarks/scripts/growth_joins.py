"""The joins and subqueries of `growth.py`."""

from growth_case import Case

VERSIONS = "(SELECT id, few, ts, LEAD(ts) OVER (PARTITION BY few ORDER BY ts) AS until_ts FROM t)"


def join(name: str, kind: str, condition: str, right: str = "t", duckdb: str | None = None) -> Case:
    """`duckdb` is an equal condition, for which DuckDB does not compare all pairs."""
    start = f"SELECT COUNT(*), SUM(a.id), SUM(b.id) FROM t AS a {kind} JOIN {right} AS b ON"
    return Case(f"join-{name}", f"{start} {condition}", duckdb and f"{start} {duckdb}")


def where(name: str, condition: str, duckdb: str | None = None) -> Case:
    start = "SELECT COUNT(*), SUM(a.id) FROM t AS a WHERE"
    return Case(f"subquery-{name}", f"{start} {condition}", duckdb and f"{start} {duckdb}")


def scalar(name: str, subquery: str) -> Case:
    return Case(
        f"subquery-{name}", f"SELECT COUNT(v), SUM(v) FROM (SELECT ({subquery}) AS v FROM t AS a) AS r"
    )


JOINS = [
    join("hot-probe", "LEFT", "a.hot = b.id"),
    join("hot-build", "FULL", "a.id = b.hot"),
    join("small-groups", "INNER", "a.many = b.many"),
    join("null-keys", "FULL", "NULLIF(a.hot, 0) = NULLIF(b.hot, 0)"),
    join("null-safe", "INNER", "a.one = b.one AND (a.sparse IS NOT DISTINCT FROM b.id)"),
    join("long-keys", "INNER", "a.body = b.body"),
    join("band", "FULL", "a.id BETWEEN b.id - 1 AND b.id + 1"),
    join("difference", "INNER", "a.id - b.id = 1", duckdb="a.id = b.id + 1"),
    join("unmatched", "LEFT", "a.hot = b.hot AND b.few < 4 WHERE b.hot IS NULL"),
    join("or", "LEFT", "a.id = b.sparse OR a.name = b.name", duckdb="a.id = b.id"),
    join("prefix", "LEFT", "a.name || '/x' LIKE b.name || '/%'", duckdb="a.id = b.id"),
    join("pattern", "INNER", "b.name || '/x/y' LIKE a.name || '/%/_'", duckdb="a.id = b.id"),
    join("array-left", "INNER", "ARRAY_CONTAINS(ARRAY[a.id, a.id, -a.id], b.id)", duckdb="a.id = b.id"),
    join("array-right", "LEFT", "ARRAY_CONTAINS(ARRAY[b.id, b.id, -b.id], a.id)", duckdb="a.id = b.id"),
    join(
        "versions",
        "INNER",
        "a.few = b.few AND a.ts >= b.ts AND (a.ts < b.until_ts OR b.until_ts IS NULL)",
        VERSIONS,
    ),
    join("open-end", "INNER", "a.few = b.few AND a.ts BETWEEN b.ts AND COALESCE(b.until_ts, a.ts)", VERSIONS),
]

SUBQUERIES = [
    where("in-hot", "hot IN (SELECT hot FROM t WHERE few < 4)"),
    where("not-in", "sparse NOT IN (SELECT hot FROM t WHERE few < 4)"),
    where("not-in-correlated", "sparse NOT IN (SELECT sparse FROM t AS b WHERE b.few = a.few AND b.id < 9)"),
    where(
        "not-in-rows",
        "(sparse, hot) NOT IN (SELECT sparse, hot FROM t WHERE few < 4)",
        duckdb="""NOT EXISTS (SELECT 1 FROM t AS b
          WHERE b.few < 4 AND b.hot = a.hot AND (b.sparse = a.sparse) IS NOT FALSE)""",
    ),
    where("no-later", "NOT EXISTS (SELECT 1 FROM t AS b WHERE b.few = a.few AND b.ts > a.ts)"),
    where("no-other", "NOT EXISTS (SELECT 1 FROM t AS b WHERE b.few = a.few AND b.one <> a.one)"),
    where("all", "amount >= ALL (SELECT amount FROM t WHERE few < 4)"),
    where("any", "id = ANY (SELECT hot FROM t)"),
    where("all-earlier", "amount > ALL (SELECT amount FROM t AS b WHERE b.few = a.few AND b.ts < a.ts)"),
    scalar("hot-group", "SELECT MAX(amount) FROM t AS b WHERE b.hot = a.hot"),
    scalar("running", "SELECT SUM(amount) FROM t AS b WHERE b.few = a.few AND b.ts <= a.ts"),
    scalar(
        "moving", "SELECT MAX(amount) FROM t AS b WHERE b.few = a.few AND b.id BETWEEN a.id - 99999 AND a.id"
    ),
    scalar("others", "SELECT SUM(amount) FROM t AS b WHERE b.few = a.few AND b.id <> a.id"),
    scalar("intervals", "SELECT COUNT(*) FROM t AS b WHERE b.few = a.few AND b.many > a.sparse"),
    scalar("latest", "SELECT amount FROM t AS b WHERE b.hot = a.hot ORDER BY ts DESC LIMIT 1"),
    scalar("as-of", "SELECT amount FROM t AS b WHERE b.few = a.few AND b.ts < a.ts ORDER BY ts DESC LIMIT 1"),
]
