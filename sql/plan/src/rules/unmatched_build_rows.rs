//! Prevents broadcasting the build side of a join that emits unmatched build rows.
//!
//! A build row is unmatched only if no probe partition matched it. Partitions in one process share that
//! information, but subtasks on different workers cannot.

use std::sync::Arc;

use datafusion::{
    common::{
        JoinType, Result,
        tree_node::{Transformed, TransformedResult},
    },
    config::ConfigOptions,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan,
        joins::{HashJoinExec, PartitionMode},
    },
};

use crate::tree::Tree as _;

/// Switches joins that emit unmatched build rows from `CollectLeft` to `Partitioned` mode.
///
/// A null-aware anti join must know whether any probe row exists, so it keeps its mode. It gets a single
/// probe partition when the plan is split.
#[derive(Debug)]
pub struct UnmatchedBuildRows;

impl PhysicalOptimizerRule for UnmatchedBuildRows {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up(|node| {
            let Some(join) = node.downcast_ref::<HashJoinExec>() else { return Ok(Transformed::no(node)) };
            let collected = *join.partition_mode() == PartitionMode::CollectLeft;
            if !collected || join.null_aware || !emits_unmatched_build_rows(*join.join_type()) {
                return Ok(Transformed::no(node));
            }
            let partitioned = join.builder().with_partition_mode(PartitionMode::Partitioned).build()?;
            Ok(Transformed::yes(Arc::new(partitioned) as _))
        })
        .data()
    }

    fn name(&self) -> &str {
        "unmatched_build_rows"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Returns whether the join's output for a build (left) row depends on all probe rows.
pub fn emits_unmatched_build_rows(join: JoinType) -> bool {
    matches!(
        join,
        JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark | JoinType::Full
    )
}
