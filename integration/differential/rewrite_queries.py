"""The grammar of queries whose meaning a rewrite can easily change. `generator.py` describes the notation.

`few` has a unique `id`, and few values and NULLs in `g` and `k`. Whatever depends on the order of rows sorts
by `id` last, so each query has one answer. Where DuckDB lacks a form or departs from the standard, it gets the
form's definition.
"""

from expressions import WORDS, Grammar, Rule
from generator import Language
from queries import QUERIES

_A = " FROM {few} a"
_B = " FROM {few} b"
_AHEAD = "OVER (ORDER BY id ROWS BETWEEN CURRENT ROW AND {count} FOLLOWING)"
_NEXT = _AHEAD.format(count=1)
_DAYS = "(SELECT id, c_date AS d FROM picked) a"
_TIMED = "(SELECT id, g, k, TIMESTAMP '2024-01-01 00:00:00' + id * INTERVAL '1' SECOND AS ts FROM {few} r)"
_FEW: list[Rule] = [
    "(SELECT id, MOD(id, 3) AS g, NULLIF(MOD(id, 5), {count}) AS k FROM picked)",
    "(SELECT id, MOD(c_int, 3) AS g, MOD(k, 7) AS k FROM picked)",
    "(SELECT id, MOD(k, 2) AS g, CASE WHEN id > 7 THEN MOD(id, 9) - 3 END AS k FROM customers WHERE id < 60)",
    "(SELECT id, MIN(MOD(id, 4)) AS g, MAX(MOD(c_int, 5)) AS k FROM orders WHERE id < 30 GROUP BY id)",
    "(SELECT * FROM (VALUES (1, 0, NULL), (2, 1, 4), (3, 1, {count}), (7, NULL, 0), (8, 0, 2)) r (id, g, k))",
]

_WINDOWS: list[Rule] = [
    "SELECT id, {aggregate} OVER (w ORDER BY {key}{direction}) AS v" + _A + " WINDOW w AS (PARTITION BY g)",
    "SELECT id, {call} OVER (w {row_frame}) AS v" + _A + " WINDOW w AS ({partition}ORDER BY {order})",
    (
        "SELECT id" + _A + " WINDOW w AS (PARTITION BY g) ORDER BY {aggregate} OVER w{direction}, id",
        "SELECT id FROM {0} a ORDER BY {1} OVER (PARTITION BY g){2}, id",
    ),
    "SELECT id" + _A + " WINDOW w AS ({partition}ORDER BY {order}) QUALIFY {rank} OVER w <= {count}",
    "SELECT id, {list} OVER (ORDER BY id) AS v, {rank} OVER (ORDER BY id DESC) AS n" + _A,
    "SELECT id, {call} OVER (ORDER BY {order} {row_frame}) AS v, {call} OVER (ORDER BY {order}) AS n" + _A,
    "SELECT {extreme}(k) OVER (ORDER BY id) AS v" + _A + " ORDER BY v{direction}",
    "SELECT {aggregate} OVER (ORDER BY {order}) AS v" + _A + " ORDER BY v{direction} LIMIT {count}",
    "SELECT COUNT(*) OVER (ORDER BY {order} {row_frame}) AS v" + _A + " ORDER BY v{direction}",
    (
        "SELECT COALESCE(k, 2) AS k" + _A + " ORDER BY {rank} OVER (ORDER BY k{direction})",
        "SELECT COALESCE(k, 2) AS v FROM {0} a ORDER BY v{2}",
    ),
    "SELECT id, {ahead} AS v FROM (SELECT id, {ahead} AS k" + _A + ") b ORDER BY id LIMIT {count}",
    # Without an order a limit may keep any rows. Here the last id is 9, so all of them give 0.
    (
        f"SELECT MAX(n) {_NEXT} - LEAST(id + 2, 9) AS v FROM (SELECT id, MAX(id) {_NEXT} AS n"
        " FROM (VALUES (4), (5), (6), (7), (8), (9)) a (id)) b LIMIT {count}"
    ),
    (
        "SELECT COUNT(*) OVER (ORDER BY g{direction}) AS v"
        " FROM (SELECT g, SUM(k) AS k FROM {few} a GROUP BY g) b GROUP BY {sets}"
    ),
    (
        "SELECT id, {shift}(k, {count}, 0.5) OVER ({partition}ORDER BY {order}) AS v" + _A,
        "SELECT id, {0}(k * 1.0, {1}, 0.5) OVER ({2}ORDER BY {3}) FROM {4} a",
    ),
    "SELECT id, COUNT(*) OVER (ORDER BY d{direction} RANGE {count}00 PRECEDING) AS v FROM " + _DAYS,
    "SELECT id, {aggregate} OVER (ORDER BY k * 0.1{direction} RANGE 0.{count}6 PRECEDING) AS v" + _A,
    "SELECT id, {call} OVER ({partition}ORDER BY {order} {row_frame} EXCLUDE {excluded}) AS v" + _A,
    "SELECT id, {aggregate} OVER (ORDER BY {key}{direction} {peer_frame} EXCLUDE {excluded}) AS v" + _A,
    "SELECT id, NTH_VALUE(k, {count}) OVER ({partition}ORDER BY {order} {row_frame}) AS v" + _A,
    "SELECT id, ARRAY_AGG(id ORDER BY {order}) OVER ({partition}ORDER BY {key}) AS v" + _A,
]

