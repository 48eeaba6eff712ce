"""What functions.py measures: the input, and each function, cast and operator in the SQL of both engines."""

from dataclasses import dataclass

WORDS = "the quick pending deposits sleep among final ironic requests and special packages wake boldly so on"

# `r1` to `r4` are random numbers. Few values repeat, so that no engine computes on a dictionary alone.
INPUT = f"""
    WITH random AS (
        SELECT range AS id, {", ".join(f"(hash(range * 4 + {n}) >> 2)::BIGINT AS r{n}" for n in (1, 2, 3, 4))}
        FROM range($rows)
    )
    SELECT
        id, r1 % 100000000 AS n, (r2 % 1000 + 1)::INT AS i, (r3 % 1000)::INT AS k, r4 % 10000 AS part,
        r1 % 3 AS k1, r2 % 7 AS k2, r3 % 11 AS k3, r4 % 5 AS k4,
        CASE WHEN r4 % 4 > 0 THEN r2 % 100000000 END AS maybe, r3 % 2 = 0 AS flag,
        (n + 1) / 70001 AS x, r2 % 1000003 / 1000003 AS u,
        ((r3 % 10000000) * 0.01)::DECIMAL(15, 2) AS price, (r4 % 50 + 1)::DECIMAL(15, 2) AS quantity,
        DATE '1992-01-01' + (r1 % 10000)::INT AS d, d + (r2 % 400)::INT AS d2,
        make_timestamp_ms(1600000000000 + id * 1009)::TIMESTAMP_MS AS ts,
        make_timestamp_ms(1700000000000 + r3 % 100000000000)::TIMESTAMP_MS AS ts2,
        [{WORDS.split()}[(r4 >> (4 * j)) % 16 + 1] for j in range(5)] AS words,
        array_to_string(words, ' ') AS s, words[1] || n % 100000 AS w, '  ' || s || ' ' AS padded,
        n::TEXT AS n_text, x::TEXT AS x_text, price::TEXT AS price_text, flag::TEXT AS flag_text,
        d::TEXT AS d_text, strftime(ts2, '%Y-%m-%d %H:%M:%S') AS ts_text, strftime(d, '%d.%m.%Y') AS dotted,
        encode(s) AS bytes, to_base64(bytes) AS base64_text, hex(s) AS hex_text, url_encode(s) AS escaped,
        concat_ws('.', r1 % 256, r2 % 256, r3 % 256, r4 % 256) AS ip,
        'a=' || i || ',b=' || w || ',c=' || n AS pairs, to_json(s)::TEXT AS quoted,
        'https://example.com/' || w || '/item.htm?query=1&channel_id=' || n AS url,
        json_object('id', n, 'name', w, 'tags', words[:2], 'at', {{'x': i, 'y': k}})::TEXT AS doc,
        [((r1 >> (5 * j)) % 20)::INT for j in range(5)] AS ints,
        [((r2 >> (5 * j)) % 20)::INT for j in range(3)] AS ints2, [i] AS single, [i, i + 1, i + 2] AS ids,
        MAP {{'a': i, 'b': k}} AS m, MAP {{'b': i, 'c': k}} AS m2
    FROM random"""


@dataclass(frozen=True)
class Kind:
    """How each engine sums up a result `{}` cheaply, and how it shows one for the comparison."""

    total: tuple[str, str]
    shown: tuple[str, str] = ("{}", "{}")


NUMBER = Kind(("SUM({})", "SUM({})"))
# A maximum could be taken from the statistics of the file.
TIME = Kind(("SUM(DAYOFMONTH({}))", "SUM(dayofmonth({}))"))
BOOLEAN = Kind(("SUM(CAST({} AS INT))", "SUM(CAST({} AS INT))"))
TEXT = Kind(("SUM(CHAR_LENGTH({}))", "SUM(length({}))"))
BYTES = Kind(("COUNT({})", "SUM(octet_length({}))"), ("HEX({})", "hex({})"))
ARRAY = Kind(("SUM(CARDINALITY({}))", "SUM(len({}))"), ("ARRAY_JOIN({}, '|')", "array_to_string({}, '|')"))
SET = Kind(ARRAY.total, ("ARRAY_JOIN(ARRAY_SORT({}), '|')", "array_to_string(list_sort({}), '|')"))
ENTRIES = Kind(ARRAY.total, ("CARDINALITY({})", "len({})"))
MAP = Kind(("SUM(CARDINALITY({}))", "SUM(cardinality({}))"), ("CARDINALITY({})", "cardinality({})"))
SIZE = Kind(TEXT.total, ("CHAR_LENGTH({})", "length({})"))

