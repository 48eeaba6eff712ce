//! The partial aggregate of `CUBE`, `ROLLUP` and `GROUPING SETS`. It groups the rows once, by all keys, and
//! then groups those states for each set.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    error::Result,
    physical_expr::{PhysicalExprRef, expressions::Column},
    physical_plan::{
        InputOrderMode,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy, evaluate_group_by},
    },
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_plan::functions::aggregate::PERCENTILES;

use super::{groups::Aggregation, partial};
use crate::batch::{
    node::{BatchOperator, Plan, open},
    run::{Batches, Run},
};

/// The results of these do not depend on the order in which states are merged.
const UNORDERED: [&str; 9] =
    ["count", "sum", "min", "max", "var_pop", "var_samp", "stddev_pop", "stddev_samp", PERCENTILES];

/// Emits states for the groups of each set.
pub struct GroupingSets {
    by_all_keys: Arc<Aggregation>,
    /// The sets, of the key columns of those states.
    sets: Arc<PhysicalGroupBy>,
    by_set: Arc<Aggregation>,
}

impl GroupingSets {
    /// Returns `None` for any other aggregate.
    pub fn of(node: &AggregateExec) -> Result<Option<Self>> {
        let by = node.group_expr();
        let applies = !by.is_single()
            && !by.expr().is_empty()
            && matches!(node.mode(), AggregateMode::Partial | AggregateMode::PartialReduce)
            && *node.input_order_mode() == InputOrderMode::Linear
            && node.limit_options().is_none()
            && node.aggr_expr().iter().all(|function| UNORDERED.contains(&function.fun().name()));
        if !applies {
            return Ok(None);
        }
        let column = |(index, (_, name)): (usize, &(_, String))| {
            (Arc::new(Column::new(name, index)) as PhysicalExprRef, name.clone())
        };
        let keys = by.expr().iter().enumerate().map(column).collect();
        let whole = Aggregation::of(node)?;
        Ok(Some(Self {
            by_all_keys: Arc::new(whole.without_grouping_id()?),
            sets: Arc::new(PhysicalGroupBy::new(keys, by.null_expr().to_vec(), by.groups().to_vec(), true)),
            by_set: Arc::new(whole.merging()?),
        }))
    }
}

impl BatchOperator for GroupingSets {
    fn name(&self) -> &'static str {
        "GroupingSets"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let states = partial::states(Arc::clone(&self.by_all_keys), open(&inputs[0], &run)?, run.clone());
        let (sets, schema) = (Arc::clone(&self.sets), Arc::clone(&self.by_set.state_schema));
        let expanded =
            states.map(move |states| expand(&states?, &sets, &schema).map(stream::iter)).try_flatten();
        Ok(partial::states(Arc::clone(&self.by_set), expanded.boxed(), run))
    }
}

/// Returns the states once for each set, with NULL for the keys that it lacks.
fn expand(
    states: &RecordBatch,
    sets: &PhysicalGroupBy,
    schema: &SchemaRef,
) -> Result<Vec<Result<RecordBatch>>> {
    let with_states = |mut columns: Vec<_>| {
        columns.extend_from_slice(&states.columns()[sets.expr().len()..]);
        Ok(RecordBatch::try_new(Arc::clone(schema), columns)?)
    };
    Ok(evaluate_group_by(sets, states)?.into_iter().map(with_states).collect())
}
