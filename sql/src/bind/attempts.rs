//! Binds a statement again where a decision must precede the types that it depends on.
//!
//! - `COALESCE(text, 0)` in a select list is a string, unless an outer query or the sink needs a number.
//! - A group window becomes a table function, unless its input already has a column such as `window_start`.

use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::logical_expr::LogicalPlan;
use thalweg_graph::{RuntimeMode, options::LEGACY_PLAN};

use super::{Binder, InsertInto};
use crate::{
    error::PlanError,
    parser::command::{Insert, Mutate, Query},
    window::COLUMN_CONFLICT,
};

/// The type of a choice between strings and numbers, for a statement and all its views.
#[derive(Debug, Clone, Copy)]
pub enum Choices<'a> {
    /// No statement is being bound.
    Undecided,
    /// The flag is set if the statement has such a choice.
    Text(&'a AtomicBool),
    Numbers,
}

/// Calls a method of the binder with [`Choices::Text`], and with [`Choices::Numbers`] if that fails. The future
/// of an async closure could not be declared `Send`.
macro_rules! with_text_or_numbers {
    ($binder:expr, $method:ident, $statement:expr) => {{
        let kept_text = AtomicBool::new(false);
        let choices = match $binder.choices {
            Choices::Undecided => Choices::Text(&kept_text),
            decided => decided,
        };
        let mut binder = Binder { choices, ..*$binder };
        let mut bound = Box::pin(binder.$method($statement)).await;
        if bound.is_err() && kept_text.load(Ordering::Relaxed) {
            binder.choices = Choices::Numbers;
            bound = Box::pin(binder.$method($statement)).await.inspect(|_| warn_of_numbers()).or(bound);
        }
        bound
    }};
}

impl Binder<'_> {
    /// Binds a query. The output columns have Flink's names and types.
    pub(crate) async fn bind_query(&self, query: &Query) -> Result<LogicalPlan, PlanError> {
        with_text_or_numbers!(self, bind_with_group_windows, query)
    }

    /// Binds an `INSERT` statement and validates its sink.
    pub(crate) async fn bind_insert(&self, insert: &Insert) -> Result<InsertInto, PlanError> {
        with_text_or_numbers!(self, bind_insert_once, insert)
    }

    /// Binds a mutation. The binder must be in batch mode.
    pub(crate) async fn bind_mutation(&self, mutate: &Mutate) -> Result<InsertInto, PlanError> {
        with_text_or_numbers!(self, bind_mutation_once, mutate)
    }

    /// Returns the flag to set when a choice becomes a string, or `None` if choices are numbers.
    pub(super) fn kept_text(&self) -> Option<&AtomicBool> {
        static UNREAD: AtomicBool = AtomicBool::new(false);
        let is_set = self.options().get(&LEGACY_PLAN).unwrap_or_default();
        match self.choices {
            _ if self.has_legacy_keys() || self.mode == RuntimeMode::Streaming && is_set => None,
            Choices::Undecided => Some(&UNREAD),
            Choices::Text(flag) => Some(flag),
            Choices::Numbers => None,
        }
    }

    async fn bind_with_group_windows(&self, query: &Query) -> Result<LogicalPlan, PlanError> {
        match self.bind_query_once(query, false).await {
            Err(error) if error.sql.message.contains(COLUMN_CONFLICT) => {
                self.bind_query_once(query, true).await
            }
            bound => bound,
        }
    }
}

fn warn_of_numbers() {
    tracing::warn!(
        "the statement needs a number from a function such as `COALESCE` of a string and a number, so all such \
         calls convert their strings to numbers: give their arguments one type with CAST"
    );
}