SAME = "the same SQL"


@dataclass(frozen=True)
class Case:
    """An expression over the table `t`. Its name starts with the function that it stands for."""

    name: str
    kind: Kind
    ours: str
    # `None` if DuckDB has nothing like it.
    duckdb: str | None = SAME
    # The rest of the query.
    source: str = "FROM t"
    is_random: bool = False
    # Whether the work for a row stays the same if the input is read several times.
    can_repeat: bool = True


def calls(kind: Kind, *written: str | tuple[str, str | None]) -> list[Case]:
    """Makes cases of calls, which are named after their outermost function."""
    pairs = [(call, SAME) if isinstance(call, str) else call for call in written]
    return [Case(ours.partition("(")[0], kind, ours, theirs) for ours, theirs in pairs]


def cast(name: str, kind: Kind, value: str, target: str) -> Case:
    return Case(f"CAST {name}", kind, f"CAST({value} AS {target})")


def grouped(name: str, kind: Kind, ours: str, theirs: str | None = SAME, can_repeat: bool = True) -> Case:
    return Case(name, kind, ours, theirs, "FROM t GROUP BY k", can_repeat=can_repeat)


def over(name: str, call: str, window: str = "PARTITION BY part ORDER BY d, id") -> Case:
    return Case(name, NUMBER, f"{call} OVER ({window})", can_repeat=False)


CHANNEL = "'(&|^)channel_id=([^&]*)'"
STRINGS = [
    *calls(NUMBER, "ASCII(s)", "CHAR_LENGTH(s)", "INSTR(s, 'the')", "POSITION('e' IN s)"),
    *calls(
        NUMBER,
        ("LOCATE('special', s)", "strpos(s, 'special')"),
        ("INET_ATON(ip)", None),
        ("REGEXP_COUNT(s, '[aeiou]+')", "len(regexp_extract_all(s, '[aeiou]+'))"),
        ("REGEXP_INSTR(s, 'p[a-z]+')", None),
    ),
    *calls(TEXT, "BIN(n)", "CHR(65 + k % 26)", "CONCAT(s, '-', w)", "CONCAT_WS('-', s, w)", "HEX(s)"),
    *calls(TEXT, "LEFT(s, 14)", "RIGHT(s, 14)", "LOWER(s)", "UPPER(s)", "REVERSE(s)", "SUBSTRING(s, 3, 8)"),
    *calls(TEXT, "LPAD(w, 20, 'x')", "RPAD(w, 20, 'xy')", "LTRIM(padded)", "RTRIM(padded)", "TRIM(padded)"),
    *calls(TEXT, "REPEAT(w, 3)", "REPLACE(s, 'e', 'EE')", "TRANSLATE(s, 'aeiou', 'AEI')"),
    *calls(TEXT, "OVERLAY(s PLACING 'xx' FROM 3 FOR 4)", "PRINTF('%s: %d', w, n)"),
    *calls(TEXT, "URL_DECODE(escaped)", "URL_ENCODE(pairs)"),
    *calls(
        TEXT,
        ("DECODE(`bytes`, 'UTF-8')", "decode(bytes)"),
        ("ELT(k % 2 + 1, s, w)", "CASE k % 2 + 1 WHEN 1 THEN s WHEN 2 THEN w END"),
        ("FROM_BASE64(base64_text)", "decode(from_base64(base64_text))"),
        ("TO_BASE64(s)", "to_base64(encode(s))"),
        ("INET_NTOA(n)", "concat_ws('.', n >> 24, (n >> 16) & 255, (n >> 8) & 255, n & 255)"),
        ("INITCAP(s)", None),
        ("PARSE_URL(url, 'HOST')", None),
        "REGEXP_EXTRACT(s, '([a-z]+) ([a-z]+)', 2)",
        ("REGEXP_REPLACE(s, '[aeiou]+', '-')", "regexp_replace(s, '[aeiou]+', '-', 'g')"),
        ("REGEXP_SUBSTR(s, 'p[a-z]+')", "regexp_extract(s, 'p[a-z]+')"),
        ("SPLIT_INDEX(s, ' ', 2)", "split_part(s, ' ', 3)"),
    ),
    *calls(
        BOOLEAN,
        ("STARTSWITH(s, w)", "starts_with(s, w)"),
        ("ENDSWITH(s, 'ly')", "ends_with(s, 'ly')"),
        ("IS_ALPHA(w)", "regexp_full_match(w, '\\pL+')"),
        ("IS_DIGIT(n_text)", "regexp_full_match(n_text, '\\pN+')"),
        ("IS_DECIMAL(x_text)", "TRY_CAST(x_text AS DOUBLE) IS NOT NULL"),
        ("REGEXP(s, 'sp.*ts')", "regexp_matches(s, 'sp.*ts')"),
    ),
    *calls(BYTES, ("ENCODE(s, 'UTF-8')", "encode(s)"), "UNHEX(hex_text)"),
    *calls(ARRAY, "REGEXP_EXTRACT_ALL(s, '([a-z])e', 1)", "SPLIT(s, ' ')"),
    *calls(MAP, ("STR_TO_MAP(pairs)", None)),
    Case("UUID", TEXT, "UUID()", "uuid()::TEXT", is_random=True),
    Case("HEX of an integer", TEXT, "HEX(n)"),
    Case("PRINTF of a double", TEXT, "PRINTF('%.3f', x)"),
    Case("REGEXP_EXTRACT from a URL", TEXT, f"REGEXP_EXTRACT(url, {CHANNEL}, 2)"),
    Case("||", TEXT, "s || '-' || w"),
    Case("LIKE", BOOLEAN, "s LIKE '%special%requests%'"),
    Case("SIMILAR TO", BOOLEAN, "s SIMILAR TO '%(special|final)%'", "s SIMILAR TO '.*(special|final).*'"),
]

