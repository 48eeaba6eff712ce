//! Enforces guarantees: decides whether a job that loses or repeats rows fails or warns.

use std::fmt::Display;

use thalweg_graph::table::TableDescriptor;
use thalweg_plan::guarantees::allows_data_loss;
pub use thalweg_plan::guarantees::{
    Fencing, ON_DATA_LOSS, Resume, SinkGuarantees, SourceGuarantees, Visibility, warn,
};
use tracing::Span;

use crate::error::{Error, Result};

/// Takes a connector's reports of lost, repeated or changed rows of one table.
///
/// A report says what has happened and what to do, and leaves out the table's name.
#[derive(Debug, Clone)]
pub struct LossPolicy {
    table: String,
    is_allowed: bool,
    /// Ties a warning to its job, even if it comes from a spawned task.
    span: Span,
}

impl LossPolicy {
    /// Reads the table's option `on-data-loss`.
    pub fn of(table: &TableDescriptor) -> Self {
        Self { table: table.path.to_string(), is_allowed: allows_data_loss(table), span: Span::current() }
    }

    /// Reports that going on would lose or repeat rows.
    ///
    /// # Errors
    ///
    /// Returns the error that stops the job without a restart, unless the user has opted in.
    pub fn found(&self, what: impl Display) -> Result<()> {
        if !self.is_allowed {
            return Err(Error::Invalid(format!(
                "table `{}`: {what}; to go on regardless, set the table's option `{ON_DATA_LOSS}` to `warn`",
                self.table
            )));
        }
        self.possible(what);
        Ok(())
    }

    /// Warns the job's user that rows might be lost or repeated.
    pub fn possible(&self, what: impl Display) {
        let current = Span::current();
        let span = if current.is_none() { &self.span } else { &current };
        span.in_scope(|| warn(&format!("table `{}`: {what}", self.table)));
    }
}
