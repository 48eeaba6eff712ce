//! Limits the number of joins in a query, because planning time grows more than quadratically with it.

use datafusion::{common::tree_node::TreeNodeRecursion, logical_expr::LogicalPlan};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::tree::LogicalTree as _;

/// This many joins take a few seconds to plan.
const JOINS_MAX: usize = 200;

/// Rejects a plan with too many joins. Runs before the optimizer.
pub fn check(plan: &LogicalPlan) -> Result<(), SqlError> {
    let mut joins = 0;
    let counted = plan.visit_plans(|node| {
        joins += usize::from(matches!(node, LogicalPlan::Join(_)));
        Ok(TreeNodeRecursion::Continue)
    });
    if counted.is_ok() && joins <= JOINS_MAX {
        return Ok(());
    }
    let message = format!(
        "the query has {joins} joins, at most {JOINS_MAX} are supported; write a part of them to a table \
         and query that table"
    );
    Err(SqlError::new(SqlErrorCode::Unsupported, message))
}