MATH = [
    *calls(NUMBER, *(f"{name}(u)" for name in ["ACOS", "ASIN", "ATAN", "COSH", "SINH", "TANH", "EXP"])),
    *calls(
        NUMBER,
        *(
            f"{name}(x)"
            for name in ["COS", "COT", "SIN", "TAN", "DEGREES", "RADIANS", "LN", "LOG10", "LOG2", "SQRT"]
        ),
    ),
    *calls(NUMBER, "ABS(n - 500)", "SIGN(n - 500)", "ATAN2(x, u)", "LOG(3, x)", "POWER(x, u)", "MOD(n, 7)"),
    *calls(NUMBER, "CEIL(x)", "FLOOR(x)", "ROUND(x, 2)", ("TRUNCATE(x, 2)", "trunc(x, 2)")),
    Case("CEIL of a decimal", NUMBER, "CEIL(price)"),
    Case("FLOOR of a decimal", NUMBER, "FLOOR(price)"),
    Case("ROUND of a decimal", NUMBER, "ROUND(price, 1)"),
    Case("TRUNCATE of a decimal", NUMBER, "TRUNCATE(price, 1)", "trunc(price, 1)"),
    Case("RAND", NUMBER, "RAND() * i", "random() * i", is_random=True),
    Case("RAND_INTEGER", NUMBER, "RAND_INTEGER(i)", "floor(random() * i)::INT", is_random=True),
    Case("integer arithmetic", NUMBER, "n * 3 + id - i"),
    Case("double arithmetic", NUMBER, "x * u + x / 3"),
    Case("decimal product", NUMBER, "price * (1 - quantity) * (1 + quantity)"),
    Case("decimal quotient", NUMBER, "price / quantity"),
]

