//! Converts sqlparser's tokenizer and parser errors to `SqlError`, with a code and a position.

use sqlparser::{parser::ParserError, tokenizer::TokenizerError};
use thalweg_graph::{
    SqlError,
    sql_error::{Position, SqlErrorCode},
};
use thalweg_plan::words::NOT_YET;

/// Converts a tokenizer error whose location is relative to `start`.
pub fn from_tokenizer(error: TokenizerError, start: Position) -> SqlError {
    let TokenizerError { message, location } = error;
    let position = match location.line {
        0 => start,
        1 => Position { line: start.line, column: start.column + location.column - 1 },
        line => Position { line: start.line + line - 1, column: location.column },
    };
    SqlError::new(SqlErrorCode::Syntax, reword(&message)).at(position)
}

/// Converts a parser error. The position is parsed from the message, or is `fallback` if there is none.
pub fn from_parser(error: ParserError, fallback: Position) -> SqlError {
    let text = match error {
        ParserError::TokenizerError(text) | ParserError::ParserError(text) => text,
        ParserError::RecursionLimitExceeded => {
            return SqlError::new(SqlErrorCode::Invalid, "the statement is nested too deep").at(fallback);
        }
    };
    let (message, parsed) = split_place(&text);
    let code = match message.split(", found: ").next() {
        Some(own) if own.contains(NOT_YET) => SqlErrorCode::Unsupported,
        _ => SqlErrorCode::Syntax,
    };
    SqlError::new(code, reword(message)).at(parsed.unwrap_or(fallback))
}

/// Splits `message at Line: 3, Column: 7` into the message and the position.
pub fn split_place(text: &str) -> (&str, Option<Position>) {
    let Some((message, place)) = text.rsplit_once(" at Line: ") else { return (text, None) };
    let Some((line, column)) = place.split_once(", Column: ") else { return (text, None) };
    let column = column.trim_end_matches(|c: char| !c.is_ascii_digit());
    match (line.parse(), column.parse()) {
        (Ok(line), Ok(column)) => (message, Some(Position { line, column })),
        _ => (text, None),
    }
}

/// Rewrites sqlparser's `Expected: a, found: b` in the style of this project's messages.
fn reword(message: &str) -> String {
    let rest = message.strip_prefix("Expected: ").or_else(|| message.strip_prefix("Expected "));
    let Some(rest) = rest else { return lower_first(message) };
    match rest.rsplit_once(", found: ") {
        Some((expected, "EOF")) => format!("expected {expected}, found the end of the statement"),
        Some((expected, found)) => format!("expected {expected}, found `{found}`"),
        None => format!("expected {rest}"),
    }
}

/// Lowercases the first letter of a message and removes its final full stop.
pub fn lower_first(message: &str) -> String {
    let mut chars = message.trim_end_matches('.').chars();
    match (chars.next(), chars.clone().next()) {
        // Keep the case of an acronym or keyword.
        (Some(first), Some(second)) if second.is_uppercase() => format!("{first}{}", chars.as_str()),
        (Some(first), _) => first.to_lowercase().chain(chars).collect(),
        (None, _) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const END: Position = Position { line: 9, column: 9 };

    #[test]
    fn the_position_is_extracted_from_the_message() {
        let text = "Expected: an expression, found: FROM at Line: 2, Column: 8";
        let error = from_parser(ParserError::ParserError(text.to_owned()), END);
        assert_eq!(error.to_string(), "line 2, column 8: expected an expression, found `FROM`");
        let error = from_parser(ParserError::ParserError("Expected: (, found: EOF".to_owned()), END);
        assert_eq!(error.to_string(), "line 9, column 9: expected (, found the end of the statement");
    }

    #[test]
    fn unsupported_syntax_has_its_own_code() {
        let text = format!("`CALL` {NOT_YET} at Line: 1, Column: 1");
        assert_eq!(from_parser(ParserError::ParserError(text), END).code, SqlErrorCode::Unsupported);
        let found = format!("Expected: (, found: '{NOT_YET}' at Line: 1, Column: 1");
        assert_eq!(from_parser(ParserError::ParserError(found), END).code, SqlErrorCode::Syntax);
    }
}
