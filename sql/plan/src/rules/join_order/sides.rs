//! Chooses the build side and the mode of a single join again. DataFusion goes by its estimate of bytes, which
//! is often far too high after a filter or a join.

use std::sync::Arc;

use datafusion::{
    common::Result,
    config::ConfigOptions,
    physical_plan::{
        ExecutionPlan,
        joins::{HashJoinExec, PartitionMode},
    },
};

use super::build::mode;
use crate::rules::cardinality::{Cardinality, Estimator};

/// Estimates are rough, so the sides are swapped only if the probe side is this many times smaller.
const SWAP_RATIO_MIN: f64 = 2.0;
/// Indexing a build row costs as much as copying this many of its columns.
const INDEX_COLUMNS: f64 = 4.0;

/// If `plan` is a hash join, returns it with its smaller input as the build side.
pub fn on_smaller_side(
    plan: Arc<dyn ExecutionPlan>,
    estimator: &mut Estimator,
    config: &ConfigOptions,
) -> Result<Arc<dyn ExecutionPlan>> {
    let Some(join) = plan.downcast_ref::<HashJoinExec>().filter(|join| !join.null_aware) else {
        return Ok(plan);
    };
    let Some((build, probe)) = estimator.of(join.left()).zip(estimator.of(join.right())) else {
        return Ok(plan);
    };
    let size = |side: &Cardinality| side.rows * (INDEX_COLUMNS + side.columns.len() as f64);
    let mode_of = |side: &Cardinality| mode(side.rows, side.columns.len(), config);
    if build.rows > probe.rows
        && size(&build) > size(&probe) * SWAP_RATIO_MIN
        && join.join_type().supports_swap()
    {
        return join.swap_inputs(mode_of(&probe));
    }
    if *join.partition_mode() == PartitionMode::Partitioned && mode_of(&build) == PartitionMode::CollectLeft {
        return join.builder().with_partition_mode(PartitionMode::CollectLeft).build_exec();
    }
    Ok(plan)
}
