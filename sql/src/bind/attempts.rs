//! Binds a statement again where a decision must precede the types that it depends on.
//!
//! - `COALESCE(text, 0)` in a select list is a string, unless a reader or the sink may need a number.
//! - `n + 1L`, a computed default of `LAG` and a typed alias widen a type, unless a reader needs the narrow one.
//! - `(a, b) = ANY (SELECT * ...)` compares with several columns, unless there is only one.
//! - A group window becomes a table function, unless its input already has a column such as `window_start`.
//! - An aggregate of outer columns moves to the outer query, unless that selects ungrouped columns.

use std::{
    ops::ControlFlow,
    sync::atomic::{AtomicBool, Ordering},
};

use datafusion::logical_expr::LogicalPlan;
use sqlparser::ast::{Expr, FunctionArguments, Value, VisitMut};
use thalweg_graph::table::TablePath;
use thalweg_plan::{
    functions::operators::{check_leading_zeros, needs_numbers, returns_choice},
    walk,
};

use super::{Binder, InsertInto};
use crate::{
    error::PlanError,
    parser::command::{Insert, Mutate, Query},
    window::COLUMN_CONFLICT,
};

/// Part of DataFusion's error for an alias that names several columns of a query with one.
const ONE_COLUMN: &str = "table contains 1 columns but";
/// Part of DataFusion's error for a column that is neither grouped nor aggregated.
const UNGROUPED: &str = "must be in GROUP BY";

/// Whether a typing rule applies to a statement and all its views.
#[derive(Debug, Clone, Copy)]
pub enum Rule<'a> {
    /// No statement is being bound.
    Undecided,
    On(&'a RuleUsage),
    Off,
    /// Like `Off`, but a string fails rather than lose its leading zeros.
    Checked,
}

impl Rule<'_> {
    fn is_unused(self) -> bool {
        matches!(self, Self::On(usage) if !usage.is_used.load(Ordering::Relaxed))
    }
}

/// What binding a statement has found out about a typing rule.
#[derive(Debug, Default)]
pub struct RuleUsage {
    is_used: AtomicBool,
    /// The statement binds with strings, but its result may differ from that with numbers.
    needs_numbers: AtomicBool,
}

/// What earlier attempts have found out about one query.
#[derive(Debug, Clone, Copy, Default)]
pub struct Attempt {
    /// No group window may become a table function in the syntax tree.
    pub marks_windows: bool,
    /// The subqueries of `ANY` and `ALL` return rows in one column.
    pub has_row_column: bool,
    /// Aggregates of outer columns stay in their subqueries where the outer `SELECT` cannot be grouped. The
    /// standard refuses such a query, but released scripts run it.
    pub keeps_aggregates: bool,
    /// The rows go to the client, which sees their order.
    pub is_result: bool,
}

/// Calls a method of the binder with both rules, and if that fails, without those that the statement uses. The
/// future of an async closure could not be declared `Send`.
macro_rules! with_fitting_types {
    ($binder:expr, $method:ident, $($argument:expr),+) => {{
        let kept_text = RuleUsage::default();
        let widened = RuleUsage::default();
        let first = match $binder.text_choices {
            Rule::Undecided => {
                Binder { text_choices: Rule::On(&kept_text), widening: Rule::On(&widened), ..*$binder }
            }
            _ => *$binder,
        };
        let mut bound = Box::pin(first.$method($($argument),+)).await;
        let mut binder = first;
        for (converts_text, narrows) in [(true, false), (false, true), (true, true)] {
            let is_useless = converts_text && !kept_text.is_used.load(Ordering::Relaxed)
                || narrows && !widened.is_used.load(Ordering::Relaxed);
            if bound.is_ok() || is_useless {
                continue;
            }
            binder = Binder {
                text_choices: if converts_text { Rule::Off } else { first.text_choices },
                widening: if narrows { Rule::Off } else { first.widening },
                ..first
            };
            let again = Box::pin(binder.$method($($argument),+)).await;
            bound = again.inspect(|_| warn(converts_text, narrows)).or(bound);
        }
        let has_text = bound.is_ok() && matches!(binder.text_choices, Rule::On(_));
        if has_text && kept_text.needs_numbers.load(Ordering::Relaxed) {
            binder.text_choices = Rule::Checked;
            // A statement that does not bind with numbers never ran with them, so it keeps its strings.
            let again = Box::pin(binder.$method($($argument),+)).await;
            bound = again.inspect(|_| warn(true, false)).or(bound);
        }
        bound
    }};
}

