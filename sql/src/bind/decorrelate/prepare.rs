//! Prepares subqueries for decorrelation: `ANY` and `ALL` become `EXISTS`, a scalar subquery that may be
//! empty becomes nullable, and one that may have several rows in a stream fails at the second.

use std::sync::Arc;

use datafusion::{
    common::{Result, ScalarValue, tree_node::Transformed},
    execution::SessionState,
    logical_expr::{
        Expr, LogicalPlan, LogicalPlanBuilder, Subquery, binary_expr, exists, expr::SetQuantifier, lit,
        utils::merge_schema, when,
    },
};
use thalweg_graph::RuntimeMode;
use thalweg_plan::{
    functions::{
        relational::{opaque, single_value},
        window::row_number,
    },
    tree::LogicalTree as _,
};

use super::outer_references::{self, as_outer, map_expressions};
use crate::bind::{column, columns_of};

/// The column of a scalar subquery that fails at its second row.
const CHECKED: &str = "__single_value";

/// Rewrites an analyzed plan. If it changes, it must be analyzed again to update its schemas.
pub fn prepare(
    plan: LogicalPlan,
    state: &SessionState,
    mode: RuntimeMode,
) -> Result<Transformed<LogicalPlan>> {
    let names = &state.execution_props().alias_generator;
    plan.rewrite_plans_up(|node| {
        let schema = merge_schema(&node.inputs());
        map_expressions(node, |expr| match expr {
            Expr::SetComparison(test) => {
                // In `t.a > ALL (SELECT t.a FROM t)`, DataFusion would compare the inner column with itself.
                let name = names.next("__quantified");
                let members = map_output(&test.subquery, |value| value.alias(&name))?;
                let comparison = binary_expr(as_outer(*test.expr, &schema)?, test.op, column(&name));
                quantified(&members.subquery, comparison, test.quantifier).map(Transformed::yes)
            }
            // DataFusion finds no output expression in a bare `VALUES`.
            Expr::InSubquery(mut test) if test.subquery.subquery.head_output_expr()?.is_none() => {
                test.subquery = map_output(&test.subquery, |value| value.alias(names.next("__listed")))?;
                Ok(Transformed::yes(Expr::InSubquery(test)))
            }
            Expr::ScalarSubquery(subquery)
                if mode == RuntimeMode::Streaming
                    && may_have_many_rows(&subquery.subquery)
                    && outer_references::of(&subquery.subquery)?.is_empty() =>
            {
                Ok(Transformed::yes(Expr::ScalarSubquery(fail_at_second_row(&subquery)?)))
            }
            Expr::ScalarSubquery(subquery)
                if hides_null(&subquery.subquery) || subquery.subquery.head_output_expr()?.is_none() =>
            {
                let nullable = map_output(&subquery, |value| opaque(value).alias(names.next("__nullable")))?;
                Ok(Transformed::yes(Expr::ScalarSubquery(nullable)))
            }
            other => Ok(Transformed::no(other)),
        })
    })
}

/// Builds the three-valued test that `comparison` holds for any or for all of `members`.
pub fn quantified(members: &LogicalPlan, comparison: Expr, quantifier: SetQuantifier) -> Result<Expr> {
    let has_member = |test: Expr| -> Result<Expr> {
        Ok(exists(Arc::new(LogicalPlanBuilder::from(members.clone()).filter(test)?.build()?)))
    };
    let is_any = matches!(quantifier, SetQuantifier::Any);
    let is_unknown = has_member(comparison.clone().is_null())?;
    let is_decided = has_member(if is_any { comparison.is_true() } else { comparison.is_false() })?;
    when(is_decided, lit(is_any)).when(is_unknown, lit(ScalarValue::Boolean(None))).otherwise(lit(!is_any))
}

/// Returns whether a scalar subquery needs its rows counted.
///
/// `LogicalPlan::max_rows` cannot tell: it counts no row for a `SELECT` without `FROM`.
pub fn may_have_many_rows(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(_) if plan.schema().has_column_with_unqualified_name(CHECKED) => false,
        LogicalPlan::Aggregate(aggregate) => !aggregate.group_expr.is_empty(),
        LogicalPlan::Limit(_) | LogicalPlan::Values(_) | LogicalPlan::EmptyRelation(_) => {
            plan.max_rows().is_none_or(|rows| rows > 1)
        }
        LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => {
            plan.inputs().into_iter().any(may_have_many_rows)
        }
        _ => true,
    }
}

/// Numbers the rows instead of counting them, so that an append-only subquery stays append-only.
fn fail_at_second_row(subquery: &Subquery) -> Result<Subquery> {
    let numbered = LogicalPlanBuilder::new_from_arc(Arc::clone(&subquery.subquery))
        .window([row_number().call(Vec::new())])?;
    let [value, number] = [0, 1].map(|at| Expr::Column(numbered.schema().qualified_field(at).into()));
    let checked = numbered
        .filter(number.clone().lt_eq(lit(2_i64)))?
        .project([single_value(value, number).alias(CHECKED)])?;
    Ok(subquery.with_plan(Arc::new(checked.build()?)))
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
