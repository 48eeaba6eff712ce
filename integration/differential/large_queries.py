"""The grammar of queries on the tables of `large_tables.py`. `generator.py` describes the notation.

Every relation has the columns `id`, `k`, `x` and `y`. Few rows share an `id`, and every join has an `id` on one
side, so no result is much larger than a table. All inputs of a join have the same column names.
"""

from expressions import EXPRESSIONS, LITERALS, ORDERED_TYPES, WORDS, Grammar, Rule
from generator import Language
from queries import QUERIES

_ALL = "id{direction}, k{direction}, x{direction}, y{direction}"
_SCAN = "SELECT t.id, t.k, {X@t} AS x, {Y@t} AS y FROM {table} t"
_FROM = " FROM ({relation}) a"


def _joins(source: str, aliases: str) -> list[Rule]:
    """Returns joins of two and three inputs, without a subquery that would rename their columns."""
    first, second, third = list(aliases)
    two = aliases[:2]
    hint = f"{{hint_{second}}}"
    pair = f"FROM {source} {first} {{join}} {source} {second} ON"
    columns = {
        scope: f"{{int@{scope}}} AS k, {{X@{scope}}} AS x, {{Y@{scope}}} AS y" for scope in (two, aliases)
    }
    tail = f"{{and@{two}}}{{where@{two}}}"
    return [
        f"SELECT {hint}{first}.id, {columns[two]} {pair} {first}.{{key}} = {second}.id{tail}",
        f"SELECT {hint}{second}.id, {columns[two]} {pair} {first}.id = {second}.{{key}}{tail}",
        (
            f"SELECT {hint}{second}.id, {columns[two]} {pair} {first}.id = {second}.{{key}}"
            f" AND {{int@{first}}} {{compare}} {{int@{second}}}"
        ),
        *(
            f"SELECT {hint}{first}.id, {columns[aliases]} {pair} {first}.{{key}} = {second}.id"
            f" {{join}} {source} {third} ON {left}.{{key}} = {third}.id{{where@{aliases}}}"
            for left in two
        ),
        (
            f"SELECT {first}.id, {second}.id AS k, {{extreme}}({{X@{two}}}) AS x, {{extreme}}({{Y@{two}}}) AS y"
            f" {pair} {first}.{{key}} = {second}.id GROUP BY {first}.id, {second}.id"
        ),
    ]


_RELATIONS: list[Rule] = [
    _SCAN + "{where@t}",
    _SCAN + " WHERE {filter@t}",
    "SELECT a.id, {int@a} AS k, {X@a} AS x, {Y@a} AS y" + _FROM,
    "SELECT *" + _FROM + " WHERE {filter@a}",
    "SELECT DISTINCT *" + _FROM,
    *_joins("{table}", "tuv"),
    *_joins("({relation})", "abc"),
    "({relation}) {set_operator} ({relation})",
    "({relation}) UNION ALL (SELECT k, id, x, y FROM ({relation}) a WHERE k = id + 1 OR id < 50)",
    # Aggregations
    "SELECT k AS id, CAST({aggregate@a} AS INT) AS k, {extreme}(x) AS x, {extreme}(y) AS y"
    + _FROM
    + " GROUP BY a.k",
    "SELECT {extreme}(id) AS id, CAST({aggregate@a} AS INT) AS k, x, y" + _FROM + " GROUP BY {grouping}",
    "SELECT {extreme}(id) AS id, CAST({aggregate@a} AS INT) AS k, {extreme}(x) AS x, {extreme}(y) AS y"
    + _FROM,
    # Subqueries
    "SELECT *" + _FROM + " WHERE {subquery}",
    "SELECT *" + _FROM + " WHERE {subquery} {connective} {filter@a}",
    # Windows and limits
    "SELECT id, CAST({over} AS INT) AS k, x, y" + _FROM,
    (
        "SELECT id, k, x, y FROM (SELECT *, {rank} OVER (PARTITION BY {partition} ORDER BY x{direction}, "
        "id{direction}, k, y) AS n" + _FROM + ") b WHERE n {top}"
    ),
    *["SELECT * FROM (SELECT *" + _FROM + " ORDER BY {sort_key}" + _ALL + " {limit}) b"] * 2,
]

