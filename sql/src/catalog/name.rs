//! An object name as written in a statement, with its source position for error messages.

use std::fmt;

use thalweg_graph::{
    SqlError,
    sql_error::{Position, SqlErrorCode},
};

/// An unresolved name of the form `[[catalog.]database.]object`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    /// The dot-separated parts, outermost first.
    pub parts: Vec<String>,
    pub position: Position,
}

impl Name {
    /// Returns the last part, which is the unqualified name of the object.
    pub fn last(&self) -> &str {
        self.parts.last().map_or("", String::as_str)
    }

    /// Returns an error that points at this name in the statement.
    pub fn error(&self, code: SqlErrorCode, message: impl Into<String>) -> SqlError {
        SqlError::new(code, message).at(self.position)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.parts.join("."))
    }
}
