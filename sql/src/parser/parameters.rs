//! Binds a script's parameters. After a statement has been tokenised, each `@name` is replaced by one string
//! token that holds the value, so no character of a value is read as SQL.

use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Whitespace};
use thalweg_graph::{
    SqlError,
    parameters::{Parameters, is_name_part},
    secret::{is_secret, is_table_secret},
    sql_error::SqlErrorCode,
    table::nearest,
};

use super::source::{Source, position_of};
use crate::catalog;

/// The limit on the values that one script uses, each counted as often as it is named.
const VALUE_BYTES_MAX: usize = 2 << 20;

/// Stands for any value while only the syntax is checked.
const ANY_VALUE: &str = "1";

/// Fails if binding would make a short script take much memory.
pub(super) fn check_size(script: &str, parameters: &Parameters) -> Result<(), SqlError> {
    let names = script.split('@').skip(1).filter_map(|rest| rest.split(|c| !is_name_part(c)).next());
    let bytes: usize = names.filter_map(|name| parameters.0.get(name)).map(String::len).sum();
    if bytes <= VALUE_BYTES_MAX {
        return Ok(());
    }
    let message = format!(
        "the script uses {bytes} bytes of parameters, at most {VALUE_BYTES_MAX} are allowed: put the data into a file"
    );
    Err(SqlError::new(SqlErrorCode::Invalid, message))
}

/// Replaces the parameters among the tokens, which still include whitespace.
pub(super) fn bind(tokens: Vec<TokenWithSpan>, source: Source<'_>) -> Result<Vec<TokenWithSpan>, SqlError> {
    if !source.text.contains('@') {
        return Ok(tokens);
    }
    let mut bound = Vec::with_capacity(tokens.len());
    for token in tokens {
        let Some((name, span)) = reference(&bound, &token) else {
            bound.push(token);
            continue;
        };
        if let Some(sign) = bound.pop().filter(|sign| sign.token == Token::ArrowAt) {
            bound.push(TokenWithSpan::new(Token::Lt, Span::new(sign.span.start, span.start)));
        }
        let value = check_secret(name, &bound).and_then(|()| value(name, source.parameters));
        let at = position_of(span.start);
        let value = value.map_err(|message| SqlError::new(SqlErrorCode::Invalid, message).at(at))?;
        bound.push(TokenWithSpan::new(Token::SingleQuotedString(value.to_owned()), span));
    }
    Ok(bound)
}

/// Returns the name and the span of the parameter that `token` completes. The tokenizer reads `<@` as one token.
fn reference<'a>(before: &[TokenWithSpan], token: &'a TokenWithSpan) -> Option<(&'a str, Span)> {
    let (Token::Word(word), (sign, earlier)) = (&token.token, before.split_last()?) else { return None };
    // The value of a `SET` without quotes may be an address such as `etl@example.com`.
    let is_in_word =
        earlier.last().is_some_and(|last| matches!(last.token, Token::Word(_) | Token::Number(..)));
    let is_sign = sign.token == Token::ArrowAt || sign.token == Token::AtSign && !is_in_word;
    let start = Location::new(token.span.start.line, token.span.start.column.saturating_sub(1));
    (is_sign && word.quote_style.is_none()).then(|| (word.value.as_str(), Span::new(start, token.span.end)))
}

fn value<'a>(name: &str, parameters: Option<&'a Parameters>) -> Result<&'a str, String> {
    let Some(Parameters(values)) = parameters else { return Ok(ANY_VALUE) };
    values.get(name).map(String::as_str).ok_or_else(|| {
        match nearest(name, values.keys().map(String::as_str)) {
            Some(given) => format!("parameter `@{name}` has no value, but `@{given}` has one"),
            None => {
                format!("parameter `@{name}` has no value: give it with `-P {name}=...`, or in `parameters`")
            }
        }
    })
}

/// Jobs and schedules show their parameters, and only a parameter's name says that its value must be masked.
fn check_secret(name: &str, before: &[TokenWithSpan]) -> Result<(), String> {
    let mut before =
        before.iter().rev().map(|token| &token.token).filter(|token| !matches!(token, Token::Whitespace(_)));
    match (before.next(), before.next()) {
        (Some(Token::Eq), Some(Token::SingleQuotedString(option)))
            if is_table_secret(option) && !is_secret(name) =>
        {
            Err(format!("`{option}` is a secret, and jobs would show `@{name}`: call it `@{name}_secret`"))
        }
        _ => Ok(()),
    }
}

/// Returns a part of a statement with a literal in place of each parameter. A view or a computed column is stored
/// as text, and must keep the values that it was defined with.
pub(super) fn with_literals(source: Source<'_>) -> String {
    replace(source, catalog::literal)
}

fn replace(source: Source<'_>, literal: fn(&str) -> String) -> String {
    if !source.text.contains('@') {
        return source.text.to_owned();
    }
    let (mut text, mut copied) = (String::new(), 0);
    let (tokens, mut offsets) = (source.tokens().unwrap_or_default(), source.offsets());
    let mut offset = |at: Location| offsets.find(|(location, _)| *location == at).map(|(_, offset)| offset);
    for (index, token) in tokens.iter().enumerate() {
        let (range, replacement) = if let Some((name, span)) = reference(&tokens[..index], token)
            && let Ok(value) = value(name, source.parameters)
            && let Some(start) = offset(span.start)
        {
            (start..start + 1 + name.len(), literal(value))
        } else if let Token::Whitespace(Whitespace::MultiLineComment(hint)) = &token.token
            && hint.starts_with('+')
            && let Some(start) = offset(token.span.start)
        {
            let start = start + "/*".len();
            (start..start + hint.len(), replace(Source { text: hint, ..source }, literal_in_hint))
        } else {
            continue;
        };
        text.extend([&source.text[copied..range.start], &replacement]);
        copied = range.end;
    }
    text + &source.text[copied..]
}

/// A hint is a comment, which `*/` would end even within a literal. So `*` becomes a Unicode escape.
fn literal_in_hint(value: &str) -> String {
    format!("U&{}", catalog::literal(&value.replace('\\', r"\\").replace('*', r"\002A")))
}