_GROUPS: list[Rule] = [
    (
        "SELECT g, SUM(id) AS v" + _A + " GROUP BY g, k GROUPING SETS ((g), {set})",
        "SELECT g, SUM(id) FROM {0} a GROUP BY GROUPING SETS ((g), {1})",
    ),
    (
        "SELECT GROUPING(g) AS n, k, COUNT(*) AS v FROM {few} a GROUP BY {sets}"
        " HAVING GROUPING(g) = 0 ORDER BY n, k{direction}, v"
    ),
    (
        "SELECT a.g, COUNT(b.*) AS v" + _A + " {join} {few} b ON a.k = b.id GROUP BY a.g",
        "SELECT a.g, COUNT(b.id) FROM {0} a {1} {2} b ON a.k = b.id GROUP BY a.g",
    ),
    "SELECT g, {boolean_aggregate}(k {compare} {count}) AS v, ANY_VALUE(g + 0 * k) AS n" + _A + " GROUP BY g",
    # The offset keeps exact results away from the points at which their last digits would change the floor.
    "SELECT g, CAST(FLOOR({statistic} * 100 + 0.318309) AS INT) AS v" + _A + " GROUP BY g",
    "SELECT g, {percentile}({fraction}) WITHIN GROUP (ORDER BY k{descending}) AS v" + _A + " GROUP BY g",
    (
        "SELECT g, LISTAGG(CAST(k AS STRING), '>') WITHIN GROUP (ORDER BY {order}) AS v" + _A + " GROUP BY g",
        "SELECT g, string_agg(k, '>' ORDER BY {0}) FROM {1} a GROUP BY g",
    ),
    (
        (
            "SELECT {aggregate} AS v FROM (SELECT TUMBLE_ROWTIME(ts, INTERVAL '2' SECOND) AS rt, SUM(k) AS k,"
            " TUMBLE_START(ts, INTERVAL '2' SECOND) AS window_start FROM {timed} a"
            " GROUP BY TUMBLE(ts, INTERVAL '2' SECOND)) b GROUP BY TUMBLE(rt, INTERVAL '6' SECOND)"
        ),
        "SELECT {0} FROM (SELECT id // 2 AS n, SUM(k) AS k FROM {1} a GROUP BY n) GROUP BY n // 3",
    ),
    # Each match is three consecutive rows.
    (
        (
            "SELECT v, n FROM {timed} MATCH_RECOGNIZE (ORDER BY ts MEASURES {measure} AS v,"
            " LISTAGG(CLASSIFIER()) AS n AFTER MATCH SKIP TO NEXT ROW PATTERN (A B C) DEFINE A AS id >= 0)"
        ),
        (
            "SELECT {1} OVER w, 'A,B,C' FROM {0} a WINDOW w AS (ORDER BY id ROWS 2 PRECEDING)"
            " QUALIFY COUNT(*) OVER w = 3"
        ),
    ),
]

