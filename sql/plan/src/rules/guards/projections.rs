//! Guards projection pushdown, which would compute a [fallible](crate::fallible) expression before a filter or
//! a limit, or take it out of a `CASE` in a join's condition.

use std::{collections::HashSet, sync::Arc};

use datafusion::{
    common::{
        JoinSide, Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    physical_expr::{
        expressions::{BinaryExpr, CaseExpr},
        utils::collect_columns,
    },
    physical_optimizer::{PhysicalOptimizerRule, projection_pushdown::ProjectionPushdown},
    physical_plan::{
        ExecutionPlan,
        filter::FilterExec,
        joins::NestedLoopJoinExec,
        limit::GlobalLimitExec,
        projection::{ProjectionExec, remove_unnecessary_projections},
    },
};

use super::column_names::{PushdownGuardExec, has_fallible_column, remove_guard};
use crate::{fallible::may_fail, tree::Tree as _};

type Plan = Arc<dyn ExecutionPlan>;

/// Takes the place of DataFusion's `ProjectionPushdown`.
#[derive(Debug, Default)]
pub struct GuardedProjectionPushdown(ProjectionPushdown);

impl PhysicalOptimizerRule for GuardedProjectionPushdown {
    fn optimize(&self, mut plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        // Parts of a join's condition become projections too.
        let needs_guards = |node: &Plan| {
            Ok(node.is::<NestedLoopJoinExec>()
                || node.downcast_ref::<ProjectionExec>().is_some_and(has_fallible_column))
        };
        if plan.exists(needs_guards)? {
            plan = plan.transform_up(|node| Ok(add_guard(node))).data()?;
        }
        let pushed = match plan.exists(has_fallible_branch)? {
            true => plan.transform_down(remove_unnecessary_projections).data()?,
            false => self.0.optimize(plan, options)?,
        };
        pushed.transform_up(|node| Ok(remove_guard(node))).data()
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn add_guard(node: Plan) -> Transformed<Plan> {
    if node.is::<FilterExec>() || node.is::<GlobalLimitExec>() || node.fetch().is_some() {
        return Transformed::yes(Arc::new(PushdownGuardExec { input: node, allowed: HashSet::new() }));
    }
    Transformed::no(node)
}

/// Returns whether the node is a join whose condition evaluates a fallible part for only some pairs of rows.
fn has_fallible_branch(node: &Plan) -> Result<bool> {
    let Some(filter) = node.downcast_ref::<NestedLoopJoinExec>().and_then(|join| join.filter()) else {
        return Ok(false);
    };
    filter.expression().exists(|part| {
        let is_logic =
            part.downcast_ref::<BinaryExpr>().is_some_and(|binary| binary.op().is_logic_operator());
        let reads = |side: JoinSide| {
            collect_columns(part).iter().any(|column| filter.column_indices()[column.index()].side == side)
        };
        Ok((is_logic || part.is::<CaseExpr>())
            && part.children().into_iter().skip(1).any(|branch| may_fail(branch, filter.schema()))
            && reads(JoinSide::Left)
            && reads(JoinSide::Right))
    })
}
