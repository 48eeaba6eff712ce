//! Plans the outputs of a streaming job: query results for the client, and the check that a sink accepts
//! updates.

use datafusion::logical_expr::{LogicalPlan, Projection, SortExpr};
use thalweg_graph::{sql_error::SqlErrorCode, table::SinkDescriptor};
use thalweg_plan::{
    changelog_mode::ChangelogMode,
    connect::Connectors,
    stream::{FinalResultSpec, OperatorKind},
};

use super::{
    arrival::Ties,
    rank_filter::{RankRange, bounds},
    stream::Stream,
    translate::Translator,
    vertex::encode_columns,
    volatile::Consumer,
};
use crate::error::PlanError;

/// Rejects writing an updating stream to an append-only sink.
pub(super) fn check_sink(
    stream: &Stream,
    sink: &SinkDescriptor,
    connectors: &dyn Connectors,
) -> Result<(), PlanError> {
    if !stream.updating || connectors.sink_changes(sink)? != ChangelogMode::Append {
        return Ok(());
    }
    let message = format!(
        "`{}` accepts only inserts (connector `{}`), but this query produces updates: aggregate by windows, \
         write into a table that accepts updates (`upsert-kafka`, `jdbc` with a primary key, `print`, \
         `blackhole`), or, if the input is bounded, set `execution.runtime-mode` to `BATCH`",
        sink.table.path,
        sink.table.connector()
    );
    Err(PlanError::new(SqlErrorCode::Unsupported, message).about(sink.table.path.to_string()))
}

/// The top-level `ORDER BY` and `LIMIT` of a query.
struct Order<'a> {
    limit: Option<RankRange>,
    sort: &'a [SortExpr],
    /// The projections to apply after sorting, outermost first.
    projections: Vec<&'a Projection>,
    /// The plan below the sort and limit.
    input: &'a LogicalPlan,
}

impl<'a> Order<'a> {
    /// Splits the sort, the limit and the projections around them off the top of a plan.
    fn of(plan: &'a LogicalPlan) -> Result<Self, PlanError> {
        let (mut limit, mut projections) = (None, Vec::new());
        let mut at = plan;
        loop {
            match at {
                LogicalPlan::Projection(projection) => {
                    projections.push(projection);
                    at = &projection.input;
                }
                LogicalPlan::Limit(found) if limit.is_none() => {
                    limit = Some(bounds(found)?);
                    at = &found.input;
                }
                LogicalPlan::Sort(sort) if sort.fetch.is_none() => {
                    return Ok(Self { limit, sort: &sort.expr, projections, input: &sort.input });
                }
                _ if limit.is_some() => return Ok(Self { limit, sort: &[], projections, input: at }),
                _ => return Ok(Self { limit, sort: &[], projections: Vec::new(), input: plan }),
            }
        }
    }
}

impl Translator<'_> {
    /// Plans a query whose changelog is sent to the client continuously, from one subtask.
    pub(super) async fn live_result(&mut self, plan: &LogicalPlan) -> Result<Stream, PlanError> {
        let order = Order::of(plan)?;
        let mut stream = self.translate_for(Consumer::ByRow, order.input).await?;
        if let Some(limit) = order.limit {
            stream = self.first_rows(stream, order.sort, limit)?;
        } else if !order.sort.is_empty() {
            let message = "`ORDER BY` on a continuous result needs a `LIMIT`, or an ascending time attribute \
                           as its first key: a full sort must wait for the end of the input";
            let sorted = self.temporal_sort(stream, order.sort).await?;
            stream = sorted.ok_or_else(|| PlanError::new(SqlErrorCode::Unsupported, message))?;
        }
        let mut stream = self.graph.single_subtask(stream)?;
        self.describe_rows(order.input, order.sort)?;
        for projection in order.projections.into_iter().rev() {
            stream = self.projection(stream, projection)?;
        }
        Ok(stream)
    }

    /// Plans a query whose final rows are sent to the client, from one subtask.
    ///
    /// An updating or sorted result is buffered until the input ends. So is any result if checkpointing is
    /// on: a restart discards the rows already sent, and the restored job would produce only the rest.
    pub(super) async fn result(&mut self, plan: &LogicalPlan) -> Result<Stream, PlanError> {
        let order = Order::of(plan)?;
        let mut stream = self.translate_for(Consumer::ByRow, order.input).await?;
        let is_plain = order.sort.is_empty() && !stream.updating && !self.takes_checkpoints;
        if let Some(limit) = order.limit {
            // Apply a Top-N first, so that only rows that can be in the result are buffered.
            let upto = RankRange { skip: 0, fetch: limit.skip.saturating_add(limit.fetch) };
            let keep = if is_plain { limit } else { upto };
            stream = self.first_rows(stream, order.sort, keep)?;
        }
        let mut stream = self.graph.single_subtask(stream)?;
        if !is_plain {
            let mut keys = order.sort.to_vec();
            if !keys.is_empty() {
                keys.push(Ties::of(order.sort, &stream).sort_key());
            }
            let spec = FinalResultSpec {
                order_by: self.sort_keys(&keys, &stream.schema)?,
                skip: order.limit.map_or(0, |limit| limit.skip),
                fetch: order.limit.map(|limit| limit.fetch),
                columns: encode_columns(stream.schema.inner())?,
            };
            let display = format!("FinalResult: orderBy=[{}]", display(order.sort));
            let kind = OperatorKind::FinalResult(Box::new(spec));
            self.graph.vertices[stream.vertex].push("FinalResult", display, kind);
            stream.updating = false;
        }
        self.describe_rows(order.input, order.sort)?;
        for projection in order.projections.into_iter().rev() {
            stream = self.projection(stream, projection)?;
        }
        Ok(stream)
    }
}

/// Formats sort keys for `EXPLAIN`.
pub(super) fn display(sort: &[SortExpr]) -> String {
    sort.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
