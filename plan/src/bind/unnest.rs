//! Rewrites `FROM t CROSS JOIN UNNEST(t.items) AS u (item)`.
//!
//! DataFusion plans this as a correlated subquery that it cannot execute. The rewrite uses an `Unnest` node
//! instead, which repeats each row of `t` once per item.

use std::sync::Arc;

use datafusion::{
    common::{
        Column, JoinType, Result, ScalarValue, UnnestOptions,
        tree_node::{Transformed, TreeNode, TreeNodeRecursion},
    },
    logical_expr::{Expr, Join, LogicalPlan, LogicalPlanBuilder, Subquery, SubqueryAlias},
};

use crate::error::PlanError;

/// Replaces each join whose right side is an `UNNEST` of left-side columns with an `Unnest` node.
pub fn flatten(plan: LogicalPlan) -> std::result::Result<LogicalPlan, PlanError> {
    let flat = plan.transform_up_with_subqueries(|node| match &node {
        LogicalPlan::Join(join) => match arrays_of(join)? {
            Some((alias, arrays)) => Ok(Transformed::yes(unnested(join, alias, arrays)?)),
            None => Ok(Transformed::no(node)),
        },
        _ => Ok(Transformed::no(node)),
    });
    flat.map(|flat| flat.data).map_err(PlanError::from)
}

/// If the right side is an `UNNEST`, returns its alias and its arrays as expressions over the left side.
fn arrays_of(join: &Join) -> Result<Option<(&SubqueryAlias, Vec<Expr>)>> {
    let always = match &join.filter {
        None => true,
        Some(filter) => matches!(filter, Expr::Literal(ScalarValue::Boolean(Some(true)), _)),
    };
    let kind = matches!(join.join_type, JoinType::Inner | JoinType::Left);
    let LogicalPlan::SubqueryAlias(alias) = &*join.right else { return Ok(None) };
    let LogicalPlan::Subquery(Subquery { subquery, .. }) = &*alias.input else { return Ok(None) };
    if !always || !kind || !join.on.is_empty() {
        return Ok(None);
    }
    let mut arrays = None;
    subquery.apply(|node| {
        if let LogicalPlan::Unnest(unnest) = node
            && let LogicalPlan::Projection(projection) = &*unnest.input
            && matches!(&*projection.input, LogicalPlan::EmptyRelation(_))
        {
            arrays = Some(projection.expr.clone());
            return Ok(TreeNodeRecursion::Stop);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let Some(arrays) = arrays.filter(|arrays| arrays.len() == alias.schema.fields().len()) else {
        return Ok(None);
    };
    let inner = arrays.into_iter().map(resolve_outer_references).collect::<Result<_>>()?;
    Ok(Some((alias, inner)))
}

/// Replaces outer references with plain columns of the join's left side.
fn resolve_outer_references(expr: Expr) -> Result<Expr> {
    let inside = expr.unalias().transform(|expr| match expr {
        Expr::OuterReferenceColumn(_, column) => Ok(Transformed::yes(Expr::Column(column))),
        other => Ok(Transformed::no(other)),
    })?;
    Ok(inside.data)
}

fn unnested(join: &Join, alias: &SubqueryAlias, arrays: Vec<Expr>) -> Result<LogicalPlan> {
    let left_columns = || join.left.schema().columns().into_iter().map(Expr::Column);
    let names: Vec<String> = (0..arrays.len()).map(|number| format!("__unnest_{number}")).collect();
    let carried = arrays.into_iter().zip(&names).map(|(array, name)| array.alias(name));
    let items = names.iter().zip(alias.schema.iter()).map(|(name, (qualifier, field))| {
        Expr::Column(Column::new_unqualified(name)).alias_qualified(qualifier.cloned(), field.name())
    });
    // A left join keeps rows whose array is NULL.
    let options = UnnestOptions::new().with_preserve_nulls(join.join_type == JoinType::Left);
    LogicalPlanBuilder::new_from_arc(Arc::clone(&join.left))
        .project(left_columns().chain(carried))?
        .unnest_columns_with_options(names.iter().map(Column::new_unqualified).collect(), options)?
        .project(left_columns().chain(items))?
        .build()
}
