//! Finds what shows that a query is Flink SQL and not HiveQL.
//!
//! A failed translation does not show it, because the translator also refuses some valid HiveQL.

use thalweg_graph::lexer::{Kind, Token, tokens};

/// The functions of the default dialect that Hive 4 lacks.
const FUNCTIONS: &str = "any_value approx_count_distinct array_agg array_concat array_prepend array_reverse \
    array_sort atan2 bool_and bool_or btrim cardinality collect convert_tz cot current_row_timestamp \
    current_watermark dayofyear element endswith every from_base64 group_id grouping_id ifnull inet_aton \
    inet_ntoa is_alpha is_decimal is_digit json json_array json_arrayagg json_exists json_object \
    json_objectagg json_query json_quote json_string json_unquote json_value left listagg map_entries \
    map_from_arrays map_union now nth_value overlay proctime rand_integer regexp_count regexp_extract_all \
    regexp_instr regexp_substr right row session sha224 sha256 sha384 sha512 single_value split_index \
    startswith timestampadd timestampdiff to_base64 to_timestamp to_timestamp_ltz translate3 truncate \
    try_cast url_decode url_encode week";

const PHRASES: [&str; 12] = [
    "ARRAY [",
    "MAP [",
    "AS TIMESTAMP (",
    "AS TIMESTAMP_LTZ (",
    "AS VARCHAR )",
    "FETCH FIRST",
    "FETCH NEXT",
    "FILTER ( WHERE",
    "IS JSON",
    "IS NOT JSON",
    "LATERAL (",
    "SIMILAR TO",
];

/// Returns whether Hive would refuse a statement for its syntax, or for a function that no user has declared.
pub(super) fn is_flink_only(text: &str, is_declared: &dyn Fn(&str) -> bool) -> bool {
    let mut tokens = tokens(text);
    tokens.retain(|token| !matches!(token.kind, Kind::Space | Kind::Comment));
    // The token before each open parenthesis.
    let mut calls = Vec::new();
    (1..tokens.len()).any(|index| {
        let before = tokens[index - 1].text;
        let rest = &tokens[index..];
        match rest[0].text {
            "(" => calls.push(before),
            ")" => _ = calls.pop(),
            _ => {}
        }
        let is_operand = is_any(before, "DISTINCT")
            || calls.last().is_some_and(|call| is_any(call, "EXTRACT SUBSTR SUBSTRING TRIM"));
        let reads_file = is_any(rest[0].text, "FROM JOIN")
            && rest.get(1).is_some_and(|next| next.kind == Kind::Text)
            && !is_operand;
        // After these tokens, a name is that of a table with its columns.
        let calls_function = starts_with(&rest[1..], "(")
            && is_any(rest[0].text, FUNCTIONS)
            && !is_any(before, ") AS EXISTS INTO TABLE VIEW WITH")
            && !is_declared(rest[0].text);
        before != "." && (reads_file || calls_function || starts_clause(rest))
    })
}

fn starts_clause(rest: &[Token<'_>]) -> bool {
    // Hive's time travel takes a constant, and a temporal join a column.
    let is_temporal_join = starts_with(rest, "SYSTEM_TIME AS OF")
        && matches!(&rest[3..], [time, next, ..] if matches!(time.kind, Kind::Word | Kind::Name)
            && !is_any(time.text, "CASE CURRENT_DATE CURRENT_TIMESTAMP")
            && next.kind != Kind::Text
            && next.text != "(");
    let is_table_function = starts_with(rest, "TABLE (") && !starts_with(rest, "TABLE ( VALUES");
    is_temporal_join || is_table_function || PHRASES.iter().any(|phrase| starts_with(rest, phrase))
}

fn starts_with(tokens: &[Token<'_>], phrase: &str) -> bool {
    let mut tokens = tokens.iter();
    phrase.split(' ').all(|word| tokens.next().is_some_and(|token| token.text.eq_ignore_ascii_case(word)))
}

fn is_any(text: &str, words: &str) -> bool {
    words.split(' ').any(|word| word.eq_ignore_ascii_case(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_hiveql_is_never_taken_for_flink_sql() {
        for (query, expected) in [
            ("SELECT ARRAY[1]", true),
            ("SELECT trim(a) FROM 'a.csv'", true),
            ("SELECT TO_TIMESTAMP_LTZ(n, 3) FROM t", true),
            ("SELECT * FROM o JOIN r FOR SYSTEM_TIME AS OF o.at ON o.k = r.k", true),
            ("SELECT * FROM t, LATERAL TABLE(f(a))", true),
            ("SELECT * FROM r FOR SYSTEM_TIME AS OF TIMESTAMP '2024-01-01 00:00:00'", false),
            ("SELECT extract(year FROM '2024-01-01'), a IS DISTINCT FROM 'b' FROM t", false),
            ("INSERT INTO week (a) SELECT collect(a), db.now(), 'ARRAY[' FROM t -- now()", false),
        ] {
            assert_eq!(is_flink_only(query, &|name| name == "collect"), expected, "{query}");
        }
    }
}
