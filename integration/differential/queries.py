"""The grammar of queries. `generator.py` describes the notation.

Every relation has the columns `k`, `x` and `y`, of the types `int`, `X` and `Y`, so any operator can read any
other. Where rows can tie, a query returns only what is the same for every order of the tied rows.
"""

from expressions import Grammar, Rule

_SCAN = "SELECT t.c_int AS k, {X@t} AS x, {Y@t} AS y FROM {table} t"
_JOIN = "SELECT {int@ab} AS k, {X@ab} AS x, {Y@ab} AS y FROM ({relation}) a"
_FILTER = "SELECT * FROM ({relation}) a WHERE "

_RELATIONS: list[Rule] = [
    _SCAN,
    _SCAN + " WHERE {bool@t}",
    "SELECT * FROM (VALUES ({int@_}, {X@_}, {Y@_}), ({int@_}, {X@_}, {Y@_})) v (k, x, y)",
    "SELECT {int@a} AS k, {X@a} AS x, {Y@a} AS y FROM ({relation}) a",
    "SELECT DISTINCT * FROM ({relation}) a",
    _FILTER + "{bool@a}",
    # Joins
    _JOIN + " {join} ({relation}) b ON {on}",
    "SELECT a.k, b.x, a.y FROM ({relation}) a {join} ({relation}) b ON {on}",
    "SELECT b.k, a.x, b.y FROM ({relation}) a {join} ({relation}) b ON {on} WHERE {bool@ab}",
    "SELECT k, a.x, b.y FROM ({relation}) a {join} ({relation}) b USING (k)",
    "SELECT k, x, y FROM ({relation}) a NATURAL {join} (SELECT k, x FROM ({relation}) c) b",
    _JOIN + " CROSS JOIN (" + _SCAN + " WHERE id < 2) b",
    "SELECT e.n AS k, {X@t} AS x, {Y@t} AS y FROM {table} t {unnest}",
    # Set operations
    "({relation}) {set_operator} ({relation})",
    (
        "SELECT k, x, {Y@_} AS y FROM (SELECT k, x FROM ({relation}) a {set_operator} SELECT k, x"
        " FROM ({relation}) b) c"
    ),
    # Aggregations
    "SELECT CAST({aggregate@a} AS INT) AS k, x, y FROM ({relation}) a GROUP BY {grouping}",
    "SELECT k, {extreme}(x) AS x, y FROM ({relation}) a GROUP BY k, y HAVING {aggregate@a} {compare} 1",
    "SELECT CAST({aggregate@a} AS INT) AS k, {extreme}(x) AS x, {Y@_} AS y FROM ({relation}) a",
    # Subqueries
    _FILTER + "{subquery}",
    _FILTER + "{subquery} {connective} {bool@a}",
    "SELECT CAST({scalar} AS INT) AS k, x, y FROM ({relation}) a",
    # Ranks and limits
    (
        "SELECT k, x, {Y@_} AS y FROM (SELECT k, x, {rank} OVER (PARTITION BY k ORDER BY x{direction}) AS n"
        " FROM ({relation}) a) b WHERE n {top}"
    ),
    (
        "SELECT k, x, {Y@_} AS y FROM (SELECT k, x"
        " FROM ({relation}) a ORDER BY x{direction}, k{direction} {limit}) b"
    ),
    "SELECT CAST({over} OVER (PARTITION BY y ORDER BY x{direction}) AS INT) AS k, x, y FROM ({relation}) a",
]

