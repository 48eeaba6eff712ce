//! SQL hints: `/*+ OPTIONS('k'='v') */` after a table name, and query hints such as `/*+ BROADCAST(t) */`
//! after `SELECT`.
//!
//! The parser drops comments, so hints are extracted from the tokens. They are later matched to the AST by
//! the source location of the preceding word.

use std::{collections::BTreeMap, time::Duration};

use sqlparser::{
    parser::{Parser, ParserError},
    tokenizer::{Location, Token, TokenWithSpan},
};
use thalweg_graph::{
    SqlError,
    options::Value as _,
    sql_error::{Position, SqlErrorCode},
    table::nearest,
};

use super::{
    dialect::FlinkDialect,
    lookup_hint::LookupHint,
    source::{Source, position},
    tokens,
};
use crate::error;

/// The join strategy hints. `MULTI_JOIN` applies to streaming jobs, and the others to batch jobs.
const JOIN_HINTS: &[&str] = &["BROADCAST", "SHUFFLE_HASH", "SHUFFLE_MERGE", "NEST_LOOP", "MULTI_JOIN"];

/// All hints of one statement.
#[derive(Debug, Clone, Default)]
pub struct Hints {
    /// The `OPTIONS` hints, keyed by the location of the last part of the table name.
    pub options: BTreeMap<Location, TableHint>,
    /// The join hints in source order.
    pub joins: Vec<JoinHint>,
    pub state_ttls: Vec<StateTtlHint>,
    /// The `LOOKUP` hints in source order.
    pub lookups: Vec<LookupHint>,
}

/// An `OPTIONS` hint, which overrides table options for one table reference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableHint {
    pub position: Position,
    /// If a key is repeated, its last value wins.
    pub options: BTreeMap<String, String>,
}

/// A hint that requests a join strategy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinHint {
    pub position: Position,
    /// The location of the `SELECT` keyword that the hint follows.
    pub select: Location,
    /// `BROADCAST`, `SHUFFLE_HASH`, `SHUFFLE_MERGE`, `NEST_LOOP` or `MULTI_JOIN`.
    pub strategy: String,
    /// The table names or aliases that the hint applies to.
    pub tables: Vec<String>,
}

/// A hint such as `STATE_TTL('a'='1 d', 'b'='0')`, which sets the state TTL for inputs of a join or
/// aggregation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateTtlHint {
    pub position: Position,
    /// The location of the `SELECT` keyword that the hint follows.
    pub select: Location,
    /// The TTL by table name or alias. Zero means that state never expires.
    pub ttl_ms: BTreeMap<String, u64>,
}

/// Parses the hints in one comment and adds them to `hints`. `before` is the token that precedes the comment.
pub fn read(
    text: Source<'_>,
    comment: &TokenWithSpan,
    before: Option<&TokenWithSpan>,
    hints: &mut Hints,
) -> Result<(), SqlError> {
    let hint_position = position(comment);
    let start = Position { column: hint_position.column + 3, ..hint_position }; // after `/*+`
    let tokens = tokens::tokenise(Source { start, ..text })?;
    let mut parser = Parser::new(&FlinkDialect).with_tokens_with_locations(tokens.list);
    let to_sql_error = |cause: ParserError| error::from_parser(cause, hint_position);
    while parser.peek_token_ref().token != Token::EOF {
        let name = parser.parse_identifier().map_err(to_sql_error)?.value.to_uppercase();
        match name.as_str() {
            "OPTIONS" => {
                let options = key_values(&mut parser).map_err(to_sql_error)?;
                add_options(hints, options, hint_position, before)?;
            }
            "LOOKUP" => {
                let options = key_values(&mut parser).map_err(to_sql_error)?;
                hints.lookups.push(LookupHint::of(&options, comment.span.start)?);
            }
            _ if JOIN_HINTS.contains(&name.as_str()) => {
                let tables = names(&mut parser).map_err(to_sql_error)?;
                hints.joins.push(JoinHint {
                    position: hint_position,
                    select: select(before),
                    strategy: name,
                    tables,
                });
            }
            "STATE_TTL" => {
                let ttls = key_values(&mut parser).map_err(to_sql_error)?;
                let ttl_ms = ttls.into_iter().map(state_ttl).collect::<Result<_, _>>();
                let ttl_ms = ttl_ms.map_err(|cause| cause.at(hint_position))?;
                hints.state_ttls.push(StateTtlHint {
                    position: hint_position,
                    select: select(before),
                    ttl_ms,
                });
            }
            _ => return Err(unknown(&name).at(hint_position)),
        }
        let _ = parser.consume_token(&Token::Comma);
    }
    Ok(())
}

/// Returns the location of the token before a hint. If that token is not `SELECT`, the location matches no
/// query.
fn select(before: Option<&TokenWithSpan>) -> Location {
    before.map_or(Location::new(0, 0), |token| token.span.start)
}

fn state_ttl((table, text): (String, String)) -> Result<(String, u64), SqlError> {
    let Some(ttl) = Duration::parse(&text) else {
        let message = format!("`STATE_TTL` of `{table}` cannot be `{text}`: expected {}", Duration::EXPECTED);
        return Err(SqlError::new(SqlErrorCode::Invalid, message));
    };
    Ok((table, u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX)))
}

fn add_options(
    hints: &mut Hints,
    options: Vec<(String, String)>,
    position: Position,
    before: Option<&TokenWithSpan>,
) -> Result<(), SqlError> {
    let Some(TokenWithSpan { token: Token::Word(_), span }) = before else { return Err(misplaced(position)) };
    let entry = hints.options.entry(span.start);
    entry.or_insert_with(|| TableHint { position, options: BTreeMap::new() }).options.extend(options);
    Ok(())
}

/// Returns the error for an `OPTIONS` hint that does not follow a table name.
pub fn misplaced(position: Position) -> SqlError {
    let message = "the hint `OPTIONS` must follow the name of a table: `FROM t /*+ OPTIONS('k'='v') */`";
    SqlError::new(SqlErrorCode::Invalid, message).at(position)
}

fn unknown(name: &str) -> SqlError {
    let known = JOIN_HINTS.iter().chain(&["OPTIONS", "LOOKUP", "STATE_TTL"]).copied();
    let suggestion =
        nearest(name, known).map(|suggestion| format!(": did you mean `{suggestion}`?")).unwrap_or_default();
    SqlError::new(SqlErrorCode::Invalid, format!("unknown hint `{name}`{suggestion}"))
}

fn key_values(parser: &mut Parser<'_>) -> Result<Vec<(String, String)>, ParserError> {
    parser.expect_token(&Token::LParen)?;
    let options = parser.parse_comma_separated(|parser| {
        let key = parser.parse_literal_string()?;
        parser.expect_token(&Token::Eq)?;
        Ok((key, parser.parse_literal_string()?))
    })?;
    parser.expect_token(&Token::RParen)?;
    Ok(options)
}

fn names(parser: &mut Parser<'_>) -> Result<Vec<String>, ParserError> {
    parser.expect_token(&Token::LParen)?;
    let names = parser.parse_comma_separated(|parser| {
        let name = parser.parse_object_name(false)?;
        Ok(name
            .0
            .iter()
            .filter_map(|part| part.as_ident())
            .map(|part| part.value.as_str())
            .collect::<Vec<_>>()
            .join("."))
    })?;
    parser.expect_token(&Token::RParen)?;
    Ok(names)
}
