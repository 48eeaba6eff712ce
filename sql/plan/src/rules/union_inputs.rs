//! Removes the round-robin exchanges above the small scans of a long union.
//!
//! The union's inputs already keep all threads busy. Each exchange would copy and buffer its rows, and keep the
//! filter above it out of the scan.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    physical_expr::Partitioning,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan, filter::FilterExec, projection::ProjectionExec, repartition::RepartitionExec,
        union::UnionExec,
    },
};

use super::cardinality::estimated_rows;
use crate::tree::Tree as _;

type Plan = Arc<dyn ExecutionPlan>;

/// With fewer inputs, some threads would finish long before the others.
const INPUTS_PER_THREAD_MIN: usize = 4;
/// A larger scan may be most of the union's work.
const SCAN_ROWS_MAX: usize = 100_000;

/// Runs after `EnsureRequirements`, which adds the exchanges.
#[derive(Debug)]
pub struct UnionInputs;

impl PhysicalOptimizerRule for UnionInputs {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        let inputs_min = INPUTS_PER_THREAD_MIN * options.execution.target_partitions;
        plan.transform_up(|node| match node.is::<UnionExec>() && node.children().len() >= inputs_min {
            true => node.map_children(without_exchange),
            false => Ok(Transformed::no(node)),
        })
        .data()
    }

    fn name(&self) -> &str {
        "union_inputs"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn without_exchange(node: Plan) -> Result<Transformed<Plan>> {
    if node.is::<ProjectionExec>() || node.is::<FilterExec>() {
        return node.map_children(without_exchange);
    }
    if let Some(exchange) = node.downcast_ref::<RepartitionExec>()
        && matches!(exchange.partitioning(), Partitioning::RoundRobinBatch(_))
        && exchange.input().children().is_empty()
        && estimated_rows(exchange.input()).is_some_and(|rows| rows <= SCAN_ROWS_MAX)
    {
        return Ok(Transformed::yes(Arc::clone(exchange.input())));
    }
    Ok(Transformed::no(node))
}