TIMES = [
    *calls(
        NUMBER, *(f"{name}(d)" for name in ["YEAR", "QUARTER", "MONTH", "WEEK", "DAYOFMONTH", "DAYOFYEAR"])
    ),
    *calls(NUMBER, "HOUR(ts2)", "MINUTE(ts2)", "SECOND(ts2)", "EXTRACT(YEAR FROM ts2)"),
    *calls(
        NUMBER,
        ("DAYOFWEEK(d)", "dayofweek(d) + 1"),
        ("TIMESTAMPDIFF(DAY, d, d2)", "date_diff('day', d, d2)"),
        ("UNIX_TIMESTAMP(ts_text)", "epoch(ts_text::TIMESTAMP)"),
    ),
    *calls(
        TEXT,
        ("DATE_FORMAT(ts2, 'yyyy-MM-dd HH:mm')", "strftime(ts2, '%Y-%m-%d %H:%M')"),
        ("FROM_UNIXTIME(n)", "strftime(make_timestamp(n * 1000000), '%Y-%m-%d %H:%M:%S')"),
        (
            "CONVERT_TZ(ts_text, 'UTC', 'Europe/Paris')",
            "timezone('Europe/Paris', timezone('UTC', ts_text::TIMESTAMP))::TEXT",
        ),
    ),
    *calls(
        TIME,
        ("TIMESTAMPADD(MINUTE, i, ts2)", "ts2 + to_minutes(i)"),
        ("TO_DATE(dotted, 'dd.MM.yyyy')", "strptime(dotted, '%d.%m.%Y')::DATE"),
        ("TO_TIMESTAMP(ts_text)", "ts_text::TIMESTAMP"),
        ("TO_TIMESTAMP_LTZ(n, 3)", "make_timestamp_ms(n)"),
    ),
    Case("DATE_FORMAT in time order", TEXT, "DATE_FORMAT(ts, 'yyyy-MM-dd')", "strftime(ts, '%Y-%m-%d')"),
    Case("TIMESTAMPADD of months", TIME, "TIMESTAMPADD(MONTH, i, ts2)", "ts2 + to_months(i)"),
    Case("TIMESTAMPDIFF in seconds", NUMBER, "TIMESTAMPDIFF(SECOND, ts, ts2)", "date_sub('second', ts, ts2)"),
    Case("TIMESTAMPDIFF in months", NUMBER, "TIMESTAMPDIFF(MONTH, ts, ts2)", "date_sub('month', ts, ts2)"),
    Case("FLOOR to an hour", TIME, "FLOOR(ts2 TO HOUR)", "date_trunc('hour', ts2)"),
    Case("FLOOR to a month", TIME, "FLOOR(ts2 TO MONTH)", "date_trunc('month', ts2)"),
    Case("timestamp + interval", TIME, "ts2 + INTERVAL '3' HOUR"),
]

CHOICES = [
    *calls(NUMBER, "COALESCE(maybe, n)", "IFNULL(maybe, 0)", "NULLIF(k, i)", "IF(flag, n, id)"),
    *calls(NUMBER, "GREATEST(i, k)", "LEAST(i, k)"),
    Case("CASE", TEXT, "CASE WHEN k < 300 THEN s WHEN k < 600 THEN w ELSE 'other' END"),
    Case("IN", BOOLEAN, "k IN (1, 10, 100, 200, 500)"),
]

CASTS = [
    cast("integer to text", TEXT, "n", "STRING"),
    cast("double to text", TEXT, "x + 1", "STRING"),
    cast("decimal to text", TEXT, "price", "STRING"),
    cast("boolean to text", SIZE, "flag", "STRING"),
    cast("date to text", TEXT, "d", "STRING"),
    Case("CAST timestamp to text", TEXT, "CAST(ts2 AS STRING)", "strftime(ts2, '%Y-%m-%d %H:%M:%S.%g')"),
    cast("array to text", TEXT, "ints", "STRING"),
    cast("text to integer", NUMBER, "n_text", "BIGINT"),
    cast("text to double", NUMBER, "x_text", "DOUBLE"),
    cast("text to decimal", NUMBER, "price_text", "DECIMAL(15, 2)"),
    cast("text to boolean", BOOLEAN, "flag_text", "BOOLEAN"),
    cast("text to date", TIME, "d_text", "DATE"),
    cast("text to timestamp", TIME, "ts_text", "TIMESTAMP(3)"),
    Case("CAST text to VARCHAR(n)", TEXT, "CAST(s AS VARCHAR(20))", "left(s, 20)"),
    Case("CAST integer to a narrower one", NUMBER, "CAST(CAST(n AS INT) AS BIGINT)", "n::INT"),
    cast("integer to double", NUMBER, "n", "DOUBLE"),
    cast("integer to decimal", NUMBER, "n", "DECIMAL(15, 2)"),
    Case("CAST double to integer", NUMBER, "CAST(x AS BIGINT)", "trunc(x)::BIGINT"),
    cast("double to decimal", NUMBER, "x", "DECIMAL(15, 2)"),
    Case("CAST decimal to integer", NUMBER, "CAST(price AS BIGINT)", "trunc(price)::BIGINT"),
    cast("decimal to double", NUMBER, "price", "DOUBLE"),
    cast("decimal to a smaller scale", NUMBER, "price", "DECIMAL(12, 1)"),
    cast("date to timestamp", TIME, "d", "TIMESTAMP(3)"),
    cast("timestamp to date", TIME, "ts2", "DATE"),
    Case("TRY_CAST", NUMBER, "TRY_CAST(w AS INT)"),
]

