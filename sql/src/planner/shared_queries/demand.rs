//! Narrows a shared query to the columns and rows that some reader needs. So partitions are still pruned, and
//! a model is not asked about a row that every reader drops.

use std::collections::BTreeSet;

use datafusion::{
    common::{Column, Result, ScalarValue},
    logical_expr::{
        BinaryExpr, Expr, LogicalPlan, LogicalPlanBuilder, Operator, TableScan, lit,
        utils::{conjunction, disjunction},
    },
};
use thalweg_graph::RuntimeMode;
use thalweg_plan::{fallible::is_fallible, tree::Tree as _};

use super::{
    fallible_columns::{self, Read, depends_on_fallible},
    table::scanned_query,
};
use crate::sharing::repeatable::has_repeatable_calls;

/// Returns the query for its optimized `scans`, and the indices of the columns that it keeps, in order.
/// `has_limits` says that the `fetch` of a scan comes from its reader.
pub(super) fn apply(
    query: LogicalPlan,
    scans: &[TableScan],
    has_limits: bool,
) -> Result<(LogicalPlan, Vec<usize>)> {
    let all = query.schema().columns();
    let read = |scan: &TableScan| scan.projection.clone().unwrap_or_else(|| (0..all.len()).collect());
    let kept: BTreeSet<usize> = scans.iter().flat_map(read).collect();
    let mut columns: Vec<Expr> = kept.iter().map(|at| Expr::Column(all[*at].clone())).collect();
    // Keep one column even if the readers only count rows.
    if columns.is_empty() {
        columns.push(lit(true));
    }
    let condition = conjunction(conditions(&query, scans));
    let reads = scans.iter().flat_map(|scan| reads_of(&query, &scan.filters, read(scan))).collect();
    let mut rows = LogicalPlanBuilder::from(fallible_columns::guard(query, reads)?);
    if let Some(condition) = condition {
        rows = rows.filter(condition)?;
    }
    if has_limits && scans.iter().all(|scan| scan.fetch.is_some() && scan.filters.is_empty()) {
        rows = rows.limit(0, scans.iter().filter_map(|scan| scan.fetch).max())?;
    }
    Ok((rows.project(columns)?.build()?, kept.into_iter().collect()))
}

/// A reader needs the columns of each filter where the earlier filters hold. So it still drops the right rows.
fn reads_of(query: &LogicalPlan, filters: &[Expr], columns: Vec<usize>) -> Vec<Read> {
    let (fallible, safe): (Vec<&Expr>, Vec<&Expr>) =
        filters.iter().partition(|filter| depends_on_fallible(filter, query));
    let mut reads = Vec::new();
    let mut conditions = Vec::new();
    for (at, filter) in safe.into_iter().chain(fallible).enumerate() {
        reads.extend(Read::all_in(filter, query.schema(), &conditions));
        if can_run_twice(filter, query) && (conditions.len() == at || !is_fallible(filter, query.schema())) {
            conditions.push(filter.clone());
        }
    }
    reads.extend(columns.into_iter().map(|column| Read { column, conditions: conditions.clone() }));
    reads
}

/// Returns conditions that hold for each row that some scan needs.
fn conditions(query: &LogicalPlan, scans: &[TableScan]) -> Vec<Expr> {
    let Some(first) = scans.first() else { return Vec::new() };
    // A filter that may fail keeps its place behind those that guard it, or is left to its reader.
    let is_common = |at: &usize| {
        can_run_twice(&first.filters[*at], query)
            && scans.iter().all(|scan| scan.filters.get(*at) == first.filters.get(*at))
    };
    let prefix = (0..first.filters.len()).take_while(is_common).count();
    let mut others: Vec<Vec<Expr>> = Vec::new();
    for scan in scans {
        let filters = scan.filters.iter().enumerate().skip(prefix);
        let usable = filters.filter(|(at, filter)| {
            (*at == 0 || !is_fallible(filter, query.schema())) && can_run_twice(filter, query)
        });
        others.push(usable.map(|(_, filter)| filter.clone()).collect());
    }
    let mut common = first.filters[..prefix].to_vec();
    common.extend(others[0].iter().filter(|filter| others.iter().all(|own| own.contains(filter))).cloned());
    others.iter_mut().for_each(|own| own.retain(|filter| !common.contains(filter)));
    // Elsewhere the redundant bound would only lower the estimate of rows, by which joins are ordered.
    let may_rank =
        |node: &LogicalPlan| Ok(matches!(node, LogicalPlan::Window(_)) || scanned_query(node).is_some());
    if query.exists(may_rank).unwrap_or(true) {
        common.extend(others[0].iter().filter_map(|filter| highest_bound(filter, &others)));
    }
    let columns = query.schema().columns();
    common.extend(columns.iter().filter_map(|column| alternatives_on(column, query, &others)));
    let alternatives: Option<Vec<Expr>> = others.into_iter().map(conjunction).collect();
    let alternatives = alternatives.and_then(disjunction).filter(|all| !common.contains(all));
    common.extend(alternatives);
    common
}

