"""The grammar of values and expressions. `generator.py` describes the notation.

Answers must not depend on the order of evaluation. So no expression can fail, numbers stay far from overflow,
and floats are small binary fractions, whose sums are exact.
"""

# SQL for all engines, or a pair of Flink's SQL and DuckDB's. `None` means that DuckDB has no equivalent.
Rule = str | tuple[str, str | None]
Grammar = dict[str, list[Rule]]

# The name of each type in Flink and in DuckDB.
TYPES = {
    "int": ("INT", "INT"),
    "small": ("SMALLINT", "SMALLINT"),
    "long": ("BIGINT", "BIGINT"),
    "decimal": ("DECIMAL(12, 2)", "DECIMAL(12, 2)"),
    "float": ("FLOAT", "FLOAT"),
    "double": ("DOUBLE", "DOUBLE"),
    "string": ("STRING", "TEXT"),
    "bool": ("BOOLEAN", "BOOLEAN"),
    "date": ("DATE", "DATE"),
    "time": ("TIME", "TIME"),
    "timestamp": ("TIMESTAMP(3)", "TIMESTAMP"),
    "instant": ("TIMESTAMP_LTZ(3)", "TIMESTAMP"),
    "bytes": ("BYTES", "BLOB"),
    "array": ("ARRAY<INT>", "INT[]"),
    "row": ("ROW<n INT, s STRING>", "STRUCT(n INT, s TEXT)"),
    "rows": ("ARRAY<ROW<n INT, s STRING>>", "STRUCT(n INT, s TEXT)[]"),
    "map": ("MAP<STRING, INT>", "MAP(TEXT, INT)"),
}
ORDERED_TYPES = [name for name in TYPES if name not in ("bytes", "array", "row", "rows", "map")]
COMPARABLE_TYPES = [*ORDERED_TYPES, "bytes", "array", "row"]

_TIMESTAMPS = ["2024-02-29 23:59:59.999", "2024-03-01 00:00:00.000", "1999-12-31 12:30:15.250"]

# Few values per type, so that duplicates and matches are common.
LITERALS: Grammar = {
    "int": ["1", "0", "2", "3", "(-2)"],
    "small": [f"CAST({number} AS SMALLINT)" for number in (1, 0, -7, 120)],
    "long": [f"CAST({number} AS BIGINT)" for number in (1, 2, -5, 3_000_000_000)],
    "decimal": ["1.50", "0.00", "2.00", "(-0.05)", "19.99"],
    "float": [f"CAST({number} AS FLOAT)" for number in (1, 0.5, -2.25)],
    "double": ["1.5E0", "0E0", "2E0", "(-0.25E0)", "1E2"],
    "string": ["'a'", "''", "'b'", "'Ab c'", "'12'", "'né'", "'a_b%'", "'more than twelve bytes'"],
    "bool": ["TRUE", "FALSE"],
    "date": ["DATE '2024-02-29'", "DATE '2023-01-31'", "DATE '1999-12-31'"],
    "time": ["TIME '12:30:15'", "TIME '00:00:00'", "TIME '23:59:59'"],
    "timestamp": [f"TIMESTAMP '{text}'" for text in _TIMESTAMPS],
    "instant": [(f"CAST('{text}' AS TIMESTAMP_LTZ(3))", f"TIMESTAMP '{text}'") for text in _TIMESTAMPS],
    "bytes": [(f"CAST(x'{digits}' AS BYTES)", f"unhex('{digits}')") for digits in ("61", "6162", "00ff")],
    "array": [
        "ARRAY[1]",
        "ARRAY[1, 2]",
        "ARRAY[{int}, {int}, {int}]",
        ("ARRAY_REMOVE(ARRAY[1], 1)", "[]::INT[]"),
    ],
    "row": ["CAST(ROW(1, 'a') AS {row_type})", "CAST(ROW({int}, {string}) AS {row_type})"],
    "rows": ["ARRAY[{row}]", "ARRAY[{row}, {row}]"],
    "map": [
        ("MAP['a', {int}]", "map(['a'], [{0}])"),
        ("MAP['a', {int}, 'b', {int}]", "map(['a', 'b'], [{0}, {1}])"),
    ],
}

SPECIAL_FLOATS: Grammar = {
    name: [
        *(f"CAST('{text}' AS {name.upper()})" for text in ("NaN", "Infinity", "-Infinity", "-0.0")),
        f"(-CAST('NaN' AS {name.upper()}))",
    ]
    for name in ("float", "double")
}
# The first two have no result in DuckDB for NaN. The last tells -0.0 from 0.0, of which a group keeps either.
NOT_FOR_SPECIAL_FLOATS: list[Rule] = [
    ("CAST({double} AS INT)", "trunc({0})::INT"),
    "CAST({double} AS DECIMAL(12, 1))",
    ("CAST({T} AS STRING)", None),
]

# Rules for every type. `{same}` is that type.
CONDITIONALS: list[Rule] = [
    "CASE WHEN {bool} THEN {same} ELSE {same} END",
    "CASE {int} WHEN 1 THEN {same} WHEN 2 THEN {same} END",
    "COALESCE({same}, {same})",
]

