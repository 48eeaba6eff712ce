"""Generates typed expressions of HiveQL and Spark SQL over a table of edge values.

In a form, `$kind` stands for an operand of that kind, and `{a,b}` for each of the alternatives.
Semicolons and line ends separate forms.
"""

import random
import re

# The fields of a text table, separated by `|`. A row of NULLs is added.
COLUMNS = {
    "k INT": "0|1|2|-1|3|-2|5|2",
    "y TINYINT": r"1|-128|127|0|\N|7|-3|100",
    "h SMALLINT": r"-32768|7|0|32767|-15|\N|25|100",
    "i INT": r"7|0|-2147483648|2147483647|-7|20240131|\N|100",
    "l BIGINT": r"-1|9007199254740993|0|7|9223372036854775807|-9223372036854775808|1706695872|\N",
    "f FLOAT": r"1.1|\N|-2.5|0|16777216|0.001|7|100",
    "d DOUBLE": r"2.5|-0.5|\N|1e20|0|NaN|1.005|-1234567.125",
    "m DECIMAL(10,2)": r"7|-0.05|99999999.99|\N|2.5|0|-12.35|100",
    "w DECIMAL(28,10)": r"\N|0.0000000001|-1.5|123456789012345678.0123456789|7|1.1|0|100",
    "b BOOLEAN": r"true|false|true|\N|false|true|false|true",
    "s STRING": r"abc|| a B |a,b,,c|crème Ü|a:1,b:2|\N|ab",
    "n STRING": r"007|-1.50| 12 |1e3|x||3000000000|100",
    "v VARCHAR(5)": r"abc|ab |7|\N||B|a_c|ab",
    "c CHAR(4)": r"abc|ab|7|a|\N| b|abcd|ab",
    "dt DATE": r"2024-01-31|2024-02-29|1969-12-31|2021-01-03|\N|2024-12-30|1900-03-01|2024-03-10",
    "ts TIMESTAMP": "2024-01-31 00:00:00|2023-02-28 23:59:59.999999|1969-12-31 12:00:00.5|2024-03-10 03:30:00"
    r"|2024-11-03 00:30:00|\N|2000-01-01 10:11:12.012|2038-07-19 03:14:08",
    "ds STRING": "2024-01-31|2024-2-9|2024-03-31 10:11:12|2023-02-30|x||2024-07-01T01:02:03|1969-12-31 23:59:59.25",
    "j STRING": '{"a":1}|{"a":"x","b":[1,2.50]}|{"a":{"b":null}}|[{"a":1},{"a":2}]|{"a":|{"a":null}|{"b":[]}|7',
    "u STRING": "http://a.b/c?k=1&l=2#r|https://me@a.b:80|a.b/c|ftp://a/?k=|http://a/b%20c?l=a+b|x y||file:/a",
}

LEAVES = {
    "small": "k; k; k; 0; 1; 2; (-1)",
    "count": "0; 1; 2; 5",
    "digits": "0; 1; 3; -1",
    "integer": "y; h; i; l; i; k; 7; (-3); 100L",
    "decimal": "m; w; m; 2.5; 0.10",
    "real": "f; d; d; 1.5D",
    "exact": "$integer; $decimal",
    "number": "$integer; $decimal; $real",
    "numeric": "$number; $number; $number; $number; n; '7'",
    "narrow": "y; h; i; f; d; 7",
    "moderate": "k; y; h; m",
    "string": "s; s; s; n; 'ab'",
    "text": "$string; $string; $string; v; c",
    "part": "'a'; 'b'; ','; ''; s",
    "regex": r"'(a)'; '([a-c]+)'; '(\\d)'; '(,|:)'; '(\\s*)'; '^(.)'; '(\\w)$'",
    "boolean": "b; (k > 0)",
    "date": "dt; dt; dt; DATE '2024-01-31'",
    "timestamp": "ts",
    "temporal": "$date; $timestamp",
    "time": "$date; $timestamp; ds",
    "pattern": "'yyyy-MM-dd'; 'yyyyMMdd'; 'yyyy-MM-dd HH:mm:ss'; 'yy/M/d h a'; 'EEE MMM D'; 'HH:mm:ss.SSS'",
    "printable": "$number; $text; $temporal",
    "any": "$number; $number; $text; $temporal; $boolean",
    "strings": "split(s, ','); array(s, n, 'a')",
    "integers": "array(k, i, 2); array(k, 1)",
    "map": "map('a', s, 'b', n); str_to_map(s)",
    "compare": "=; <>; <; <=; >; >=; <=>",
    "sorted": "(ORDER BY k); (ORDER BY k DESC)",
    "unique": "(PARTITION BY b ORDER BY id)",
    "frame": "$sorted; $unique; (PARTITION BY b ORDER BY id ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING)"
    "; (ORDER BY k RANGE BETWEEN 1 PRECEDING AND CURRENT ROW)",
}

