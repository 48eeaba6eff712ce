//! Nested pruning casts the ROW columns directly above each scan. A Parquet scan takes those casts in, but a
//! connector's scan does not. Its filter must move below them, or an ORC scan would not get the conditions.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    physical_expr::{
        PhysicalExprRef,
        expressions::{CastExpr, Column},
    },
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan,
        filter::{FilterExec, FilterExecBuilder},
        projection::{ProjectionExec, make_with_child},
    },
};

use crate::{exec::ConnectorSourceExec, tree::Tree as _};

type Plan = Arc<dyn ExecutionPlan>;

/// Must run before the rules that add exchanges or merge projections.
#[derive(Debug)]
pub(super) struct FiltersBelowCasts;

impl PhysicalOptimizerRule for FiltersBelowCasts {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        plan.transform_up(move_filter).data()
    }

    fn name(&self) -> &str {
        "filters_below_casts"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn move_filter(node: Plan) -> Result<Transformed<Plan>> {
    if let Some(filter) = node.downcast_ref::<FilterExec>()
        && filter.projection().is_none()
        && let Some(casts) = filter.input().downcast_ref::<ProjectionExec>()
        && casts.input().is::<ConnectorSourceExec>()
        && casts.expr().iter().all(|column| without_nested_cast(&column.expr).is::<Column>())
    {
        let moved = FilterExecBuilder::from(filter)
            .with_predicate(casts.projection_expr().unproject_expr(filter.predicate())?)
            .with_input(Arc::clone(casts.input()));
        let moved: Plan = Arc::new(moved.build()?);
        return make_with_child(casts, &moved).map(Transformed::yes);
    }
    Ok(Transformed::no(node))
}

fn without_nested_cast(value: &PhysicalExprRef) -> &PhysicalExprRef {
    value.downcast_ref::<CastExpr>().filter(|cast| cast.cast_type().is_nested()).map_or(value, CastExpr::expr)
}
