//! Plans `a LEFT JOIN b ON .. WHERE b.key IS NULL` as an anti join. The outer join would list all pairs that
//! match, only for the filter to drop them.

use std::sync::Arc;

use datafusion::{
    common::{
        Column, JoinType, NullEquality, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        BinaryExpr, Expr, Join, LogicalPlan, LogicalPlanBuilder, Operator, lit, utils::split_conjunction,
    },
};
use thalweg_plan::{
    bare_expr::uncast,
    tree::{LogicalTree as _, Tree as _},
};

/// Rewrites an optimized plan, in which each filter is as close to its join as it can be.
pub(super) fn lower(plan: LogicalPlan) -> Result<LogicalPlan> {
    let lowered = plan.rewrite_plans_up(|node| {
        let LogicalPlan::Filter(filter) = &node else { return Ok(Transformed::no(node)) };
        let nulls =
            split_conjunction(&filter.predicate).into_iter().filter_map(|condition| match condition {
                Expr::IsNull(value) => value.try_as_col().cloned(),
                _ => None,
            });
        let nulls: Vec<Column> = nulls.collect();
        node.map_children(|input| without_matches(input, &nulls))
    });
    lowered.data()
}

/// Only the rows of `node` matter in which all of `nulls` are NULL.
fn without_matches(node: LogicalPlan, nulls: &[Column]) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Projection(ref projection)
            if projection.expr.iter().all(|it| it.try_as_col().is_some()) =>
        {
            node.map_children(|input| without_matches(input, nulls))
        }
        LogicalPlan::Join(join)
            if join.join_type == JoinType::Left && nulls.iter().any(|it| is_set_in_matches(&join, it)) =>
        {
            let mut columns: Vec<Expr> = join.left.schema().columns().into_iter().map(Expr::Column).collect();
            for (table, field) in join.right.schema().iter() {
                let null = lit(ScalarValue::try_from(field.data_type())?);
                columns.push(null.alias_qualified(table.cloned(), field.name()));
            }
            let schema = Arc::clone(join.left.schema());
            let anti = LogicalPlan::Join(Join { join_type: JoinType::LeftAnti, schema, ..join });
            LogicalPlanBuilder::from(anti).project(columns)?.build().map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    }
}

/// Returns whether a column of the right side has a value in each pair that matches.
fn is_set_in_matches(join: &Join, column: &Column) -> bool {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    let Some(at) = join.right.schema().maybe_index_of_column(column) else { return false };
    let is_column = |operand: &Expr| uncast(operand).try_as_col() == Some(column);
    let compares = |condition: &Expr| match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Eq | NotEq | Lt | LtEq | Gt | GtEq, right }) => {
            is_column(left) || is_column(right)
        }
        _ => false,
    };
    !join.right.schema().field(at).is_nullable()
        || join.null_equality == NullEquality::NullEqualsNothing
            && join.on.iter().any(|(_, key)| is_column(key))
        || join.filter.iter().flat_map(split_conjunction).any(compares)
}
