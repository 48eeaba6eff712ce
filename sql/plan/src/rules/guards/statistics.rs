//! Lets DataFusion answer a total from statistics only if the total reads whole tables.
//!
//! Above a filter, a join, a limit or a cast, DataFusion marks some estimates as exact. For a total with
//! `FILTER`, it gives the result of another total further down.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    physical_expr::expressions::Column,
    physical_optimizer::{PhysicalOptimizerRule, aggregate_statistics::AggregateStatistics},
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateInputMode},
        projection::ProjectionExec,
        union::UnionExec,
    },
};

use crate::tree::Tree as _;

type Plan = Arc<dyn ExecutionPlan>;

/// Takes the place of DataFusion's `aggregate_statistics`.
#[derive(Debug, Default)]
pub struct GuardedAggregateStatistics(AggregateStatistics);

impl PhysicalOptimizerRule for GuardedAggregateStatistics {
    fn optimize(&self, plan: Plan, config: &ConfigOptions) -> Result<Plan> {
        plan.transform_down(|node| match aggregates_whole_tables(&node) {
            true => self.0.optimize(node, config).map(Transformed::yes),
            false => Ok(Transformed::no(node)),
        })
        .data()
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }
}

fn aggregates_whole_tables(plan: &Plan) -> bool {
    plan.downcast_ref::<AggregateExec>().is_some_and(|aggregate| match aggregate.mode().input_mode() {
        AggregateInputMode::Partial => aggregates_whole_tables(aggregate.input()),
        AggregateInputMode::Raw => is_whole_tables(aggregate.input()),
    })
}

fn is_whole_tables(plan: &Plan) -> bool {
    let only_renames =
        |projection: &ProjectionExec| projection.expr().iter().all(|column| column.expr.is::<Column>());
    let inputs = plan.children();
    let keeps_rows = plan.is::<UnionExec>() || plan.downcast_ref().is_some_and(only_renames);
    (inputs.is_empty() && plan.fetch().is_none() || keeps_rows) && inputs.into_iter().all(is_whole_tables)
}