_BY_TIME = "PARTITION BY c_bool ORDER BY ts"
_TIMED_QUERIES: list[Rule] = [
    (
        "SELECT window_start, window_end, {measure@t}, {measure@t} FROM {windows} t"
        " GROUP BY window_start, window_end"
    ),
    (
        "SELECT window_end, c_string, {measure@t} FROM {windows} t WHERE {bool@t}"
        " GROUP BY window_start, window_end, c_string"
    ),
    (
        "SELECT window_start, window_end, c_bool, {measure@t} FROM {sessions} t"
        " GROUP BY window_start, window_end, c_bool"
    ),
    (
        "SELECT id, window_end, n"
        " FROM (SELECT *, ROW_NUMBER()"
        " OVER (PARTITION BY window_start, window_end ORDER BY c_int{direction}, id) AS n"
        " FROM {windows} t) a WHERE n {top}"
    ),
    (
        "SELECT t.id, u.id AS other FROM (SELECT * FROM {tumble} w) t {join} (SELECT * FROM {tumble} w) u"
        " ON t.window_start = u.window_start AND t.window_end = u.window_end AND t.c_int = u.c_int"
    ),
    (
        "SELECT t.id, u.id AS other, {any@tu} FROM {table} t {join} {table} u"
        " ON t.c_bool = u.c_bool AND u.ts BETWEEN t.ts - {interval} AND t.ts + {interval}"
    ),
    "SELECT id, {plain_aggregate@t} OVER (" + _BY_TIME + "{range}) FROM {table} t",
    "SELECT c_bool, ts, COUNT(*) OVER ("
    + _BY_TIME
    + " ROWS BETWEEN 2 PRECEDING AND CURRENT ROW) FROM {table} t",
    "SELECT id, LAG({any@t}) OVER (" + _BY_TIME + ", id) FROM {table} t",
    "SELECT c_bool, ts FROM (SELECT *, ROW_NUMBER() OVER ("
    + _BY_TIME
    + "{direction}) AS n FROM {table} t) a WHERE n = 1",
    "SELECT t.id, u.ts, {any@tu} AS v FROM {table} t {inner_or_left} {version}{condition@tu}",
    (
        "SELECT t.id, u.id AS other, {any@tu} AS v FROM (SELECT *, {processing_time} AS pt FROM {table}) t"
        " {inner_or_left} {lookup} u ON {lookup_key}{condition@tu}"
    ),
]


def _windows(function: str, *seconds: int) -> Rule:
    """Returns a window table function. For DuckDB, it joins the table with a list of all windows."""
    step, size = seconds[0], seconds[-1]
    if function == "CUMULATE":
        bounds = f"n // {size} * {size}", f"n + {step}"
    else:
        bounds = "n", f"n + {size}"
    start, end = (f"TIMESTAMP '2024-01-01' + to_seconds({bound} - 60)" for bound in bounds)
    windows = f"SELECT {start} AS window_start, {end} AS window_end FROM range(0, 120, {step}) r (n)"
    intervals = ", ".join(f"INTERVAL '{each}' SECOND" for each in seconds)
    return (
        f"TABLE({function}(TABLE {{table}}, DESCRIPTOR(ts), {intervals}))",
        f"(FROM {{0}} JOIN ({windows}) ON ts >= window_start AND ts < window_end)",
    )