_SUBQUERIES: list[Rule] = [
    "SELECT SUM(CASE WHEN a.k {compare} {quantifier} (SELECT b.g" + _B + ") THEN 1 ELSE 0 END) AS v" + _A,
    "SELECT id, (SELECT {aggregate}" + _B + " WHERE CAST(b.{key} AS BOOLEAN) = (a.k > 1)) AS v" + _A,
    "SELECT id, (SELECT CASE WHEN 1 {compare} 1 THEN 7 ELSE SUM(k) END" + _B + " WHERE b.id = a.k) AS v" + _A,
    "SELECT (SELECT {extreme}(a.{key})) AS v" + _A,
    "SELECT g" + _A + " GROUP BY g HAVING {not}EXISTS (SELECT 1" + _B + " WHERE b.id = {extreme}(a.k))",
    (
        "SELECT a.id, b.id AS n" + _A + " {join} {few} b ON {of_both}",
        (
            "WITH pairs AS MATERIALIZED (SELECT list([a.id, b.id]) AS ids FROM {0} a, {2} b WHERE {3})"
            " SELECT a.id, b.id FROM (FROM {0}, pairs) a {1} {2} b ON list_contains(a.ids, [a.id, b.id])"
        ),
    ),
    "SELECT a.id, b.k, c.g" + _A + " {join} {few} b {join} {few} c ON b.k = c.id ON a.k = b.id",
    (
        "WITH w AS {few} SELECT a.id, b.k FROM w a"
        " JOIN (WITH w AS (SELECT id, k + 1 AS k FROM w) SELECT * FROM w) b ON a.{key} = b.id"
    ),
    # DuckDB compares the NULLs in rows as values.
    *(
        (
            f"SELECT id, (a.g, a.k) {operator} {{quantifier}} (SELECT b.g, b.k{_B} WHERE b.id < 4) AS v{_A}",
            f"SELECT id, TRUE = {{0}} (SELECT {definition} FROM {{1}} b WHERE b.id < 4) FROM {{2}} a",
        )
        for operator, definition in {
            "=": "a.g = b.g AND a.k = b.k",
            "<>": "a.g <> b.g OR a.k <> b.k",
            "<=": "a.g < b.g OR a.g = b.g AND a.k <= b.k",
        }.items()
    ),
]

_EVALUATION: list[Rule] = [
    (
        "SELECT id, CASE WHEN a.g <> 0 THEN (SELECT SUM(b.k) / {divisor} FROM {few} b WHERE b.id {compare} a.id)"
        " END AS v FROM {few} a"
    ),
    "SELECT a.id, b.k" + _A + " {join} {few} b ON a.id = b.id OR {guarded}",
    "SELECT id FROM (SELECT id, 6 / {divisor} AS v" + _A + " WHERE {not_zero}) c WHERE v {compare} {count}",
    (
        (
            "SELECT COUNT(k) AS n, COUNT(m) AS m FROM (SELECT k, (SELECT MAX(b.n) FROM (VALUES (-1), (9)) b (n)"
            " WHERE b.n <= a.v) AS m FROM ({unrepeatable}) a) c"
        ),
        "SELECT 97, 97",
    ),
    (
        "WITH w AS ({unrepeatable}) SELECT COUNT(*) AS n FROM w a JOIN w b ON a.id = b.id WHERE a.v = b.v",
        "SELECT 97",
    ),
]

_CONVERSIONS: list[Rule] = [
    "SELECT id, {text_choice} AS v FROM (SELECT id, k, '0' || CAST(g AS STRING) || '.50' AS s" + _A + ") b",
    (
        "SELECT id, DATE_FORMAT('2024-01-1' || CAST(MOD(id, 9) AS STRING) || ' 00:00:00', 'u') AS v" + _A,
        "SELECT id, CAST(isodow(make_date(2024, 1, 10 + id % 9)) AS STRING) FROM {0} a",
    ),
]

