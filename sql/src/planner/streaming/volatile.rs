//! Keeps functions such as `NOW()` and `RAND()` from giving a retraction another value than its row had. An
//! operator that stores rows would not find that row, and a filter might drop only one of the two.

use datafusion::{
    common::{Column, tree_node::Transformed},
    logical_expr::{Expr, ExprSchemable as _, LogicalPlan, ident},
};
use thalweg_graph::{
    Options,
    checkpoint::Aspect,
    options::{NON_DETERMINISTIC_UPDATES, STATE_TTL},
    sql_error::SqlErrorCode,
};
use thalweg_plan::{exec::codec, guarantees, stream::OperatorKind, tree::Tree as _};

use super::{stream::Stream, translate::Translator};
use crate::{error::PlanError, planner::volatile_operands::is_volatile, sharing::mark::SharedNode};

const NAME: &str = "VolatileValues";

/// The kinds of advice for `refuse_volatile`.
pub(super) const AS_COLUMN: &str = "compute it as a column of a subquery";
pub(super) const ON_VERSION: &str = "move that condition into the join's `ON`";

/// What receives the retractions of the plan that is being translated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Consumer {
    /// A sink, for which `upsert_sink` plans what is needed.
    Sink,
    /// An operator that needs each retraction to equal its row.
    ByRow,
    /// An operator that reads only the key of a retraction, and needs the changes of a key in order.
    ByKey,
}

impl Consumer {
    /// Returns the consumer of the inputs of `plan`, whose own consumer is `self`.
    pub(super) fn below(self, plan: &LogicalPlan) -> Self {
        match plan {
            LogicalPlan::Filter(_) if self == Consumer::ByKey => self,
            LogicalPlan::Filter(_)
            | LogicalPlan::Aggregate(_)
            | LogicalPlan::Join(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Limit(_)
            | LogicalPlan::Sort(_) => Consumer::ByRow,
            // Another reader may need it.
            _ if SharedNode::of(plan).is_some() => Consumer::ByRow,
            _ => self,
        }
    }
}

impl Translator<'_> {
    pub(super) async fn translate_for(
        &mut self,
        consumer: Consumer,
        plan: &LogicalPlan,
    ) -> Result<Stream, PlanError> {
        let outer = std::mem::replace(&mut self.consumer, consumer);
        let stream = self.translate(plan).await;
        self.consumer = outer;
        stream
    }

    /// Replaces the volatile parts of `exprs` with columns that it appends to `input`, the stream of `plan`. A
    /// retraction gets the stored values of its row.
    pub(super) fn store_volatile<'e>(
        &mut self,
        input: Stream,
        plan: &LogicalPlan,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
    ) -> Result<Stream, PlanError> {
        if !input.updating || !self.stores_volatile || self.consumer != Consumer::ByRow {
            return Ok(input);
        }
        let name = |at: usize| format!("__volatile_{at}");
        let mut parts = Vec::new();
        for expr in exprs {
            let replaced = std::mem::take(expr).transform_down(|expr| match expr {
                Expr::Alias(_) => Ok(Transformed::no(expr)),
                _ if is_volatile(&expr) => {
                    parts.push(expr);
                    Ok(Transformed::yes(ident(name(parts.len() - 1))))
                }
                _ => Ok(Transformed::no(expr)),
            });
            *expr = replaced?.data;
        }
        if parts.is_empty() {
            return Ok(input);
        }
        if !self.state.config().get_extension::<Options>().unwrap_or_default().get(&STATE_TTL)?.is_zero() {
            guarantees::warn(&format!(
                "a function such as `NOW()` or `RAND()` is computed again for a row that is retracted after `{}`, \
                 which may give wrong rows; let the TTL outlast the updates",
                STATE_TTL.name
            ));
        }
        let (mut columns, mut values) = (input.forwarded(), parts.clone());
        let input = self.read_watermark(input, &mut values)?;
        let input = self.assign_windows_if_used(input, &values)?;
        for (at, value) in values.into_iter().enumerate() {
            let field = value.to_field(&input.schema)?.1.as_ref().clone().with_name(name(at));
            columns.push((value, (None, field.into())));
        }
        let output = self.project(input, columns)?;
        let is_part = |column: &str| (0..parts.len()).any(|at| column == name(at));
        let keys = output.schema.columns().into_iter().filter(|column| !is_part(&column.name)).collect();
        let output = self.match_known_retractions(output, keys)?;
        self.describe(plan, vec![plan], |inputs| Ok([(Aspect::Functions, inputs.texts(&parts)?)].into()))?;
        Ok(output)
    }

    /// Gives a retraction the other columns of the stored row that has its `keys`.
    pub(super) fn match_known_retractions(
        &mut self,
        input: Stream,
        keys: Vec<Column>,
    ) -> Result<Stream, PlanError> {
        let keys = keys.into_iter().filter(|column| !input.is_proctime(column));
        let keys = self.physical_all(&keys.map(Expr::Column).collect::<Vec<_>>(), &input)?;
        let vertex = self.key_by(&input, &keys)?;
        let keys = keys.iter().map(codec::encode_expr).collect::<Result<_, _>>()?;
        self.graph.vertices[vertex].push(NAME, NAME.to_owned(), OperatorKind::MatchKnownRetractions { keys });
        self.has_stored_volatile = true;
        Ok(Stream { vertex, ..input })
    }

    /// Refuses volatile `exprs` in a `clause` whose values cannot be stored, if its input is `updating`.
    pub(super) fn refuse_volatile<'e>(
        &self,
        updating: bool,
        exprs: impl IntoIterator<Item = &'e Expr>,
        clause: &str,
        advice: &str,
    ) -> Result<(), PlanError> {
        if !updating || !self.stores_volatile || !exprs.into_iter().any(is_volatile) {
            return Ok(());
        }
        let message = format!(
            "{clause} calls a function such as `RAND()` or `NOW()` for rows that may be retracted: {advice}, \
             or set `{}` to `IGNORE`",
            NON_DETERMINISTIC_UPDATES.name
        );
        Err(PlanError::new(SqlErrorCode::Unsupported, message))
    }

    /// Returns whether the changes that `plan` emits have been partitioned by whole rows, which can reorder
    /// those of a key.
    pub(super) fn is_partitioned_by_row(&self, plan: &LogicalPlan) -> bool {
        self.has_stored_volatile
            && !matches!(plan, LogicalPlan::Aggregate(_))
            && (plan.expressions().iter().any(is_volatile)
                || matches!(self.changelog_with_metadata(plan), Ok(Some(_)))
                || plan.inputs().into_iter().any(|input| self.is_partitioned_by_row(input)))
    }
}
