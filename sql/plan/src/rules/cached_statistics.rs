//! Some of DataFusion's rules derive the statistics of each node from the scans up, which is cubic in a chain
//! of joins. While such a rule runs, a [`CachedStatisticsExec`] above each join keeps what was derived.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use datafusion::{
    common::{
        Result, Statistics, internal_err,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    config::ConfigOptions,
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::PhysicalExprRef,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties,
        joins::HashJoinExec,
        statistics::{ChildStats, StatisticsArgs},
    },
};

use super::Rule;
use crate::tree::Tree as _;

type Plan = Arc<dyn ExecutionPlan>;

/// Shorter chains have little to gain.
const NESTED_JOINS_MIN: usize = 20;

/// Runs a rule that asks each node for its statistics.
#[derive(Debug)]
pub(super) struct WithCachedStatistics(pub Rule);

impl PhysicalOptimizerRule for WithCachedStatistics {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        if nested_joins(&plan) < NESTED_JOINS_MIN {
            return self.0.optimize(plan, options);
        }
        let plan = plan.transform_up(|node| match node.is::<HashJoinExec>() {
            true => Ok(Transformed::yes(cached(node))),
            false => Ok(Transformed::no(node)),
        })?;
        let plan = self.0.optimize(plan.data, options)?.transform_up(|node| {
            let input = node.downcast_ref::<CachedStatisticsExec>().map(|it| Arc::clone(&it.input));
            Ok(input.map_or(Transformed::no(node), Transformed::yes))
        });
        plan.data()
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }
}

fn nested_joins(node: &Plan) -> usize {
    usize::from(node.is::<HashJoinExec>()) + node.children().into_iter().map(nested_joins).max().unwrap_or(0)
}

fn cached(input: Plan) -> Plan {
    Arc::new(CachedStatisticsExec { input, statistics: OnceLock::new() })
}

#[derive(Debug)]
struct CachedStatisticsExec {
    input: Plan,
    /// Those of all partitions together.
    statistics: OnceLock<Arc<Statistics>>,
}

impl DisplayAs for CachedStatisticsExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for CachedStatisticsExec {
    fn name(&self) -> &str {
        "CachedStatisticsExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&PhysicalExprRef) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        Ok(cached(children.swap_remove(0)))
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("{} was left in the plan", self.name())
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        let is_known = partition.is_none() && self.statistics.get().is_some();
        vec![if is_known { ChildStats::Skip } else { ChildStats::At(partition) }]
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        Ok(Arc::clone(match args.partition() {
            Some(_) => &inputs[0],
            None => self.statistics.get_or_init(|| Arc::clone(&inputs[0])),
        }))
    }
}

#[cfg(test)]
mod tests {
    use datafusion::{
        arrow::datatypes::Schema,
        physical_plan::{empty::EmptyExec, statistics::StatisticsContext},
    };

    use super::*;

    #[test]
    fn the_input_is_asked_once() {
        let plan = cached(Arc::new(EmptyExec::new(Arc::new(Schema::empty()))));
        let derive = || StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new()).unwrap();
        assert_eq!(derive().num_rows.get_value(), Some(&0));
        assert_eq!(plan.child_stats_requests(None), [ChildStats::Skip]);
        assert_eq!(derive().num_rows.get_value(), Some(&0));
    }
}
