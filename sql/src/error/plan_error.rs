//! The error type used inside binding and planning.
//!
//! Logical plans and table definitions carry no source positions, so most errors cannot know where their
//! caret belongs. They record the name that they are about instead, and the session looks that name up in the
//! statement before it returns a plain `SqlError`.

use datafusion::error::DataFusionError;
use thalweg_graph::{
    SqlError,
    sql_error::{Position, SqlErrorCode},
};

/// Starts the message of an error in a check. A `SqlError` has no field that could say so.
const IN_CHECK: &str = "in check";

/// A `SqlError` together with the name that it is about.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{sql}")]
pub(crate) struct PlanError {
    pub sql: SqlError,
    /// The table, column, function, option or keyword to point at if `sql` has no position.
    pub subject: Option<String>,
    /// The start of the clause in which to look for the subject, if that is not the whole statement.
    pub clause: Option<Position>,
}

impl PlanError {
    /// Creates an error without a position or a subject, which points at the start of the statement.
    pub fn new(code: SqlErrorCode, message: impl Into<String>) -> Self {
        Self { sql: SqlError::new(code, message), subject: None, clause: None }
    }

    /// Sets the subject, replacing any earlier one.
    pub fn about(self, subject: impl Into<String>) -> Self {
        Self { subject: Some(subject.into()), ..self }
    }

    /// Sets the position unless the error already has one. A position takes precedence over the subject.
    pub fn at(self, position: Position) -> Self {
        Self { sql: self.sql.at(position), ..self }
    }

    /// Attributes the error to a check, which starts at `position`.
    pub fn in_check(mut self, name: &str, position: Position) -> Self {
        self.sql.message = format!("{IN_CHECK} `{name}`: {}", self.sql.message);
        Self { clause: Some(position), ..self }
    }

    /// Returns whether an error has come through [`PlanError::in_check`].
    pub fn is_in_check(error: &SqlError) -> bool {
        error.message.starts_with(IN_CHECK)
    }

    /// Wraps the error so that it passes through DataFusion unchanged.
    pub fn into_datafusion(self) -> DataFusionError {
        DataFusionError::External(Box::new(self))
    }
}

/// Adopts an error that has only a message, such as a connector's. `SqlError` has no field for a subject, so
/// this assumes that the first name in backticks is the subject.
impl From<SqlError> for PlanError {
    fn from(sql: SqlError) -> Self {
        let subject = sql.message.split('`').nth(1).map(str::to_owned);
        Self { sql, subject, clause: None }
    }
}
