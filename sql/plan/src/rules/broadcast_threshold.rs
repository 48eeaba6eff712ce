//! Prevents broadcasting a build side that exceeds `table.optimizer.join.broadcast-threshold`.
//!
//! DataFusion goes by the number of rows if a side has strings, and the join order takes all values to be short.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult},
    },
    config::ConfigOptions,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan,
        joins::{HashJoinExec, PartitionMode},
    },
};

use super::cardinality::Estimator;
use crate::tree::Tree as _;

/// The assumed size of a value whose table states none.
const VALUE_BYTES: f64 = 8.0;

/// Partitions the joins whose build side is too large. It runs before the hints, which override it.
#[derive(Debug)]
pub struct BroadcastThreshold;

impl PhysicalOptimizerRule for BroadcastThreshold {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        if config.execution.target_partitions == 1 {
            return Ok(plan);
        }
        let mut estimator = Estimator::default();
        plan.transform_down(|node| {
            let Some(join) = node.downcast_ref::<HashJoinExec>() else { return Ok(Transformed::no(node)) };
            if *join.partition_mode() != PartitionMode::CollectLeft || join.null_aware {
                return Ok(Transformed::no(node));
            }
            let bytes = estimator.of(join.left()).map_or(0.0, |build| {
                build.rows
                    * build.columns.iter().map(|column| column.bytes.unwrap_or(VALUE_BYTES)).sum::<f64>()
            });
            if bytes < config.optimizer.hash_join_single_partition_threshold as f64 {
                return Ok(Transformed::no(node));
            }
            join.builder().with_partition_mode(PartitionMode::Partitioned).build_exec().map(Transformed::yes)
        })
        .data()
    }

    fn name(&self) -> &str {
        "broadcast_threshold"
    }

    fn schema_check(&self) -> bool {
        true
    }
}