JSON = [
    Case("IS_JSON", BOOLEAN, "doc IS JSON", "json_valid(doc)"),
    Case("JSON", SIZE, "JSON_ARRAY(JSON(doc))", "json_array(json(doc))"),
    *calls(BOOLEAN, "JSON_EXISTS(doc, '$.at.x')"),
    *calls(
        TEXT,
        "JSON_ARRAY(n, w)",
        ("JSON_OBJECT('a' VALUE n, 'b' VALUE w)", "json_object('a', n, 'b', w)"),
        ("JSON_QUERY(doc, '$.tags')", "json_extract(doc, '$.tags')"),
        "JSON_QUOTE(s)",
        ("JSON_STRING(ints)", "to_json(ints)"),
        ("JSON_UNQUOTE(quoted)", "json_extract_string(quoted, '$')"),
        ("JSON_VALUE(doc, '$.name')", "json_extract_string(doc, '$.name')"),
    ),
]

HASHES = [
    *calls(TEXT, "MD5(s)", "SHA1(s)", "SHA256(s)", ("SHA2(s, 256)", "sha256(s)")),
    *calls(TEXT, ("SHA224(s)", None), ("SHA384(s)", None), ("SHA512(s)", None)),
]

COLLECTIONS = [
    *calls(ARRAY, "ARRAY_APPEND(ints, i)", "ARRAY_CONCAT(ints, ints2)", "ARRAY_REVERSE(ints)"),
    *calls(ARRAY, "ARRAY_SLICE(ints, 2, 4)", "ARRAY_SORT(ints)", "MAP_KEYS(m)", "MAP_VALUES(m)"),
    *calls(
        ARRAY,
        ("ARRAY_PREPEND(ints, i)", "list_prepend(i, ints)"),
        ("ARRAY_REMOVE(ints, 7)", "list_filter(ints, lambda v: v <> 7)"),
    ),
    *calls(
        SET,
        "ARRAY_DISTINCT(ints)",
        "ARRAY_INTERSECT(ints, ints2)",
        ("ARRAY_UNION(ints, ints2)", "list_distinct(ints || ints2)"),
        ("ARRAY_EXCEPT(ints, ints2)", "list_distinct(list_filter(ints, lambda v: v NOT IN ints2))"),
    ),
    *calls(
        NUMBER,
        ("ARRAY_MAX(ints)", "list_max(ints)"),
        ("ARRAY_MIN(ints)", "list_min(ints)"),
        ("ARRAY_POSITION(ints, 7)", "coalesce(list_position(ints, 7), 0)"),
        ("CARDINALITY(ints)", "len(ints)"),
        ("ELEMENT(single)", "single[1]"),
    ),
    *calls(BOOLEAN, "ARRAY_CONTAINS(ints, 7)"),
    *calls(TEXT, ("ARRAY_JOIN(words, '-')", "array_to_string(words, '-')")),
    *calls(ENTRIES, "MAP_ENTRIES(m)"),
    *calls(
        MAP, ("MAP_FROM_ARRAYS(ids, ints2)", "map(ids, ints2)"), ("MAP_UNION(m, m2)", "map_concat(m, m2)")
    ),
    Case("ARRAY[a, b]", ARRAY, "ARRAY[i, k]"),
    Case("array[index]", NUMBER, "ints[2]"),
    Case("map[key]", NUMBER, "m['b']"),
]

