//! An error in a SQL script, with its position. The shell prints it with a caret; REST returns the line and
//! column.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    escape,
    secret::{masked_urls, secrets_in},
};

/// The class of a SQL error, returned as the stable `code` in REST responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SqlErrorCode {
    Syntax,
    /// Valid Flink SQL that this engine does not support.
    Unsupported,
    /// A table, view, database or catalog that does not exist.
    UnknownTable,
    UnknownColumn,
    UnknownFunction,
    /// An unknown option or an invalid value.
    InvalidOption,
    TypeMismatch,
    AlreadyExists,
    /// Any other semantic error.
    Invalid,
    /// The planner could not read the catalog or a table's files.
    Io,
    /// A bug in the engine.
    Internal,
}

impl SqlErrorCode {
    /// Returns the code as REST responses spell it.
    pub fn as_str(self) -> &'static str {
        match self {
            SqlErrorCode::Syntax => "sql-syntax",
            SqlErrorCode::Unsupported => "sql-unsupported",
            SqlErrorCode::UnknownTable => "sql-unknown-table",
            SqlErrorCode::UnknownColumn => "sql-unknown-column",
            SqlErrorCode::UnknownFunction => "sql-unknown-function",
            SqlErrorCode::InvalidOption => "sql-invalid-option",
            SqlErrorCode::TypeMismatch => "sql-type-mismatch",
            SqlErrorCode::AlreadyExists => "sql-already-exists",
            SqlErrorCode::Invalid => "sql-invalid",
            SqlErrorCode::Io => "sql-io",
            SqlErrorCode::Internal => "internal",
        }
    }
}

/// A rejected statement. The position refers to the whole script, not to the statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SqlError {
    pub code: SqlErrorCode,
    /// What is wrong and what to do, without the position.
    pub message: String,
    pub position: Option<Position>,
}

/// A one-based line and column. Columns count characters, not bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub line: u64,
    pub column: u64,
}

impl SqlError {
    /// Creates an error without a position. The message may quote data and URLs, so its control characters
    /// are escaped and its passwords masked.
    pub fn new(code: SqlErrorCode, message: impl Into<String>) -> Self {
        let message = escape::lines(&masked_urls(&message.into())).into_owned();
        Self { code, message, position: None }
    }

    /// Sets the position unless the error already has one.
    pub fn at(mut self, position: Position) -> Self {
        self.position.get_or_insert(position);
        self
    }

    /// Parses the `Display` form back into an error. A job that fails in planning stores only this string.
    pub fn from_text(text: &str) -> Option<Self> {
        let (place, message) = text.split_once(": ")?;
        let (line, column) = place.strip_prefix("line ")?.split_once(", column ")?;
        let position = Position { line: line.parse().ok()?, column: column.parse().ok()? };
        Some(Self::new(SqlErrorCode::Invalid, message).at(position))
    }

    /// Formats the message, the offending line of `text`, and a caret under the column. Secrets in the line
    /// are masked.
    pub fn with_caret(&self, text: &str) -> String {
        let Some(Position { line, column }) = self.position else { return self.to_string() };
        let text = masked(text);
        let Some(source) = text.lines().nth(line.saturating_sub(1) as usize) else { return self.to_string() };
        let (source, column) = excerpt(source, column.saturating_sub(1) as usize);
        let number = line.to_string();
        let margin = " ".repeat(number.len());
        format!("{self}\n{margin} |\n{number} | {source}\n{margin} | {}^", " ".repeat(column))
    }
}

/// Replaces each character of a secret by `*`, so that lines and columns stay the same.
fn masked(text: &str) -> String {
    let mut is_secret = vec![false; text.len()];
    secrets_in(text).for_each(|range| is_secret[range].fill(true));
    text.char_indices().map(|(at, c)| if is_secret[at] && c != '\n' { '*' } else { c }).collect()
}

/// Cuts a line to 120 characters around `column`. Returns the excerpt and the column within it.
fn excerpt(source: &str, column: usize) -> (String, usize) {
    const WIDTH: usize = 120;
    let clean = |c: char| if c.is_control() { ' ' } else { c };
    let start = if column < WIDTH { 0 } else { column - WIDTH / 2 };
    (source.chars().skip(start).take(WIDTH).map(clean).collect(), column - start)
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.position {
            Some(Position { line, column }) => write!(f, "line {line}, column {column}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

impl std::error::Error for SqlError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_caret_points_at_the_column() {
        let error =
            SqlError::new(SqlErrorCode::Syntax, "expected an expression").at(Position { line: 2, column: 8 });
        assert_eq!(
            error.with_caret("SET 'a'='b';\nSELECT FROM t"),
            "line 2, column 8: expected an expression\n  |\n2 | SELECT FROM t\n  |        ^"
        );
        let read = SqlError::from_text(&error.to_string()).unwrap();
        assert_eq!((read.message, read.position), (error.message, error.position));
        assert_eq!(SqlError::from_text("the disk is full: no space left"), None);
    }

    #[test]
    fn the_quoted_line_has_no_secret() {
        let error = SqlError::new(SqlErrorCode::Syntax, "expected )").at(Position { line: 2, column: 10 });
        assert_eq!(
            error.with_caret("WITH ('password' =\n'pässe2' 'a' = 'b')"),
            "line 2, column 10: expected )\n  |\n2 | '******' 'a' = 'b')\n  |          ^"
        );
    }
}