# The forms by the kind of their results. Those of `other` are never operands: most are inexact or of varying type.
SHARED = {
    "integer": """
        ($integer {+,-,*,%,&,|,^} $integer); ({-,~} $integer); ($integer DIV 3); {abs,negative,positive}($integer)
        CAST($numeric AS {TINYINT,SMALLINT,INT,BIGINT}); CAST($boolean AS INT); {floor,ceil}($real)
        {shiftleft,shiftright,shiftrightunsigned}($integer, $small); factorial($small); pmod($integer, $integer)
        {length,character_length,octet_length,ascii,crc32}($text); {instr,levenshtein}($text, $part)
        {locate,find_in_set}($part, $text); locate($part, $text, $small); hash($any); hash($any, $any)
        {year,quarter,month,weekofyear,day,dayofweek,hour,minute,second}($time); extract({year,week} FROM $temporal)
        datediff($time, $time); {unix_timestamp,to_unix_timestamp}($time); unix_timestamp(ds, 'yyyy-MM-dd')
        size({$strings,$map}); {array_min,array_max}($integers); $integers[$count]; {round,bround}($integer, $digits)
    """,
    "decimal": """
        ($decimal {+,-,*,/,%} $exact); ($integer {+,*,/,%} $decimal); {round,bround}($decimal, $digits)
        CAST($numeric AS DECIMAL({5,20}, {0,3})); {abs,floor,ceil,round}($decimal)
    """,
    "real": "($real {+,-,*,/,%} $numeric); CAST($numeric AS {FLOAT,DOUBLE}); {round,bround}($real, $digits)",
    "number": """
        ($numeric {+,-,*,/,%} $numeric); {abs,sign,floor,ceil,round}($numeric); (- $numeric); {pmod,mod}($number, $number)
        {coalesce,nvl}($number / $small, 0)
        {coalesce,nvl,greatest,least,nullif}($number, $number); if($boolean, $number, {$number,NULL})
        CASE $number WHEN $number THEN $number ELSE $number END; named_struct('a', $number).a
    """,
    "boolean": """
        ($number {=,<>,<,<=,>,>=,<=>} $number); ($text {=,<,>=} $text); ($time {=,<,>=} $time); (n $compare $narrow)
        ($narrow $compare {'7','2.5'}); ($boolean {AND,OR,=,<} $boolean); (NOT $boolean); ($any IS {,NOT} NULL)
        ($boolean IS {TRUE,NOT FALSE}); {isnull,isnotnull}($any); CAST({$number,$string} AS BOOLEAN)
        ($number {,NOT} BETWEEN $number AND $number); ($time BETWEEN $time AND $time); ($text BETWEEN 'a' AND $text)
        ($number {,NOT} IN ($number, 7, {0,2.5,NULL})); ($text IN ('ab', $text)); ($time IN ('2024-01-31', '2024-02-29'))
        ($text LIKE {'a%','_b',$string}); ($text RLIKE $regex); array_contains($strings, $part)
    """,
    "string": """
        CAST({$real,$decimal,$temporal,$any} AS STRING); {upper,lower,initcap,trim,ltrim,rtrim,reverse}($string)
        concat($string, $any); ($string || $printable); concat_ws($part, $text, {$text,$strings}); space($count)
        substr($printable, $small); substr($text, $small, $small); {lpad,rpad}($text, $count, $part)
        repeat($text, $small); {replace,translate}($text, $part, $part); substring_index($text, $part, $small)
        elt($small, $string, $string); regexp_replace($text, $regex, {'-','<$1>'}); regexp_extract($text, $regex, {0,1})
        {md5,sha1,hex}($string); sha2($string, 256); {hex,bin}($integer); conv(nullif(n, ''), {10,16}, {2,-10})
        base64(encode($string, 'UTF-8')); decode(encode($string, 'UTF-16BE'), 'UTF-16BE'); hex(unhex(n))
        hex(unbase64(md5($string))); hex(chr($integer)); format_number($number, $count); printf('%5s|%d', $string, i)
        date_format($time, $pattern); from_unixtime(i); from_unixtime(i, $pattern); $strings[$count]; $map['a']
        get_json_object(j, {'$','$.a','$.a.b','$.b[1]','$.b[*]','$[0].a'}); parse_url(u, {'HOST','PATH','QUERY'})
        parse_url(u, 'QUERY', 'k'); coalesce($printable, $string); if($boolean, $string, $printable)
        CASE WHEN $boolean THEN $printable WHEN $boolean THEN $string END
    """,
    "text": "CAST($any AS {CHAR,VARCHAR}(3)); {coalesce,greatest,least,nullif,concat}($text, $text); upper($text)",
    "date": "CAST($time AS DATE); to_date($time); {date_add,date_sub}($time, $small); ($date + INTERVAL '1' MONTH)",
    "timestamp": """
        CAST($time AS TIMESTAMP); ($timestamp {+,-} INTERVAL '5' {MONTH,DAY,HOUR,SECOND})
        {from_utc_timestamp,to_utc_timestamp}($time, {'Asia/Tokyo','Europe/Paris'})
    """,
    "time": """
        add_months($time, $small); last_day($time); next_day($time, 'MO'); trunc($time, {'MM','YEAR','QUARTER'})
        ($date - INTERVAL '1' DAY); {coalesce,greatest}($temporal, $temporal)
    """,
    "strings": "split($text, $regex); {sort_array,array_distinct}($strings); {map_keys,map_values}($map)",
    "integers": "{array_union,array_intersect,array_except}($integers, $integers); array_remove($integers, 2)",
    "other": """
        {exp,ln,log2,log10,sqrt,cbrt,sin,cos,tan,asin,acos,atan,degrees,radians}($numeric); {pi,e}()
        {pow,log}($number, $number); months_between($time, $time); width_bucket($moderate, 0, 10, 4)
        array($number, $number); map('a', $number, 'b', $number); struct($number, $string); str_to_map($string)
    """,
    "aggregate": """
        {count,min,max}({$any,$text,$number}); {sum,avg}({$moderate,i,l,$decimal,f,n}); count(*); variance(n)
        {stddev,stddev_pop,stddev_samp,variance,var_pop,var_samp}($moderate); percentile(h, {0.5,0.3})
        {corr,covar_pop,covar_samp,regr_count}($moderate, $moderate); percentile_approx($moderate, 0.5)
        sort_array({collect_list,collect_set}({$exact,abs(i),md5($string)})); {count,sum,avg}(DISTINCT k)
        concat_ws('|', sort_array({collect_list,collect_set}($string)), 'end'); sum(DISTINCT n)
    """,
    "window": """
        {rank,dense_rank,percent_rank,cume_dist}() OVER $sorted; {row_number(),ntile(3)} OVER $unique
        {lag,lead,first_value,last_value}({$any,abs(i)}) OVER $unique; {lag,lead}(i, 2, {0,k}) OVER $unique
        {first_value,last_value}($any, TRUE) OVER $unique; {count,min,max}({$any,$number}) OVER $frame
        {sum,avg}({$moderate,$decimal}) OVER $frame; stddev(k) OVER $frame; collect_list(abs(i)) OVER $unique
    """,
}

