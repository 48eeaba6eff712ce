"""The cases of `growth.py` for aggregates, DISTINCT, grouping sets, sorts and top-N."""

from growth_case import Case

KEYS = ("one", "hot", "few", "many")
# Each gives a number for a group. The second form is DuckDB's, where it differs.
CALLS = {
    "sums": ("SUM(amount) + COUNT(sparse) + MAX(id)", None),
    "extremes": ("CHAR_LENGTH(MIN(body)) + CHAR_LENGTH(MAX(name))", None),
    "distinct": ("COUNT(DISTINCT body)", None),
    "distincts": ("COUNT(DISTINCT body) + COUNT(DISTINCT many) + SUM(DISTINCT sparse)", None),
    "percentile": ("PERCENTILE(score, 0.9)", "QUANTILE_CONT(score, 0.9)"),
    "percentile-disc": ("PERCENTILE_DISC(0.9) WITHIN GROUP (ORDER BY score)", None),
    "listagg": ("CHAR_LENGTH(LISTAGG(body))", None),
    "listagg-distinct": ("CHAR_LENGTH(LISTAGG(DISTINCT name))", None),
    "array-sorted": ("ARRAY_AGG(id ORDER BY body DESC)[1]", None),
    "array-nested": ("CARDINALITY(ARRAY_AGG(tags))", "LEN(ARRAY_AGG(tags))"),
    "collect": ("CARDINALITY(COLLECT(many))", "COUNT(DISTINCT many)"),
}


def summary(groups: str) -> str:
    return f"SELECT COUNT(*) AS n, SUM(CAST(x AS DOUBLE)) AS total FROM ({groups}) AS g"


def grouped(name: str, by: str, call: str, duckdb: str | None = None) -> Case:
    def query(call: str) -> str:
        return summary(f"SELECT {call} AS x FROM t GROUP BY {by}")

    return Case(name, query(call), duckdb=duckdb and query(duckdb))


def first_rows(name: str, order: str, limit: int) -> Case:
    rows = f"SELECT * FROM t ORDER BY {order} LIMIT {limit}"
    return Case(name, summary(f"SELECT id + CHAR_LENGTH(body) + tags[2] AS x FROM ({rows}) AS r"))


def sorted_by(name: str, order: str) -> Case:
    """A window makes the order visible in a summary."""
    return Case(name, summary(f"SELECT ROW_NUMBER() OVER (ORDER BY {order}) * few AS x FROM t"))


AGGREGATES = [
    *(grouped(f"group-{key}-{name}", key, *forms) for key in KEYS for name, forms in CALLS.items()),
    grouped("group-long-keys", "body", "COUNT(*)"),
    grouped("group-nested-keys", "tags", "COUNT(*)"),
    grouped("group-wide-keys", "hot, few, ts, amount, score, name, body", "COUNT(*)"),
    grouped("group-rollup", "ROLLUP (few, hot, body)", "SUM(amount)"),
    grouped("group-cube-distinct", "CUBE (few, many)", "COUNT(DISTINCT name)"),
    grouped("group-rollup-percentile", "ROLLUP (few, many)", *CALLS["percentile"]),
    grouped("group-rollup-listagg", "ROLLUP (few, many)", "CHAR_LENGTH(LISTAGG(name))"),
    Case("distinct-rows", summary("SELECT few AS x FROM (SELECT DISTINCT few, hot, body FROM t) AS d")),
    sorted_by("sort-hot", "hot, id"),
    sorted_by("sort-long", "body"),
    sorted_by("sort-ties", "one, few, name"),
    first_rows("top-ties", "one, id", 10),
    first_rows("top-long", "body DESC", 1000),
    first_rows("top-large", "hot, body", 10_000),
    first_rows("top-all", "score, id", 100_000_000),
]
