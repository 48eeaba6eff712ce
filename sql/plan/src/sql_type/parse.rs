//! Parses SQL types. `sqlparser`'s own type grammar does not cover Flink's type names, defaults and nested
//! types.

use std::str::FromStr;

use sqlparser::{
    dialect::GenericDialect,
    parser::{Parser, ParserError},
    tokenizer::{Location, Span, Token, TokenWithSpan, Tokenizer},
};
use thalweg_graph::table::nearest;

use crate::words::{NOT_YET, take_word, take_words};

use super::{Element, IntervalKind, RowField, SqlType};

/// The limit on arrays, maps and rows within each other. Types are cloned and dropped on ordinary stacks.
pub const TYPE_DEPTH_MAX: usize = 100;
/// The length that makes `VARCHAR` a `STRING` and `VARBINARY` a `BYTES`.
const MAX_LENGTH: u64 = i32::MAX as u64;
const MAX_DECIMAL_PRECISION: u64 = 38;
/// The maximum number of fractional second digits.
const MAX_TIME_PRECISION: u64 = 9;

/// The candidates for "did you mean" suggestions.
const NAMES: &[&str] = &[
    "BOOLEAN",
    "CHAR",
    "VARCHAR",
    "STRING",
    "BINARY",
    "VARBINARY",
    "BYTES",
    "TINYINT",
    "SMALLINT",
    "INT",
    "INTEGER",
    "BIGINT",
    "FLOAT",
    "DOUBLE",
    "DECIMAL",
    "NUMERIC",
    "DATE",
    "TIME",
    "TIMESTAMP",
    "TIMESTAMP_LTZ",
    "INTERVAL",
    "ARRAY",
    "MAP",
    "MULTISET",
    "ROW",
];

/// Flink types that are not supported.
const UNSUPPORTED: &[&str] = &["RAW", "STRUCTURED", "VARIANT", "BITMAP", "UUID", "GEOGRAPHY"];

/// The error for a string that does not parse as a SQL type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a type: {reason}")]
pub struct InvalidType {
    pub text: String,
    pub reason: String,
}

impl FromStr for SqlType {
    type Err = InvalidType;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse_whole(text).map_err(|error| {
            let reason = match error {
                ParserError::TokenizerError(reason) | ParserError::ParserError(reason) => reason,
                ParserError::RecursionLimitExceeded => "it is nested too deep".to_owned(),
            };
            InvalidType { text: text.to_owned(), reason }
        })
    }
}

fn parse_whole(text: &str) -> Result<SqlType, ParserError> {
    let dialect = GenericDialect {};
    let tokens = split_shift_right(Tokenizer::new(&dialect, text).tokenize_with_location()?);
    let mut parser = Parser::new(&dialect).with_tokens_with_locations(tokens);
    let sql_type = next_type(&mut parser)?;
    parser.expect_token(&Token::EOF)?;
    Ok(sql_type)
}

/// Splits each `>>` token into two `>`, as needed for `ARRAY<ARRAY<INT>>`. Flink SQL has no shift operator.
pub fn split_shift_right(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    if !tokens.iter().any(|token| token.token == Token::ShiftRight) {
        return tokens;
    }
    let mut split = Vec::with_capacity(tokens.len() + 8);
    for token in tokens {
        if token.token != Token::ShiftRight {
            split.push(token);
            continue;
        }
        let Span { start, end } = token.span;
        let middle = Location::new(start.line, start.column + 1);
        split.push(TokenWithSpan::new(Token::Gt, Span::new(start, middle)));
        split.push(TokenWithSpan::new(Token::Gt, Span::new(middle, end)));
    }
    split
}

/// Parses the type at the parser's position. The tokens must have gone through [`split_shift_right`].
pub fn next_type(parser: &mut Parser<'_>) -> Result<SqlType, ParserError> {
    nested_type(parser, 0)
}

/// Parses a type within `outer` arrays, maps and rows.
fn nested_type(parser: &mut Parser<'_>, outer: usize) -> Result<SqlType, ParserError> {
    let token = parser.peek_token();
    let start = token.span.start;
    let too_deep = || {
        let advice = "use STRING for its inner levels";
        Err(ParserError::ParserError(format!(
            "a type nests more than {TYPE_DEPTH_MAX} levels: {advice}{start}"
        )))
    };
    if outer > TYPE_DEPTH_MAX {
        return too_deep();
    }
    let Token::Word(word) = &token.token else { return parser.expected("a type", token) };
    if word.quote_style.is_some() {
        return parser.expected("a type", token);
    }
    let name = word.value.to_uppercase();
    parser.next_token();
    let mut sql_type = named_type(parser, &name, token, outer + 1)?;
    // `INT ARRAY` is the postfix form of `ARRAY<INT>`.
    loop {
        sql_type = if take_word(parser, "ARRAY") {
            SqlType::Array(Box::new(Element { sql_type, nullable: true }))
        } else if take_word(parser, "MULTISET") {
            multiset(Element { sql_type, nullable: true })
        } else {
            return Ok(sql_type);
        };
        if outer + levels(&sql_type) > TYPE_DEPTH_MAX {
            return too_deep();
        }
    }
}