/// Derives `k = 1 OR k = 2` from the readers `k = 1 AND total > 0` and `k = 2`. Unlike their whole `OR`, it can
/// pass an aggregate and prune partitions.
fn alternatives_on(column: &Column, query: &LogicalPlan, readers: &[Vec<Expr>]) -> Option<Expr> {
    let is_wanted =
        |filter: &&Expr| filter.column_refs().into_iter().eq([column]) && !depends_on_fallible(filter, query);
    let each = readers.iter().map(|filters| conjunction(filters.iter().filter(is_wanted).cloned()));
    disjunction(each.collect::<Option<Vec<Expr>>>()?)
}

/// Derives `n <= 3` from the readers `n = 1` and `n <= 3`. A Top-N is not recognized in their `OR`.
fn highest_bound(filter: &Expr, readers: &[Vec<Expr>]) -> Option<Expr> {
    let (operand, mut highest) = upper_bound(filter)?;
    for filters in readers {
        let (_, bound) = filters.iter().filter_map(upper_bound).find(|(other, _)| *other == operand)?;
        if bound.partial_cmp(highest)?.is_gt() {
            highest = bound;
        }
    }
    Some(operand.clone().lt_eq(lit(highest.clone())))
}

fn upper_bound(filter: &Expr) -> Option<(&Expr, &ScalarValue)> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Lt | Operator::LtEq | Operator::Eq, right }) =
        filter
    else {
        return None;
    };
    let bound = right.as_literal()?;
    let data_type = bound.data_type();
    (data_type.is_numeric() && !data_type.is_floating()).then_some((left.as_ref(), bound))
}

/// The reader applies its filter again, and pushdown copies the expressions of the columns that it reads.
fn can_run_twice(filter: &Expr, query: &LogicalPlan) -> bool {
    !reads_other_rows(filter) && can_copy(filter, query)
}

fn reads_other_rows(expr: &Expr) -> bool {
    let found = expr.exists(|part| {
        Ok(matches!(
            part,
            Expr::Exists(_) | Expr::InSubquery(_) | Expr::ScalarSubquery(_) | Expr::OuterReferenceColumn(..)
        ))
    });
    found.unwrap_or(true)
}

fn can_copy(expr: &Expr, input: &LogicalPlan) -> bool {
    has_repeatable_calls(expr, RuntimeMode::Batch)
        && expr.column_refs().into_iter().all(|column| can_copy_column(input, column))
}

fn can_copy_column(plan: &LogicalPlan, column: &Column) -> bool {
    let Some(at) = plan.schema().maybe_index_of_column(column) else { return true };
    let mut inputs = plan.inputs().into_iter();
    match plan {
        LogicalPlan::Projection(node) => can_copy(&node.expr[at], &node.input),
        LogicalPlan::Aggregate(node) => node.group_expr.get(at).is_none_or(|key| can_copy(key, &node.input)),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            inputs.all(|input| can_copy_column(input, &input.schema().qualified_field(at).into()))
        }
        _ => inputs.all(|input| can_copy_column(input, column)),
    }
}

#[cfg(test)]
mod tests {
    use datafusion::{
        arrow::datatypes::{DataType, Field, Schema},
        logical_expr::{col, table_scan},
    };

    use super::*;

    #[test]
    fn a_column_that_all_readers_filter_gets_one_condition_of_its_own() {
        let schema = Schema::new(["n", "total"].map(|name| Field::new(name, DataType::Int32, true)).to_vec());
        let query = table_scan(Some("t"), &schema, None).unwrap().build().unwrap();
        let LogicalPlan::TableScan(scan) = &query else { panic!("not a scan") };
        let equals = |value: i32| col("t.n").eq(lit(value));
        let mut scans = [scan.clone(), scan.clone()];
        scans[0].filters.push(equals(1));
        scans[1].filters.push(equals(2));
        assert_eq!(conditions(&query, &scans), [equals(1).or(equals(2))]);

        let is_positive = col("t.total").gt(lit(0));
        scans[0].filters.push(is_positive.clone());
        assert_eq!(
            conditions(&query, &scans),
            [equals(1).or(equals(2)), equals(1).and(is_positive).or(equals(2))]
        );
    }
}
