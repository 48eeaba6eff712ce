//! Finds the wide plans that need only one pass of the optimizer's rules.
//!
//! The optimizer repeats its rules until a pass changes nothing, and a pass is quadratic in the columns. Later
//! passes serve conditions, joins, subqueries and function calls, which these plans do not have.

use datafusion::{
    common::Result,
    logical_expr::{Expr, LogicalPlan, Operator},
};
use thalweg_plan::{functions::conversion::cast_parts, tree::Tree as _};

use crate::bind::WIDE_COLUMNS_MIN;

/// Returns whether the plan has many columns, and only computes, aggregates and sorts those of one table.
pub(super) fn is_enough(plan: &LogicalPlan) -> Result<bool> {
    Ok(plan.schema().fields().len() >= WIDE_COLUMNS_MIN && !plan.exists(|node| Ok(!is_plain_node(node)))?)
}

fn is_plain_node(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Projection(projection) => projection.expr.iter().all(is_plain),
        LogicalPlan::Aggregate(groups) => groups.group_expr.iter().chain(&groups.aggr_expr).all(is_plain),
        LogicalPlan::Sort(sort) => sort.expr.iter().all(|key| is_plain(&key.expr)),
        LogicalPlan::TableScan(scan) => scan.filters.is_empty(),
        other => matches!(other, LogicalPlan::SubqueryAlias(_)),
    }
}

fn is_plain(value: &Expr) -> bool {
    use Operator::{Divide, Minus, Modulo, Multiply, Plus};
    let has_other_part = value.exists(|part| {
        Ok(match part {
            Expr::Column(_) | Expr::Literal(..) | Expr::Alias(_) | Expr::AggregateFunction(_) => false,
            Expr::BinaryExpr(binary) => !matches!(binary.op, Plus | Minus | Multiply | Divide | Modulo),
            other => cast_parts(other).is_none(),
        })
    });
    matches!(has_other_part, Ok(false))
}

#[cfg(test)]
mod tests {
    use datafusion::prelude::SessionContext;
    use thalweg_plan::session_config::session_state;

    use super::*;

    #[tokio::test]
    async fn a_second_pass_would_change_nothing() {
        let list =
            |item: &str| Vec::from_iter((0..70).map(|at| item.replace('#', &at.to_string()))).join(", ");
        let context =
            SessionContext::new_with_state(session_state(&Default::default(), Default::default(), 2));
        context.sql(&format!("CREATE TABLE w ({})", list("c# BIGINT"))).await.unwrap();
        let repeated = context.state();
        let mut once = context.state();
        once.config_mut().options_mut().optimizer.max_passes = 1;
        for (sql, expected) in [
            (format!("SELECT {} FROM w", list("sum(c#) AS s#")), true),
            (format!("SELECT c0 + c1 AS g, {} FROM w GROUP BY c0 + c1 ORDER BY g", list("max(c#)")), true),
            (format!("SELECT {} FROM w WHERE c0 > 1", list("c#")), false),
            (format!("SELECT (SELECT 1), {} FROM w", list("c#")), false),
        ] {
            let plan = repeated.create_logical_plan(&sql).await.unwrap();
            assert_eq!(is_enough(&plan).unwrap(), expected, "{sql}");
            if expected {
                assert_eq!(
                    once.optimize(&plan).unwrap().to_string(),
                    repeated.optimize(&plan).unwrap().to_string()
                );
            }
        }
    }
}