_GRAMMAR: Grammar = {
    # The rows of a query that ends with `ORDER BY` are compared in their order.
    "query": [
        "SELECT COUNT(*) AS n, COUNT(x) AS m, {sum@a} AS s, {sum@a} AS t, {extreme}(x) AS x, {extreme}(y) AS y"
        + _FROM,
        "SELECT {total@a} AS m, {total@a} AS n" + _FROM,
        "SELECT {total@t} AS m, {total@t} AS n FROM {table} t{where@t}",
        "SELECT x, COUNT(*) AS n, {sum@a} AS s, {total@a} AS m" + _FROM + " GROUP BY x",
        "SELECT COUNT(*) AS n FROM (SELECT {distinct}x, k" + _FROM + " {limit}) b",
        *["SELECT *" + _FROM + " ORDER BY {sort_key}" + _ALL + " {limit}"] * 3,
        "SELECT *" + _FROM + " WHERE MOD(id, 97) = 1 OR id < 20 ORDER BY {sort_key}" + _ALL,
        "SELECT {distinct}{T@a} AS v" + _FROM + " ORDER BY v{direction} {limit}",
        "SELECT {distinct}{T@t} AS v FROM {table} t{where@t} ORDER BY v{direction} {limit}",
        "SELECT {extreme}({T@a}) AS v" + _FROM + " GROUP BY {partition} ORDER BY v{direction} {limit}",
    ],
    "relation": _RELATIONS,
    "table": ["orders", "orders", "copied", "copied", "customers", "picked"],
    "key": ["k", "id"],
    **{
        f"hint_{alias}": [
            "",
            "",
            *(f"/*+ {hint}({alias}) */ " for hint in ("BROADCAST", "SHUFFLE_HASH", "SHUFFLE_MERGE")),
        ]
        for alias in "ub"
    },
    "where": ["", "", " WHERE {filter}"],
    "and": ["", "", " AND {filter}"],
    # Most of these can prune by statistics.
    "filter": [
        "{T} {compare} {T@_}",
        "{int} {compare} {int@_}",
        "{X} {compare} {X@_}",
        "{T} {not}BETWEEN {T@_} AND {T@_}",
        "{T} {not}IN ({T@_}, {T@_}, {T@_}, {T@_})",
        "{T} IS {not}DISTINCT FROM {T@_}",
        "{T} IS {not}NULL",
        "{int} IS {not}NULL",
        "{int} = {int}",
        "{string} {not}LIKE {pattern}",
        "({int} {compare} {int@_} {connective} {filter})",
        "{bool}",
    ],
    "sum": ["SUM(CAST({int} AS BIGINT))"],
    "aggregate": [
        "COUNT(*)",
        "COUNT({T})",
        "{extreme}({int})",
        "COUNT(DISTINCT {X})",
        "{extreme}({int}) FILTER (WHERE {filter})",
        "COUNT(*) FILTER (WHERE {filter})",
    ],
    "total": [
        "{extreme}({T})",
        "{extreme}({X})",
        "{extreme}({int})",
        "{aggregate}",
        "SUM({decimal})",
        "SUM({double})",
    ],
    "grouping": QUERIES["grouping"],
    "subquery": [
        "a.{key} {not}IN (SELECT b.{key} FROM ({relation}) b)",
        "a.x {not}IN (SELECT b.x FROM ({relation}) b WHERE {correlation})",
        "{not}EXISTS (SELECT 1 FROM ({relation}) b WHERE {correlation})",
        "{not}EXISTS (SELECT 1 FROM {table} t WHERE t.id = a.{key}{and@at})",
        "a.k {compare} (SELECT {aggregate@b} FROM ({relation}) b WHERE {correlation})",
        "a.x {compare} (SELECT {extreme}(b.x) FROM ({relation}) b)",
        "a.x {compare} {quantifier} (SELECT t.v FROM (SELECT {X@t} AS v FROM picked t{where@t}) t)",
    ],
    "quantifier": ["ANY", "ALL"],
    "correlation": ["b.id = a.{key}{and@b}", "b.k = a.id{and@b}"],
    "partition": ["k", "x", "y", "MOD(id, 7)"],
    "over": [
        "{peer_rank} OVER (PARTITION BY {partition} ORDER BY {sort_key}x{direction})",
        "{window_aggregate} OVER (PARTITION BY {partition})",
        "{window_aggregate} OVER (PARTITION BY {partition} ORDER BY x{direction})",
        "{window_aggregate} OVER (ORDER BY {key}{direction} RANGE BETWEEN {frame})",
        "{window_aggregate} OVER (PARTITION BY {partition} ORDER BY " + _ALL + " ROWS BETWEEN {frame})",
        "{shift}(k, 2) OVER (ORDER BY " + _ALL + ")",
    ],
    "peer_rank": ["RANK()", "DENSE_RANK()"],
    "window_aggregate": ["COUNT(*)", "COUNT(x)", "{extreme}(k)", "SUM(MOD(k, 5))"],
    "frame": [
        "2 PRECEDING AND CURRENT ROW",
        "3 PRECEDING AND 1 PRECEDING",
        "1 PRECEDING AND 2 FOLLOWING",
        "UNBOUNDED PRECEDING AND 1 PRECEDING",
    ],
    "shift": ["LAG", "LEAD"],
    "sort_key": ["", "x{direction}, ", "k{direction}, ", "{computed_key}{direction}, "],
    "computed_key": ["-k", "k + id", "x IS NULL", "k > 40", "(k > 1 AND id > 40)", "CAST(k AS DOUBLE)"],
    "limit": ["LIMIT 3", "LIMIT 1", "LIMIT 40 OFFSET 2", "LIMIT 300", "LIMIT 9000 OFFSET 1"],
    "distinct": ["", "DISTINCT "],
    **{
        name: QUERIES[name]
        for name in ("join", "set_operator", "extreme", "connective", "rank", "direction", "top")
    },
}

# A product of keys would overflow. The other rules have no equivalent in DuckDB.
_UNWANTED: list[Rule] = [
    "({int} * {int})",
    "CAST({decimal} * {decimal} AS DECIMAL(12, 2))",
    *(rule for rules in EXPRESSIONS.values() for rule in rules if not isinstance(rule, str) and not rule[1]),
]
_ADDED: Grammar = {
    "int": ["({int} * 3)", "(-{int})"],
    "decimal": ["(-{decimal})", "MOD({decimal}, 1)"],
    "double": ["(-{double})"],
    "time": [("CAST({timestamp} AS TIME)", "date_trunc('second', {0})::TIME")],
}

LARGE = Language(
    grammar=WORDS | _GRAMMAR,
    expressions={name: rules + _ADDED.get(name, []) for name, rules in EXPRESSIONS.items()},
    literals=LITERALS | {"int": [*LITERALS["int"], "40", "299", "2048", "5000", "11000"]},
    y_types=ORDERED_TYPES,
    relation_keys=("id", "k"),
    table_keys=("id", "k"),
    computed_share=0.3,
).without(_UNWANTED)