EXPRESSIONS: Grammar = {
    "int": [
        "({int} + {int})",
        "({int} - {small})",
        "({int} * {int})",
        "({int} / 2)",
        "MOD({int}, 3)",
        "ABS({int})",
        "NULLIF({int}, {int})",
        "CAST({bool} AS INT)",
        "CHAR_LENGTH({string})",
        "POSITION('b' IN {string})",
        "CAST({array} AS {array_type})[2]",
        "CAST({map} AS {map_type})['b']",
        "CARDINALITY({map})",
        ("CARDINALITY({array})", "len({0})"),
        ("CAST({decimal} AS INT)", "trunc({0})::INT"),
        ("CAST({double} AS INT)", "trunc({0})::INT"),
        ("GREATEST({int}, {int})", "(greatest({0}, {1}) + 0 * {0} * {1})"),
        ("TRY_CAST({string} AS INT)", None),
        ("TIMESTAMPDIFF(DAY, {timestamp}, {timestamp})", "date_sub('day', {0}, {1})"),
    ],
    "small": ["CAST(MOD({int}, 100) AS SMALLINT)", "ABS({small})"],
    "long": [
        "({long} + {int})",
        "({long} / 3)",
        "CAST({int} AS BIGINT)",
        "EXTRACT({date_part} FROM {date})",
        "EXTRACT({date_part} FROM {timestamp})",
        "EXTRACT(MINUTE FROM {time})",
    ],
    "decimal": [
        "({decimal} + {decimal})",
        "({decimal} - {int})",
        "CAST({decimal} * {decimal} AS DECIMAL(12, 2))",
        "CAST({int} AS DECIMAL(12, 2))",
        "CAST({double} AS DECIMAL(12, 1))",
        "ROUND({decimal}, 1)",
        "FLOOR({decimal})",
        ("({decimal} / 3)", None),
    ],
    "float": ["({float} + {float})", "CAST({small} AS FLOAT)"],
    "double": [
        "({double} + {int})",
        "({double} - {double})",
        "({double} / 2)",
        "FLOOR({double})",
        "CAST({float} AS DOUBLE)",
    ],
    "string": [
        "({string} || {string})",
        "UPPER({string})",
        "TRIM(BOTH 'a' FROM {string})",
        "SUBSTRING({string} FROM 2 FOR 3)",
        "REPLACE({string}, 'a', {string})",
        "LPAD({string}, 3, '*')",
        "CONCAT_WS('-', {string}, {string})",
        "NULLIF({string}, {string})",
        "CAST({long} AS VARCHAR)",
        "CAST({date} AS STRING)",
        ("CAST({string} AS VARCHAR(2))", "left({0}, 2)"),
        ("REGEXP_REPLACE({string}, '[ab]+', '#')", "regexp_replace({0}, '[ab]+', '#', 'g')"),
        ("DATE_FORMAT({timestamp}, 'yyyy/MM/dd HH')", "strftime({0}, '%Y/%m/%d %H')"),
        ("CAST({T} AS STRING)", None),
    ],
    "bool": [
        "({T} {compare} {T})",
        "({int} {compare} {int})",
        "({number} {compare} {number})",
        "({T} IS {not}DISTINCT FROM {T} AND {bool})",
        "({T} {not}BETWEEN {T} AND {T})",
        "({T} {not}IN ({T}, {T}))",
        "({int} {not}IN (1, 2, 5, 7, {int}))",
        "({any} IS {not}NULL)",
        "({bool} AND {bool})",
        "({bool} OR {bool})",
        "(NOT {bool})",
        "({bool} IS {not}TRUE)",
        "({string} {not}LIKE {pattern})",
        ("ARRAY_CONTAINS({array}, 1)", "list_contains({0}, 1)"),
    ],
    "date": [
        "CAST({timestamp} AS DATE)",
        ("({date} + INTERVAL '1' MONTH)", "({0} + INTERVAL 1 MONTH)::DATE"),
        ("({date} - INTERVAL '30' DAY)", "({0} - 30)"),
    ],
    "time": ["NULLIF({time}, {time})"],
    "timestamp": [
        "({timestamp} + INTERVAL '90' MINUTE)",
        "({timestamp} - INTERVAL '1' YEAR)",
        "CAST({date} AS {timestamp_type})",
        "CAST({instant} AS {timestamp_type})",
        ("FLOOR({timestamp} TO HOUR)", "date_trunc('hour', {0})"),
        ("CAST({timestamp} AS TIMESTAMP(0))", "date_trunc('second', {0})"),
    ],
    "instant": ["CAST({timestamp} AS {instant_type})", "({instant} + INTERVAL '1' SECOND)"],
    "bytes": [("CAST({string} AS BYTES)", "encode({0})")],
    "array": [
        "ARRAY[{int}, {int}]",
        "MAP_VALUES({map})",
        "ARRAY_REVERSE({array})",
        ("ARRAY_DISTINCT({array})", None),
        ("ARRAY_CONCAT({array}, {array})", "CASE WHEN len({0}) + len({1}) >= 0 THEN {0} || {1} END"),
    ],
    "row": ["CAST(ROW({int}, {string}) AS {row_type})", "({rows})[1]"],
    "rows": ["ARRAY[{row}, {row}]"],
    "map": [("MAP['b', {int}]", "map(['b'], [{0}])")],
}

WORDS: Grammar = {
    "any": [f"{{{name}}}" for name in TYPES],
    "number": ["{int}", "{small}", "{long}", "{decimal}", "{double}"],
    "compare": ["=", "<>", "<", "<=", ">", ">="],
    "not": ["", "NOT "],
    "pattern": ["'a%'", "'%b%'", "'_'", "'%'", "'a!_%' ESCAPE '!'"],
    "date_part": ["YEAR", "QUARTER", "MONTH", "DAY", "DOY"],
    **{f"{name}_type": [spellings] for name, spellings in TYPES.items()},
}
