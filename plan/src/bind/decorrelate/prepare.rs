//! Prepares subqueries for decorrelation: `ANY` and `ALL` become `EXISTS`, and a scalar subquery that may be
//! empty becomes nullable.

use std::sync::Arc;

use datafusion::{
    common::{Result, tree_node::Transformed},
    execution::SessionState,
    logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Subquery},
    optimizer::{OptimizerRule as _, rewrite_set_comparison::RewriteSetComparison},
};

use super::outer_references::map_expressions;
use crate::{bind::columns_of, functions::relational::opaque};

/// Rewrites an analyzed plan. If it changes, it must be analyzed again to update its schemas.
pub fn prepare(plan: LogicalPlan, state: &SessionState) -> Result<Transformed<LogicalPlan>> {
    let names = &state.execution_props().alias_generator;
    let prepared = plan.transform_up_with_subqueries(|node| {
        map_expressions(node, |expr| match expr {
            // In `t.a > ALL (SELECT t.a FROM t)`, DataFusion would compare the inner column with itself.
            Expr::SetComparison(mut test) => {
                test.subquery = map_output(&test.subquery, |value| value.alias(names.next("__quantified")))?;
                Ok(Transformed::yes(Expr::SetComparison(test)))
            }
            Expr::ScalarSubquery(subquery) if hides_null(&subquery.subquery) => {
                let nullable = map_output(&subquery, |value| opaque(value).alias(names.next("__nullable")))?;
                Ok(Transformed::yes(Expr::ScalarSubquery(nullable)))
            }
            other => Ok(Transformed::no(other)),
        })
    })?;
    prepared.transform_data(|plan| RewriteSetComparison::new().rewrite(plan, state))
}

/// DataFusion gives a scalar subquery the nullability of its column, although an empty one is NULL.
fn hides_null(subquery: &LogicalPlan) -> bool {
    !subquery.schema().field(0).is_nullable() && !always_has_a_row(subquery)
}

fn always_has_a_row(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => always_has_a_row(&projection.input),
        LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.is_empty(),
        LogicalPlan::EmptyRelation(empty) => empty.produce_one_row,
        _ => false,
    }
}

fn map_output(subquery: &Subquery, map: impl Fn(Expr) -> Expr) -> Result<Subquery> {
    let output = columns_of(subquery.subquery.schema()).map(map);
    let plan = LogicalPlanBuilder::new_from_arc(Arc::clone(&subquery.subquery)).project(output)?.build()?;
    Ok(subquery.with_plan(Arc::new(plan)))
}
