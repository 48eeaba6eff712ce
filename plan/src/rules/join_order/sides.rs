//! Chooses the build side of semi joins, anti joins and single inner joins again, by rows. DataFusion goes by bytes, which it often
//! overestimates after a filter or a join.

use std::sync::Arc;

use datafusion::{
    common::{JoinType, Result},
    config::ConfigOptions,
    physical_plan::{
        ExecutionPlan,
        filter::FilterExec,
        joins::HashJoinExec,
        projection::ProjectionExec,
        statistics::{StatisticsArgs, StatisticsContext},
    },
};

use super::build::mode;

/// Estimates are rough, so the sides are swapped only if the probe side is this many times smaller.
const SWAP_RATIO_MIN: f64 = 4.0;

/// A plan, with its rows if ordering has estimated them.
pub struct Estimated {
    pub plan: Arc<dyn ExecutionPlan>,
    pub rows: Option<f64>,
}

impl Estimated {
    fn rows_or_statistics(&self) -> Option<f64> {
        self.rows.or_else(|| {
            let statistics =
                StatisticsContext::new().compute(self.plan.as_ref(), &StatisticsArgs::new()).ok()?;
            statistics.num_rows.get_value().map(|rows| *rows as f64)
        })
    }
}

/// Swaps the sides of `plan` if it is such a join, and passes an estimate of its `inputs` on as a bound.
pub fn on_smaller_side(
    plan: Arc<dyn ExecutionPlan>,
    inputs: &[Estimated],
    config: &ConfigOptions,
) -> Result<Estimated> {
    if plan.is::<ProjectionExec>() || plan.is::<FilterExec>() {
        return Ok(Estimated { plan, rows: inputs[0].rows });
    }
    let (Some(join), [build, probe]) = (plan.downcast_ref::<HashJoinExec>(), inputs) else {
        return Ok(Estimated { plan, rows: None });
    };
    let rows = match join.join_type() {
        JoinType::LeftSemi | JoinType::LeftAnti => build.rows,
        JoinType::RightSemi | JoinType::RightAnti => probe.rows,
        JoinType::Inner => None,
        _ => return Ok(Estimated { plan, rows: None }),
    };
    // Wide rows cost memory, so an inner join must not trade many narrow rows for fewer wide ones.
    let width = |side: &Estimated| side.plan.schema().fields().len() as f64;
    let ratio_min = match join.join_type() {
        JoinType::Inner => SWAP_RATIO_MIN * (width(probe) / width(build)).max(1.0),
        _ => SWAP_RATIO_MIN,
    };
    let smaller = probe.rows_or_statistics().filter(|probe_rows| {
        !join.null_aware && build.rows_or_statistics().is_some_and(|rows| rows > probe_rows * ratio_min)
    });
    let Some(smaller) = smaller else { return Ok(Estimated { plan, rows }) };
    Ok(Estimated { plan: join.swap_inputs(mode(smaller, probe.plan.schema().fields().len(), config))?, rows })
}
