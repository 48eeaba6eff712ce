//! `GROUP BY` in a hash table. The accumulators of numbers are DataFusion's; what is kept, emitted or spilled
//! is decided here.

mod group_keys;
mod rows;
mod lists;
mod array_agg;
mod sorted_array_agg;
mod distinct;
mod string_agg;
mod end_value;
mod accumulators;
mod groups;
mod partial;
mod state_exchange;
mod large_group;
mod complete;
mod grouping_sets;

use std::sync::Arc;

use datafusion::{
    error::Result,
    execution::async_try_stream,
    physical_expr::{LexOrdering, expressions::Column},
    physical_plan::{
        ExecutionPlan as _, InputOrderMode,
        aggregates::{AggregateExec, AggregateOutputMode},
    },
};
use futures::StreamExt as _;

use self::groups::Aggregation;
pub use self::{
    group_keys::GroupKeys, grouping_sets::GroupingSets, rows::by_group, state_exchange::StateExchange,
};
use super::{
    node::{BatchOperator, Plan, open},
    run::{Batches, Run},
    sort::sorted,
};

/// Aggregates each partition by key.
pub struct HashAggregate {
    aggregation: Arc<Aggregation>,
    is_partial: bool,
    /// The order that the plan expects of the output, because the input is sorted by some keys.
    ordering: Option<LexOrdering>,
}

impl HashAggregate {
    /// Returns `None` for an aggregate with a limit or with grouping sets, whose final aggregate is an ordinary
    /// one. Without keys or over sorted input, an aggregate holds few groups, and stays DataFusion's unless it
    /// collects their values.
    pub fn of(node: &AggregateExec) -> Result<Option<Self>> {
        let by = node.group_expr();
        let ordering = node
            .properties()
            .output_ordering()
            .filter(|_| *node.input_order_mode() != InputOrderMode::Linear);
        let collects = node.aggr_expr().iter().any(|function| accumulators::collects(function));
        let applies = by.is_single()
            && node.limit_options().is_none()
            && (collects || (!by.expr().is_empty() && ordering.is_none()));
        if !applies {
            return Ok(None);
        }
        let aggregation = Aggregation::of(node)?;
        // States are spilled as they arrive, so their keys must be where `merging` reads them.
        let mut columns = aggregation.keys.iter().map(|key| key.downcast_ref::<Column>()).enumerate();
        if aggregation.merges && !columns.all(|(index, key)| key.is_some_and(|key| key.index() == index)) {
            return Ok(None);
        }
        Ok(Some(Self {
            aggregation: Arc::new(aggregation),
            is_partial: node.mode().output_mode() == AggregateOutputMode::Partial,
            ordering: ordering.cloned(),
        }))
    }
}

impl BatchOperator for HashAggregate {
    fn name(&self) -> &'static str {
        "HashAggregate"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let (aggregation, input) = (Arc::clone(&self.aggregation), open(&inputs[0], &run)?);
        let (schema, own_run) = (Arc::clone(&aggregation.output_schema), run.clone());
        let groups = match self.is_partial {
            true => partial::states(aggregation, input, own_run),
            false => async_try_stream(|mut output| async move {
                complete::aggregate(&aggregation, input, &own_run, &mut output).await
            })
            .boxed(),
        };
        Ok(match &self.ordering {
            Some(ordering) => sorted(groups, schema, ordering.clone(), run),
            None => groups,
        })
    }
}