ONLY = {
    "hive": {
        "other": "trunc({i,m}, $digits); {floor_month,floor_week,floor_hour}($timestamp); mid($text, $small)"
    },
    "spark": {
        "integer": """
            try_cast($numeric AS INT); ($exact DIV $exact); CAST($timestamp AS BIGINT); {dayofyear,weekday}($time)
            {cardinality,array_size}($strings); array_position($integers, $small); date_part('DOW', $temporal)
        """,
        "number": "try_divide($number, $number); nanvl($real, $real); nvl2($any, $number, $number); rint($number)",
        "boolean": """
            ($text {=,<} $number); (n IN ($number, 7)); {startswith,endswith,contains}($text, $part); isnan($real)
            ($text ILIKE 'A%'); arrays_overlap($integers, $integers); map_contains_key($map, $part); (b = $integer)
        """,
        "string": """
            {left,right}($text, $small); btrim($text, $part); split_part($text, $part, {2,-1}); url_encode($text)
            url_decode(u); array_join($strings, $part); element_at($strings, {2,-1}); element_at($map, $part)
            to_json(named_struct('a', $any, 'b', $map)); CAST({$strings,$map} AS STRING); decode(k, 1, s, 2, n)
        """,
        "date": "make_date(2024, $small, y); to_date(ds, 'yyyy-M-d'); ($date {+,-} $small)",
        "timestamp": """
            date_trunc({'WEEK','HOUR','YEAR'}, $time); to_timestamp($time); timestampadd(MONTH, $small, $timestamp)
            {timestamp_seconds,timestamp_millis,timestamp}(i); CAST(m AS TIMESTAMP)
        """,
        "strings": """
            regexp_extract_all($text, $regex); {array_sort,array_compact,reverse}($strings); concat($strings, $strings)
            {array_append,array_prepend}($strings, $string); slice($strings, {1,-2}, $count)
        """,
        "integers": "sequence($small, $small); flatten(array($integers, $integers))",
        "map": "map_concat($map, map('z', s)); map_from_entries(map_entries($map))",
        "other": """
            {sinh,cosh,tanh,cot,log1p,expm1}($numeric); {atan2,hypot}($number, $number); extract(second FROM $timestamp)
            from_json(j, 'a STRING, b ARRAY<DOUBLE>'); map_from_arrays(array(1, 2), array($number, $number))
        """,
        "aggregate": """
            {count_if,bool_and,bool_or}($boolean); {min_by,max_by}($any, id); median($moderate); count($any, $any)
            approx_count_distinct(k); sum($integer) FILTER (WHERE $boolean)
            {percentile_cont,percentile_disc}(0.3) WITHIN GROUP (ORDER BY $moderate)
        """,
        "window": "nth_value($any, 2) OVER $unique; {lag,first,last}({$any,abs(i)}) IGNORE NULLS OVER $unique",
    },
}

