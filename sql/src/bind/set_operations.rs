//! Rewrites `EXCEPT ALL` and `INTERSECT ALL`, which DataFusion plans as joins that ignore how often a row
//! occurs.
//!
//! One aggregation counts each distinct row on both sides, and an `Unnest` repeats it as often as the result
//! needs. Both accept retractions, so the same plan serves streams.

use datafusion::{
    common::{
        Column, JoinType, NullEquality, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _},
    },
    functions_aggregate::expr_fn::count,
    functions_nested::expr_fn::range,
    logical_expr::{Expr, Join, LogicalPlan, LogicalPlanBuilder, lit, when},
};
use thalweg_plan::{functions::relational::opaque, tree::LogicalTree as _};

use super::{column, columns_of};

/// Marks the rows of each side, and then holds their count.
const SIDES: [&str; 2] = ["__left", "__right"];
const COPIES: &str = "__copies";

/// Rewrites the joins that stand for `EXCEPT ALL` and `INTERSECT ALL`. Runs before the analyzer.
pub fn rewrite(plan: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_plans_up(|node| match &node {
        LogicalPlan::Join(join) if is_set_operation(join) => match *join.left {
            // Without `ALL`, the left side is distinct.
            LogicalPlan::Distinct(_) => Ok(Transformed::no(node)),
            _ => counted(join).map(Transformed::yes),
        },
        _ => Ok(Transformed::no(node)),
    });
    rewritten.data()
}

/// Before optimization, no other join has keys that match NULL with NULL.
fn is_set_operation(join: &Join) -> bool {
    join.null_equality == NullEquality::NullEqualsNull
        && matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti)
}

fn counted(join: &Join) -> Result<LogicalPlan> {
    let names: Vec<String> = (0..join.schema.fields().len()).map(|at| format!("__value_{at}")).collect();
    let values = || names.iter().map(|name| column(name));
    let [left, right] = SIDES.map(column);
    let copies: Expr = match join.join_type {
        JoinType::LeftAnti => left - right,
        _ => when(left.clone().lt(right.clone()), left).otherwise(right)?,
    };
    // DataFusion would take the aggregation's keys for unique even after `Unnest`.
    let repeated = names.iter().map(|name| opaque(column(name)).alias(format!("{name}_copy")));
    let output = names.iter().zip(join.schema.columns()).map(|(name, original)| {
        column(&format!("{name}_copy")).alias_qualified(original.relation, original.name)
    });
    LogicalPlanBuilder::from(marked(&join.left, SIDES[0], &names)?)
        .union(marked(&join.right, SIDES[1], &names)?)?
        .aggregate(values(), SIDES.map(|side| count(column(side)).alias(side)))?
        .filter(copies.clone().gt(lit(0_i64)))?
        .project(repeated.chain([range(lit(0_i64), copies, lit(1_i64)).alias(COPIES)]))?
        .unnest_column(Column::new_unqualified(COPIES))?
        .project(output)?
        .build()
}

/// Renames the columns of one side and adds both marks. The other side's mark is NULL.
fn marked(rows: &LogicalPlan, own: &str, names: &[String]) -> Result<LogicalPlan> {
    let values = columns_of(rows.schema()).zip(names).map(|(value, name)| value.alias(name));
    let marks = SIDES.map(|side| lit(ScalarValue::Boolean((side == own).then_some(true))).alias(side));
    LogicalPlanBuilder::from(rows.clone()).project(values.chain(marks))?.build()
}