AGGREGATES = [
    *(grouped(name, NUMBER, f"{name}(n)") for name in ("SUM", "MIN", "MAX")),
    *(
        grouped(name, NUMBER, f"{name}(x)")
        for name in ["AVG", "STDDEV_POP", "STDDEV_SAMP", "VAR_POP", "VAR_SAMP"]
    ),
    grouped("COUNT", NUMBER, "COUNT(maybe)"),
    grouped("COUNT DISTINCT", NUMBER, "COUNT(DISTINCT part)", can_repeat=False),
    grouped("SUM of decimals", NUMBER, "SUM(price)"),
    grouped("MAX of texts", TEXT, "MAX(s)"),
    grouped("FIRST_VALUE", NUMBER, "FIRST_VALUE(n)", "first(n)"),
    grouped("LAST_VALUE", NUMBER, "LAST_VALUE(n)", "last(n)"),
    grouped("PERCENTILE", NUMBER, "PERCENTILE(x, 0.9)", "quantile_cont(x, 0.9)", can_repeat=False),
    *(
        grouped(name, NUMBER, f"{name}(0.9) WITHIN GROUP (ORDER BY x)", can_repeat=False)
        for name in ("PERCENTILE_CONT", "PERCENTILE_DISC")
    ),
    *(grouped(name, NUMBER, f"{name}(x, u)") for name in ("COVAR_POP", "COVAR_SAMP")),
    grouped("CORR", NUMBER, "CORR(x, u)", "nullif(corr(x, u), 'nan')"),
    *(grouped(name, BOOLEAN, f"{name}(flag)") for name in ("BOOL_AND", "BOOL_OR")),
    grouped("ARRAY_AGG", SET, "ARRAY_AGG(n)", can_repeat=False),
    grouped("COLLECT", MAP, "COLLECT(k3)", "histogram(k3)", can_repeat=False),
    grouped("LISTAGG", SIZE, "LISTAGG(w)", can_repeat=False),
    grouped("JSON_ARRAYAGG", SIZE, "JSON_ARRAYAGG(n)", "json_group_array(n)", can_repeat=False),
    grouped(
        "JSON_OBJECTAGG", SIZE, "JSON_OBJECTAGG(s || id VALUE i)", "json_group_object(s || id, i)", False
    ),
    Case("APPROX_COUNT_DISTINCT", NUMBER, "APPROX_COUNT_DISTINCT(n)", SAME, "FROM t GROUP BY k3", True),
    Case("SINGLE_VALUE", NUMBER, "SINGLE_VALUE(n)", "first(n)", "FROM t GROUP BY id", can_repeat=False),
    Case("GROUPING", NUMBER, "GROUPING(k1, k2) + COUNT(*)", SAME, "FROM t GROUP BY ROLLUP (k1, k2)"),
]

RANKED = "SELECT n, ROW_NUMBER() OVER (PARTITION BY part ORDER BY n DESC) AS place FROM t"
OPERATORS = [
    *(over(name, f"{name}()") for name in ["ROW_NUMBER", "RANK", "DENSE_RANK", "PERCENT_RANK", "CUME_DIST"]),
    over("NTILE", "NTILE(4)"),
    over("LAG", "LAG(n)"),
    over("LEAD", "LEAD(n)"),
    over("NTH_VALUE", "NTH_VALUE(n, 2)"),
    over("running SUM", "SUM(quantity)", "PARTITION BY part ORDER BY id"),
    over("ranking of texts", "ROW_NUMBER()", "ORDER BY s"),
    over("a window over all rows", "SUM(n)", ""),
    Case(
        "the three highest rows of each key",
        NUMBER,
        "n",
        SAME,
        f"FROM ({RANKED}) r WHERE place <= 3",
        False,
        False,
    ),
    Case("CUBE of four columns", NUMBER, "SUM(n)", SAME, "FROM t GROUP BY CUBE (k1, k2, k3, k4)"),
    grouped(
        "300 aggregates",
        NUMBER,
        " + ".join(f"({' + '.join(f'MAX(n % {a * 15 + b + 2})' for b in range(15))})" for a in range(20)),
    ),
]

SCANS = [
    Case("scan of integers", NUMBER, "n"),
    Case("scan of doubles", NUMBER, "x"),
    Case("scan of decimals", NUMBER, "price"),
    Case("scan of dates", TIME, "d2"),
]

FAMILIES = {
    "Scan": SCANS,
    "String": STRINGS,
    "Math": MATH,
    "Temporal": TIMES,
    "Conditional": CHOICES,
    "Cast": CASTS,
    "JSON": JSON,
    "Hash": HASHES,
    "Collection": COLLECTIONS,
    "Aggregate": AGGREGATES,
    "Operator": OPERATORS,
}

# The functions of docs/sql/functions.md that have no case, by reason.
UNMEASURED = {
    "another name": "BTRIM CEILING CHARACTER_LENGTH EVERY GROUPING_ID STDDEV SUBSTR TRANSLATE3 VARIANCE",
    "no answer to compare": "ANY_VALUE",
    "one value for a query": "CURRENT_DATABASE E GROUP_ID PI SOURCE_WATERMARK TYPEOF",
    "one value for a batch": "CURRENT_DATE CURRENT_ROW_TIMESTAMP CURRENT_TIME CURRENT_TIMESTAMP "
    "CURRENT_WATERMARK LOCALTIME LOCALTIMESTAMP NOW PROCTIME",
}
