//! Spreads the rows of a `jdbc` scan whose ranges share a snapshot, and are therefore read by one task.
//!
//! The scan is planned with empty further partitions, so that the operators above it are parallel. It cannot
//! bring its own round-robin exchange, which `EnsureRequirements` would remove.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    physical_expr::Partitioning,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{ExecutionPlan, repartition::RepartitionExec},
};

use crate::{exec::ConnectorSourceExec, tree::Tree as _};

/// Replaces the empty partitions with a round-robin exchange.
#[derive(Debug)]
pub struct RebalancedScans;

impl PhysicalOptimizerRule for RebalancedScans {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up(rebalanced).data()
    }

    fn name(&self) -> &str {
        "rebalanced_scans"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn rebalanced(node: Arc<dyn ExecutionPlan>) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    if let Some(source) = node.downcast_ref::<ConnectorSourceExec>()
        && source.scan.table.connector() == "jdbc"
        && source.splits.len() > 1
        && source.splits[1..].iter().all(Vec::is_empty)
    {
        let scan = Arc::new(source.with_splits(source.splits[..1].to_vec()));
        let partitioning = Partitioning::RoundRobinBatch(source.splits.len());
        let exchange: Arc<dyn ExecutionPlan> = Arc::new(RepartitionExec::try_new(scan, partitioning)?);
        return Ok(Transformed::yes(exchange));
    }
    Ok(Transformed::no(node))
}