SCALAR_KINDS = [kind for kind in SHARED | ONLY["spark"] if kind not in ("aggregate", "window")]


def table_text() -> str:
    """Returns the lines of the table, each with an `id` before its `COLUMNS`."""
    rows = zip(*([*fields.split("|"), r"\N"] for fields in COLUMNS.values()), strict=True)
    return "".join(f"{id}|{'|'.join(row)}\n" for id, row in enumerate(rows))


def expressions(dialect: str, kinds: list[str], seed: int) -> list[str]:
    """Returns one expression for each form of these kinds."""

    def forms(kind: str) -> list[str]:
        return _split(SHARED.get(kind, "")) + _split(ONLY[dialect].get(kind, ""))

    def fill(form: str, depth: int, chance: random.Random) -> str:
        def operand(kind: re.Match[str]) -> str:
            if depth > 0 and chance.random() < 0.15 and forms(kind[1]):
                return fill(chance.choice(forms(kind[1])), depth - 1, chance)
            return fill(chance.choice(_split(LEAVES[kind[1]])), depth, chance)

        return re.sub(r"\$([a-z]+)", operand, form)

    # Each form has its own sequence, so that a new form changes few other expressions.
    return [fill(form, 2, random.Random(f"{seed} {form}")) for kind in kinds for form in forms(kind)]


def _split(forms: str) -> list[str]:
    return [each for form in re.split("[;\n]", forms) if form.strip() for each in _expand(form.strip())]


def _expand(form: str) -> list[str]:
    if not (group := re.search("{(.*?)}", form)):
        return [form]
    return [each for choice in group[1].split(",") for each in _expand(form.replace(group[0], choice, 1))]