impl Binder<'_> {
    /// Binds a query. The output columns have Flink's names and types.
    pub(crate) async fn bind_query(&self, query: &Query) -> Result<LogicalPlan, PlanError> {
        with_fitting_types!(self, bind_in_attempts, query, false)
    }

    /// Binds the query of the view at `path`.
    pub(crate) async fn bind_view(&self, path: &TablePath, query: &Query) -> Result<LogicalPlan, PlanError> {
        with_fitting_types!(self, bind_view_once, path, query)
    }

    /// Binds a query whose rows go to the client.
    pub(crate) async fn bind_result(&self, query: &Query) -> Result<LogicalPlan, PlanError> {
        with_fitting_types!(self, bind_in_attempts, query, true)
    }

    /// Binds the query of `CREATE TABLE AS`.
    pub(super) async fn bind_table_query(&self, query: &Query) -> Result<LogicalPlan, PlanError> {
        with_fitting_types!(self, bind_table_query_once, query)
    }

    /// Binds an `INSERT` statement and validates its sink.
    pub(crate) async fn bind_insert(&self, insert: &Insert) -> Result<InsertInto, PlanError> {
        with_fitting_types!(self, bind_insert_once, insert)
    }

    /// Binds a mutation. The binder must be in batch mode.
    pub(crate) async fn bind_mutation(&self, mutate: &Mutate) -> Result<InsertInto, PlanError> {
        with_fitting_types!(self, bind_mutation_once, mutate)
    }

    /// Returns the flag to set when a choice becomes a string, or `None` if choices are numbers.
    pub(super) fn kept_text(&self) -> Option<&AtomicBool> {
        self.flag_of(self.text_choices)
    }

    /// Returns whether the statement so far has no choice such as `COALESCE(text, 0)`.
    pub(super) fn has_no_text_choice(&self) -> bool {
        self.text_choices.is_unused()
    }

    /// Returns whether what is bound so far is the same in every attempt.
    pub(super) fn uses_no_typing_rule(&self) -> bool {
        self.text_choices.is_unused() && self.widening.is_unused()
    }

    /// Returns whether types are widened, and notes whether the caller has one to widen.
    pub(super) fn widens(&self, is_used: bool) -> bool {
        let Some(widened) = self.flag_of(self.widening) else { return false };
        widened.fetch_or(is_used, Ordering::Relaxed);
        true
    }

    /// Applies the float rules, and notes whether the statement must be bound again with numbers.
    pub(super) fn apply_float_rules(
        &self,
        plan: LogicalPlan,
        has_nested: bool,
    ) -> Result<LogicalPlan, PlanError> {
        let plan = if matches!(self.text_choices, Rule::Checked) { check_leading_zeros(plan)? } else { plan };
        let mut rules = self.float_rules();
        rules.retypes_nested &= has_nested;
        let plan = rules.apply(plan)?;
        if let Some(usage) = self.text_usage() {
            usage.needs_numbers.fetch_or(needs_numbers(&plan)?, Ordering::Relaxed);
        }
        Ok(plan)
    }

    async fn bind_table_query_once(&self, query: &Query) -> Result<LogicalPlan, PlanError> {
        let plan = self.bind_in_attempts(query, false).await?;
        // The table's readers would not know that its strings are ordered as numbers.
        if let Some(usage) = self.text_usage() {
            usage.needs_numbers.fetch_or(returns_choice(&plan), Ordering::Relaxed);
        }
        Ok(plan)
    }

    /// Returns `None` unless a choice of the statement has become a string.
    fn text_usage(&self) -> Option<&RuleUsage> {
        match self.text_choices {
            Rule::On(usage) if usage.is_used.load(Ordering::Relaxed) => Some(usage),
            _ => None,
        }
    }

    fn flag_of<'a>(&self, rule: Rule<'a>) -> Option<&'a AtomicBool> {
        static UNREAD: AtomicBool = AtomicBool::new(false);
        match rule {
            _ if self.has_legacy_plan() => None,
            Rule::Undecided => Some(&UNREAD),
            Rule::On(usage) => Some(&usage.is_used),
            Rule::Off | Rule::Checked => None,
        }
    }

    pub(super) async fn bind_in_attempts(
        &self,
        query: &Query,
        is_result: bool,
    ) -> Result<LogicalPlan, PlanError> {
        let mut attempt = Attempt { is_result, ..Attempt::default() };
        loop {
            let error = match self.bind_query_once(query, attempt).await {
                // A view has made its own attempts.
                Err(error) if !error.sql.message.starts_with("in view") => error,
                Err(error) => return Err(error),
                Ok(plan) => {
                    Box::pin(self.warn_of_omitted_columns(&query.ast)).await;
                    return Ok(plan);
                }
            };
            if !attempt.marks_windows && error.sql.message.contains(COLUMN_CONFLICT) {
                attempt.marks_windows = true;
            } else if !attempt.has_row_column && error.sql.message.contains(ONE_COLUMN) {
                attempt.has_row_column = true;
            } else if error.sql.message.contains(UNGROUPED) {
                attempt.keeps_aggregates = true;
                let plan = Box::pin(self.bind_query_once(query, attempt)).await.or(Err(error))?;
                tracing::warn!(
                    "a `SELECT` has ungrouped columns, so the aggregates of its columns run over the rows \
                     of their subqueries: to aggregate the outer rows, add `GROUP BY`"
                );
                return Ok(plan);
            } else {
                return Err(error);
            }
        }
    }
}

/// Returns whether the tree has a literal such as `1L`, or `LAG` or `LEAD` with a default.
pub fn may_widen(tree: &mut impl VisitMut) -> bool {
    let found = walk::expressions_mut(tree, |expr| {
        let widens = match &*expr {
            Expr::Value(literal) => matches!(literal.value, Value::Number(_, true)),
            Expr::Function(call) => {
                call.over.is_some()
                    && matches!(&call.args, FunctionArguments::List(list) if list.args.len() == 3)
            }
            _ => false,
        };
        if widens { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    found.is_break()
}

fn warn(converts_text: bool, narrows: bool) {
    if converts_text {
        tracing::warn!(
            "the statement needs a number from a function such as `COALESCE` of a string and a number, so all \
             such calls convert their strings to numbers: give their arguments one type with CAST"
        );
    }
    if narrows {
        tracing::warn!(
            "the statement needs a narrower type than a literal such as `1L`, a default of `LAG` or `LEAD`, or a \
             typed alias gives, so these keep the operand's type and may lose digits: CAST the result"
        );
    }
}
