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
mod complete;
mod grouping_sets;

use std::sync::Arc;

use datafusion::{
    error::Result,
    execution::async_try_stream,
    physical_expr::expressions::Column,
    physical_plan::{
        InputOrderMode,
        aggregates::{AggregateExec, AggregateMode},
    },
};
use futures::StreamExt as _;

use self::groups::Aggregation;
pub use self::{group_keys::GroupKeys, grouping_sets::GroupingSets, rows::by_group};
use super::{
    node::{BatchOperator, Plan, open},
    run::{Batches, Run},
};

/// Aggregates each partition by key.
pub struct HashAggregate {
    aggregation: Arc<Aggregation>,
    is_partial: bool,
}

impl HashAggregate {
    /// Returns `None` for an aggregate without keys, with a limit, with grouping sets or over sorted input.
    /// The final aggregate of grouping sets is an ordinary one.
    pub fn of(node: &AggregateExec) -> Result<Option<Self>> {
        let by = node.group_expr();
        let applies = by.is_single()
            && !by.expr().is_empty()
            && node.limit_options().is_none()
            && *node.input_order_mode() == InputOrderMode::Linear
            && *node.mode() != AggregateMode::PartialReduce;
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
            is_partial: *node.mode() == AggregateMode::Partial,
        }))
    }
}

impl BatchOperator for HashAggregate {
    fn name(&self) -> &'static str {
        "HashAggregate"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let (aggregation, input) = (Arc::clone(&self.aggregation), open(&inputs[0], &run)?);
        if self.is_partial {
            return Ok(partial::states(aggregation, input, run));
        }
        Ok(async_try_stream(|mut output| async move {
            complete::aggregate(&aggregation, input, &run, &mut output).await
        })
        .boxed())
    }
}
