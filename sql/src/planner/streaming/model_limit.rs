//! Repeats a `LIMIT` below the requests to a model server. The lookup join sends a request for every row of a
//! batch before the limit sees the first answer, and a server may charge for each.

use std::sync::Arc;

use datafusion::{
    common::{
        JoinType, Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{LogicalPlan, LogicalPlanBuilder},
};
use thalweg_plan::{model, tree::Tree as _};

use super::{rank_filter::bounds, version_side::VersionSide};

/// Limits the input of each model whose rows go to a `LIMIT` without a filter or a sort.
pub(super) fn push_down(plan: LogicalPlan) -> Result<LogicalPlan> {
    let pushed = plan.transform_up(|node| {
        let LogicalPlan::Limit(limit) = &node else { return Ok(Transformed::no(node)) };
        // An `OFFSET` alone has no end, so its sum does not fit.
        let rows = bounds(limit).ok().and_then(|it| i64::try_from(it.skip.saturating_add(it.fetch)).ok());
        match rows {
            Some(rows) => node.map_children(|input| limit_requests(input, rows as usize)),
            None => Ok(Transformed::no(node)),
        }
    });
    pushed.data()
}

fn limit_requests(plan: LogicalPlan, rows: usize) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            plan.map_children(|input| limit_requests(input, rows))
        }
        LogicalPlan::Join(mut join) if join.join_type == JoinType::Left && is_model(&join.right) => {
            let left = limit_requests(Arc::unwrap_or_clone(join.left), rows)?.data;
            join.left = Arc::new(LogicalPlanBuilder::from(left).limit(0, Some(rows))?.build()?);
            Ok(Transformed::yes(LogicalPlan::Join(join)))
        }
        _ => Ok(Transformed::no(plan)),
    }
}

fn is_model(plan: &LogicalPlan) -> bool {
    let Ok(Some(side)) = VersionSide::of(plan) else { return false };
    side.as_of.dimension.table.as_ref().is_some_and(|table| table.connector() == model::CONNECTOR)
}
