//! Finds the parts of a subquery that can fail the job or call a user's function, and so must not be evaluated
//! for more rows than the query asks for.

use std::collections::HashMap;

use datafusion::{
    arrow::datatypes::Field,
    common::{
        Column, DFSchema,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{Expr, ExprSchemable as _, LogicalPlan, utils::merge_schema},
};
use thalweg_plan::{
    fallible::is_fallible,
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

/// Applies [`is_fallible`] with outer references and scalar subqueries as columns. A second row also fails.
pub fn may_fail(expr: &Expr, schema: &DFSchema) -> bool {
    let mut extended = schema.clone();
    let mut has_many_rows = false;
    let local = expr.clone().transform_up(|part| {
        match &part {
            Expr::ScalarSubquery(nested) => has_many_rows |= may_have_many_rows(&nested.subquery),
            Expr::OuterReferenceColumn(..) => {}
            _ => return Ok(Transformed::no(part)),
        }
        let name = format!("$value{}", extended.fields().len());
        let field = Field::new(&name, part.get_type(schema)?, true);
        extended.merge(&DFSchema::from_unqualified_fields(vec![field].into(), HashMap::new())?);
        Ok(Transformed::yes(Expr::Column(Column::new_unqualified(name))))
    });
    has_many_rows || local.ok().is_none_or(|local| is_fallible(&local.data, &extended))
}
