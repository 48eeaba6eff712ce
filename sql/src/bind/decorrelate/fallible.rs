//! Finds the parts of a subquery that can fail the job or call a user's function, and so must not be evaluated
//! for more rows than the query asks for.

use datafusion::{
    common::{DFSchema, tree_node::TreeNodeRecursion},
    logical_expr::{BinaryExpr, Expr, ExprSchemable as _, LogicalPlan, Operator, utils::merge_schema},
};
use thalweg_plan::{
    functions::user::ExternalFunction,
    tree::{LogicalTree as _, Tree as _},
};

use super::prepare::may_have_many_rows;
use crate::bind::lateral::is_correlated;

/// Returns whether any part of a subquery may fail.
pub fn plan_may_fail(subquery: &LogicalPlan) -> bool {
    let searched = subquery.visit_plans(|node| {
        Ok(if node_may_fail(node) { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    });
    !matches!(searched, Ok(TreeNodeRecursion::Continue))
}

/// Returns whether a subquery may fail for an inner row that its correlated predicates would have excluded.
pub fn may_fail_above_correlation(subquery: &LogicalPlan) -> bool {
    subquery
        .exists(|node| Ok(node.inputs().into_iter().any(is_correlated) && node_may_fail(node)))
        .unwrap_or(true)
}

fn node_may_fail(node: &LogicalPlan) -> bool {
    let schema = merge_schema(&node.inputs());
    node.expressions().iter().any(|expr| may_fail(expr, &schema))
}

/// Returns whether an expression may fail for some rows, or calls a user's function.
pub fn may_fail(expr: &Expr, schema: &DFSchema) -> bool {
    let varies = |value: &Expr| value.any_column_refs() || value.contains_outer();
    let found = expr.exists(|part| {
        Ok(match part {
            Expr::BinaryExpr(BinaryExpr { op: Operator::Divide | Operator::Modulo, right, .. }) => {
                varies(right) && !right.get_type(schema)?.is_floating()
            }
            Expr::ScalarFunction(call) => match (call.name(), &call.args[..]) {
                _ if ExternalFunction::of_scalar(&call.func).is_some() => true,
                ("decimal_divide" | "mod", [_, divisor]) => varies(divisor),
                ("cast_to", [value, _]) => varies(value) && !value.get_type(schema)?.is_numeric(),
                ("element", _) => true,
                ("get_field" | "coalesce", _) => false,
                // Many functions refuse some arguments, which a condition on the outer row may exclude.
                _ => part.contains_outer(),
            },
            Expr::AggregateFunction(call) => ExternalFunction::of_aggregate(&call.func).is_some(),
            Expr::ScalarSubquery(nested) => may_have_many_rows(&nested.subquery),
            _ => false,
        })
    });
    found.unwrap_or(true)
}