fn levels(sql_type: &SqlType) -> usize {
    sql_type.children().iter().map(|child| 1 + levels(&child.sql_type)).max().unwrap_or(0)
}

fn named_type(
    parser: &mut Parser<'_>,
    name: &str,
    token: TokenWithSpan,
    outer: usize,
) -> Result<SqlType, ParserError> {
    Ok(match name {
        "NULL" => SqlType::Null,
        "BOOLEAN" => SqlType::Boolean,
        "CHAR" | "CHARACTER" if !take_word(parser, "VARYING") => SqlType::Char(length(parser)?.unwrap_or(1)),
        "CHAR" | "CHARACTER" | "VARCHAR" => length_limit(parser)?.map_or(SqlType::String, SqlType::Varchar),
        "STRING" => SqlType::String,
        "BINARY" if !take_word(parser, "VARYING") => SqlType::Binary(length(parser)?.unwrap_or(1)),
        "BINARY" | "VARBINARY" => length_limit(parser)?.map_or(SqlType::Bytes, SqlType::Varbinary),
        "BYTES" => SqlType::Bytes,
        "TINYINT" => SqlType::TinyInt,
        "SMALLINT" => SqlType::SmallInt,
        "INT" | "INTEGER" => SqlType::Int,
        "BIGINT" => SqlType::BigInt,
        "FLOAT" => SqlType::Float,
        "DOUBLE" => {
            take_word(parser, "PRECISION");
            SqlType::Double
        }
        "DECIMAL" | "DEC" | "NUMERIC" => decimal(parser)?,
        "DATE" => SqlType::Date,
        "TIME" => {
            let precision = time_precision(parser)?.unwrap_or(0);
            take_words(parser, &["WITHOUT", "TIME", "ZONE"]);
            SqlType::Time(precision)
        }
        "TIMESTAMP" => timestamp(parser)?,
        "TIMESTAMP_LTZ" => SqlType::TimestampLtz(time_precision(parser)?.unwrap_or(6)),
        "INTERVAL" => interval(parser)?,
        "ARRAY" => SqlType::Array(Box::new(single_element(parser, outer)?)),
        "MAP" => map(parser, outer)?,
        "MULTISET" => multiset(single_element(parser, outer)?),
        "ROW" => row(parser, outer)?,
        _ => return unknown_type(name, &token),
    })
}

fn unknown_type(name: &str, token: &TokenWithSpan) -> Result<SqlType, ParserError> {
    let hint = match nearest(name, NAMES.iter().copied()) {
        _ if UNSUPPORTED.contains(&name) => format!("type `{name}` {NOT_YET}"),
        Some(suggestion) => format!("unknown type `{name}`: did you mean `{suggestion}`?"),
        None => format!("unknown type `{name}`"),
    };
    Err(ParserError::ParserError(format!("{hint}{}", token.span.start)))
}

fn decimal(parser: &mut Parser<'_>) -> Result<SqlType, ParserError> {
    let start = parser.peek_token();
    let (precision, scale) = match parameters(parser)?[..] {
        [] => (10, 0),
        [precision] => (precision, 0),
        [precision, scale] => (precision, scale),
        _ => return parser.expected("DECIMAL(precision, scale)", start),
    };
    if precision == 0 || precision > MAX_DECIMAL_PRECISION || scale > precision {
        let rule = "a decimal precision from 1 to 38 and a scale from 0 to the precision";
        return parser.expected(rule, start);
    }
    Ok(SqlType::Decimal(precision as u8, scale as u8))
}

fn timestamp(parser: &mut Parser<'_>) -> Result<SqlType, ParserError> {
    let precision = time_precision(parser)?.unwrap_or(6);
    if take_words(parser, &["WITH", "LOCAL", "TIME", "ZONE"]) {
        return Ok(SqlType::TimestampLtz(precision));
    }
    take_words(parser, &["WITHOUT", "TIME", "ZONE"]);
    Ok(SqlType::Timestamp(precision))
}