_GRAMMAR: Grammar = {
    "query": [*_WINDOWS, *_GROUPS, *_SUBQUERIES, *_EVALUATION, *_CONVERSIONS],
    "few": _FEW,
    "timed": [_TIMED],
    "count": ["1", "2", "3"],
    "key": ["id", "k", "g"],
    "partition": ["", "PARTITION BY g "],
    "order": ["id{direction}", "k{direction}, id{direction}"],
    "descending": ["", " DESC"],
    "aggregate": ["SUM(k)", "COUNT(*)", "COUNT(k)", "{extreme}(k)"],
    "list": ["ARRAY_AGG(id)", ("LISTAGG(CAST(k AS STRING), '>')", "string_agg(k, '>')")],
    "call": ["{aggregate}", "{list}", "FIRST_VALUE(id)", "LAST_VALUE(id)"],
    "measure": ["{aggregate}", "{list}", "COUNT(DISTINCT k)", "{boolean_aggregate}(k > 1)"],
    "shift": ["LAG", "LEAD"],
    "ahead": [
        "{aggregate} " + _AHEAD,
        "LEAD(k, {count}) OVER (ORDER BY id)",
        ("LEAD(k) IGNORE NULLS OVER (ORDER BY id)", "LEAD(k IGNORE NULLS) OVER (ORDER BY id)"),
    ],
    "row_frame": ["ROWS BETWEEN {start} AND {end}"],
    "peer_frame": ["RANGE BETWEEN {start} AND {end}", "GROUPS BETWEEN {start} AND {end}"],
    "start": ["{count} PRECEDING", "UNBOUNDED PRECEDING", "CURRENT ROW"],
    "end": ["CURRENT ROW", "{count} FOLLOWING", "UNBOUNDED FOLLOWING"],
    "excluded": ["CURRENT ROW", "GROUP", "TIES", "NO OTHERS"],
    "sets": ["ROLLUP (g, k)", "CUBE (g, k)", "GROUPING SETS ((g, k), {set})"],
    "set": ["()", "(k)"],
    "boolean_aggregate": ["BOOL_AND", "BOOL_OR", ("EVERY", "BOOL_AND")],
    "statistic": ["COVAR_POP(id, k)", "COVAR_SAMP(id, k)", ("CORR(id, k)", "NULLIF(CORR(id, k), 'NaN')")],
    "percentile": ["PERCENTILE_DISC", "PERCENTILE_CONT"],
    "fraction": ["0.5", "0.25", "0.0", "1.0"],
    "text_choice": ["COALESCE(s, {default})", "IF(k > 1, {default}, s)", "COALESCE({default}, s) || '!'"],
    "default": [("0", "'0'"), ("k", "CAST(k AS STRING)")],
    "quantifier": ["ANY", "ALL"],
    "of_both": [
        "{not}EXISTS (SELECT 1 FROM {few} c WHERE c.id = b.id AND c.k {compare} a.k)",
        "a.g = b.g AND a.k {not}IN (SELECT c.k FROM {few} c WHERE c.id < b.id)",
        "a.k {compare} (SELECT {aggregate} FROM {few} c WHERE c.id BETWEEN a.id AND b.id)",
    ],
    # DuckDB divides for excluded rows too.
    "divisor": [("a.g", "NULLIF(a.g, 0)")],
    "guarded": ["CASE WHEN a.g <> 0 THEN b.k = 4 / {divisor} END", "IF(a.g = 0, FALSE, b.k < 4 / {divisor})"],
    "not_zero": ["g <> 0", "g IN (SELECT b.k" + _B + " WHERE b.k <> 0)"],
    # Each has 97 rows. The last digits of the sums depend on the order of the rows.
    "unrepeatable": [
        "SELECT MOD(id, 97) AS id, SUM(id / 7e0) AS v, MAX(id) AS k FROM orders GROUP BY MOD(id, 97)",
        "SELECT id, RAND() AS v, id AS k FROM orders WHERE id BETWEEN 1 AND 97",
    ],
    **{name: QUERIES[name] for name in ("join", "extreme", "rank", "direction")},
}

REWRITES = Language(grammar=WORDS | _GRAMMAR, expressions={}, literals={}, y_types=["int"])
