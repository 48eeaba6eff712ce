//! Moves the condition of an outer join to an inner join, if it has a subquery that reads both sides.
//!
//! `l LEFT JOIN r ON c` becomes `l LEFT JOIN (d JOIN r ON c)` on the columns of `d`, where `d` is the distinct
//! values of `l` that `c` reads. A filter above the inner join can then evaluate the subquery.

use std::{collections::BTreeSet, sync::Arc};

use datafusion::{
    common::{Column, JoinType, Result, alias::AliasGenerator, tree_node::TreeNodeRecursion},
    logical_expr::{Expr, Join, LogicalPlan, LogicalPlanBuilder, lit},
};
use thalweg_plan::tree::Tree as _;

use super::{
    domain::same,
    outer_references::{self, is_lateral},
    pull_up::subquery_of,
};
use crate::bind::{column, columns_of};

/// Returns whether the condition has a subquery that neither side can evaluate alone.
pub fn needs_both_sides(join: &Join) -> Result<bool> {
    let Some(condition) = &join.filter else { return Ok(false) };
    condition.exists(|part| {
        if subquery_of(part).is_none() {
            return Ok(false);
        }
        let read = columns_read(part)?;
        let reads = |side: &LogicalPlan| read.iter().any(|column| side.schema().has_column(column));
        Ok(reads(&join.right) && (reads(&join.left) || is_lateral(&join.right)))
    })
}

/// Returns the position of the input from which the distinct values are taken, and their columns.
pub fn domain_of(join: &Join) -> Result<(usize, Vec<Column>)> {
    let side =
        usize::from(matches!(join.join_type, JoinType::Right | JoinType::RightSemi | JoinType::RightAnti));
    let mut read = join.filter.as_ref().map(columns_read).transpose()?.unwrap_or_default();
    read.extend(outer_references::of(&join.right)?);
    let schema = [&join.left, &join.right][side].schema();
    Ok((side, read.into_iter().filter(|column| schema.has_column(column)).collect()))
}

/// Rewrites the join. `rows` has the rows of the input that [`domain_of`] names.
pub fn split(join: Join, rows: LogicalPlan, names: &AliasGenerator) -> Result<LogicalPlan> {
    let (side, read) = domain_of(&join)?;
    let read: Vec<Expr> = read.into_iter().map(Expr::Column).collect();
    let matched = names.next("__matched");
    let values = read.iter().cloned().chain([lit(true).alias(&matched)]);
    let values = LogicalPlanBuilder::from(rows).project(values)?.distinct()?;

    let mut inputs = [join.left, join.right].map(Arc::unwrap_or_clone);
    let other = &mut inputs[1 - side];
    let keys: Vec<String> = read.iter().map(|_| names.next("__joined")).collect();
    let renamed = read.iter().zip(&keys).map(|(value, key)| value.clone().alias(key));
    let output = columns_of(other.schema()).chain(renamed).chain([column(&matched)]);
    // A full join also needs the right rows that match no value. That right join is rewritten in its turn.
    let is_full = join.join_type == JoinType::Full;
    let kind = if is_full { JoinType::Right } else { JoinType::Inner };
    *other = values.join_on(other.clone(), kind, join.filter)?.project(output)?.build()?;

    let is_matched = if is_full { column(&matched).is_not_null() } else { lit(true) };
    let conditions = read.into_iter().zip(&keys).map(|(value, key)| same((value, column(key))));
    let [left, right] = inputs;
    LogicalPlanBuilder::from(left)
        .join_on(right, join.join_type, conditions.chain([is_matched]))?
        .project(columns_of(&join.schema))?
        .build()
}

/// Turns `a, (b JOIN LATERAL c)` into `(a, b) JOIN LATERAL c` if `c` reads `a`.
pub fn expose_earlier_tables(join: &Join) -> Result<Option<Join>> {
    let LogicalPlan::Join(right) = &*join.right else { return Ok(None) };
    let is_needed = join.join_type == JoinType::Inner
        && join.filter.is_none()
        && join.on.is_empty()
        && matches!(right.join_type, JoinType::Inner | JoinType::Left)
        && outer_references::of(&join.right)?.iter().any(|outer| join.left.schema().has_column(outer));
    if !is_needed {
        return Ok(None);
    }
    let earlier =
        LogicalPlanBuilder::new_from_arc(Arc::clone(&join.left)).cross_join(right.left.as_ref().clone())?;
    Ok(Some(Join { left: Arc::new(earlier.build()?), schema: Arc::clone(&join.schema), ..right.clone() }))
}

/// Returns the columns that an expression and its subqueries read.
fn columns_read(expr: &Expr) -> Result<BTreeSet<Column>> {
    let mut read: BTreeSet<Column> = expr.column_refs().into_iter().cloned().collect();
    expr.apply(|part| {
        if let Some(subquery) = subquery_of(part) {
            read.extend(outer_references::of(subquery)?);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(read)
}