fn interval(parser: &mut Parser<'_>) -> Result<SqlType, ParserError> {
    let kind = interval_unit(parser)?;
    if take_word(parser, "TO") {
        interval_unit(parser)?;
    }
    Ok(SqlType::Interval(kind))
}

fn interval_unit(parser: &mut Parser<'_>) -> Result<IntervalKind, ParserError> {
    let token = parser.next_token();
    let word = if let Token::Word(word) = &token.token { word.value.to_uppercase() } else { String::new() };
    let kind = match word.as_str() {
        "YEAR" | "MONTH" => IntervalKind::YearMonth,
        "DAY" | "HOUR" | "MINUTE" | "SECOND" => IntervalKind::DaySecond,
        _ => return parser.expected("YEAR, MONTH, DAY, HOUR, MINUTE or SECOND", token),
    };
    parameters(parser)?;
    Ok(kind)
}

fn single_element(parser: &mut Parser<'_>, outer: usize) -> Result<Element, ParserError> {
    parser.expect_token(&Token::Lt)?;
    let element = element(parser, outer)?;
    parser.expect_token(&Token::Gt)?;
    Ok(element)
}

fn map(parser: &mut Parser<'_>, outer: usize) -> Result<SqlType, ParserError> {
    parser.expect_token(&Token::Lt)?;
    let key = element(parser, outer)?;
    parser.expect_token(&Token::Comma)?;
    let value = element(parser, outer)?;
    parser.expect_token(&Token::Gt)?;
    Ok(SqlType::Map(Box::new(key), Box::new(value)))
}

/// Arrow has no multiset, so it is a map from each element to its count.
fn multiset(element: Element) -> SqlType {
    SqlType::Map(Box::new(element), Box::new(Element { sql_type: SqlType::Int, nullable: false }))
}

fn row(parser: &mut Parser<'_>, outer: usize) -> Result<SqlType, ParserError> {
    let close = if parser.consume_token(&Token::LParen) {
        Token::RParen
    } else {
        parser.expect_token(&Token::Lt)?;
        Token::Gt
    };
    let fields = parser.parse_comma_separated(|parser| {
        let name = parser.parse_identifier()?.value;
        let field = RowField { name, element: element(parser, outer)? };
        // A field comment is accepted and discarded.
        if matches!(parser.peek_token_ref().token, Token::SingleQuotedString(_)) {
            parser.next_token();
        }
        Ok(field)
    })?;
    parser.expect_token(&close)?;
    Ok(SqlType::Row(fields))
}

fn element(parser: &mut Parser<'_>, outer: usize) -> Result<Element, ParserError> {
    let sql_type = nested_type(parser, outer)?;
    let nullable = !take_words(parser, &["NOT", "NULL"]);
    if nullable {
        take_word(parser, "NULL");
    }
    Ok(Element { sql_type, nullable })
}

fn length(parser: &mut Parser<'_>) -> Result<Option<u32>, ParserError> {
    single_parameter(parser, 1, MAX_LENGTH, "a length from 1 to 2147483647")
}

/// Parses the length of a `VARCHAR` or `VARBINARY`. Returns `None` if it is unbounded.
fn length_limit(parser: &mut Parser<'_>) -> Result<Option<u32>, ParserError> {
    Ok(length(parser)?.filter(|length| u64::from(*length) < MAX_LENGTH))
}

fn time_precision(parser: &mut Parser<'_>) -> Result<Option<u8>, ParserError> {
    let precision = single_parameter(parser, 0, MAX_TIME_PRECISION, "a precision from 0 to 9")?;
    Ok(precision.map(|precision| precision as u8))
}

/// Parses an optional `(n)` with `n` in `min..=max`. `max` must fit in 32 bits.
fn single_parameter(
    parser: &mut Parser<'_>,
    min: u64,
    max: u64,
    rule: &str,
) -> Result<Option<u32>, ParserError> {
    let start = parser.peek_token();
    match parameters(parser)?[..] {
        [] => Ok(None),
        [number] if (min..=max).contains(&number) => Ok(Some(number as u32)),
        _ => parser.expected(rule, start),
    }
}

/// Parses an optional `(n, ...)`.
fn parameters(parser: &mut Parser<'_>) -> Result<Vec<u64>, ParserError> {
    if !parser.consume_token(&Token::LParen) {
        return Ok(Vec::new());
    }
    let numbers = parser.parse_comma_separated(Parser::parse_literal_uint)?;
    parser.expect_token(&Token::RParen)?;
    Ok(numbers)
}