QUERIES: Grammar = {
    "query": [
        *["{relation}"] * 4,
        "SELECT id, {any@t} AS a, {any@t} AS b, {int@t} AS c, {string@t} AS d, {bool@t} AS e FROM {table} t",
        "SELECT y, {measure@a} AS m, {measure@a} AS n FROM ({relation}) a GROUP BY y",
        "{timed_query}",
    ],
    "relation": _RELATIONS,
    "timed_query": _TIMED_QUERIES,
    "table": ["t1", "t2"],
    "join": ["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"],
    "on": [
        "a.k = b.k",
        "a.x = b.x",
        "a.k = b.k AND {bool@ab}",
        "a.k = b.k AND a.x {compare} b.x",
        "a.x IS NOT DISTINCT FROM b.x AND a.k = b.k",
        "a.k IS NOT DISTINCT FROM b.k",
        "a.k > b.k + 1",
    ],
    "unnest": [
        "CROSS JOIN UNNEST(t.c_array) AS e (n)",
        "LEFT JOIN UNNEST(t.c_array) AS e (n) ON TRUE",
        "CROSS JOIN UNNEST(t.c_array) WITH ORDINALITY AS e (v, n)",
        ("CROSS JOIN UNNEST(t.c_map) AS e (s, n)", "CROSS JOIN UNNEST(map_values(t.c_map)) AS e (n)"),
        # Flink skips elements that are NULL rows.
        (
            "CROSS JOIN UNNEST(t.c_rows) AS e (n, s)",
            "CROSS JOIN UNNEST([r.n FOR r IN t.c_rows IF r IS NOT NULL]) AS e (n)",
        ),
    ],
    "set_operator": ["UNION ALL", "UNION", "EXCEPT", "EXCEPT ALL", "INTERSECT", "INTERSECT ALL"],
    "grouping": [
        "x, y",
        "k, x, y",
        # Flink gives no grand total for no rows.
        *[(sets, f"{sets} HAVING count(*) > 0") for sets in ("ROLLUP (x, y)", "CUBE (x, y)")],
        "GROUPING SETS ((x, y), (x), (y))",
    ],
    "extreme": ["MIN", "MAX"],
    "plain_aggregate": ["COUNT(*)", "COUNT({any})", "SUM({int})", "{extreme}({int})"],
    "aggregate": [
        "{plain_aggregate}",
        "{plain_aggregate} FILTER (WHERE {bool})",
        "COUNT(DISTINCT {X})",
        "SUM(DISTINCT {int})",
        ("AVG({int})", "trunc(avg({0}))::INT"),
    ],
    "measure": ["{aggregate}", "{extreme}({X})", "SUM({decimal})", "SUM({double})", ("AVG({decimal})", None)],
    "subquery": [
        "a.k {not}IN (SELECT b.k FROM ({relation}) b)",
        "a.x {not}IN (SELECT b.x FROM ({relation}) b WHERE {correlation})",
        "{not}EXISTS (SELECT 1 FROM ({relation}) b WHERE {correlation})",
        "{not}EXISTS (SELECT MAX(b.k) FROM ({relation}) b WHERE {correlation})",
        "a.k {compare} {scalar}",
    ],
    "scalar": ["(SELECT {plain_aggregate@b} FROM ({relation}) b WHERE {correlation})"],
    "correlation": ["b.k = a.k", "b.x = a.x", "b.k = a.k AND {bool@b}", "{bool@b}"],
    "connective": ["AND", "OR"],
    "rank": ["ROW_NUMBER()", "RANK()", "DENSE_RANK()"],
    "over": ["RANK()", "DENSE_RANK()", "{plain_aggregate@a}"],
    "direction": ["", " DESC", " NULLS LAST", " DESC NULLS FIRST"],
    "top": ["= 1", "<= 2"],
    "limit": ["LIMIT 3", "LIMIT 4 OFFSET 2"],
    "interval": ["INTERVAL '2' SECOND", "INTERVAL '0' SECOND", "INTERVAL '5' SECOND"],
    "range": ["", " RANGE BETWEEN {interval} PRECEDING AND CURRENT ROW"],
    "tumble": [_windows("TUMBLE", 5)],
    "windows": ["{tumble}", _windows("HOP", 2, 6), _windows("HOP", 3, 5), _windows("CUMULATE", 2, 6)],
    "inner_or_left": ["JOIN", "LEFT JOIN"],
    "condition": ["", " AND {bool}", " WHERE {bool}"],
    "version": [
        (
            "versioned FOR SYSTEM_TIME AS OF t.ts u ON t.c_int = u.id",
            (
                "(SELECT *, lead(ts, 1, 'infinity') OVER (PARTITION BY id ORDER BY ts) AS replaced"
                " FROM versioned) u ON t.c_int = u.id AND u.ts <= t.ts AND t.ts < u.replaced"
            ),
        )
    ],
    # The tables never change, so the time of a lookup does not matter.
    "processing_time": [("PROCTIME()", "0")],
    "lookup": [("{table} FOR SYSTEM_TIME AS OF t.pt", "{0}")],
    "lookup_key": ["t.c_int = u.id", "t.c_string = u.c_string", "t.c_int = u.c_long AND t.c_bool = u.c_bool"],
    "sessions": [
        ("TABLE(SESSION(TABLE {table} PARTITION BY c_bool, DESCRIPTOR(ts), INTERVAL '2' SECOND))", None)
    ],
}
