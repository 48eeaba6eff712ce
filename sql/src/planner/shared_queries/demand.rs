//! Narrows a shared query to the columns and rows that some reader needs. So partitions are still pruned, and
//! a model is not asked about a row that every reader drops.

use std::{collections::BTreeSet, sync::Arc};

use datafusion::{
    arrow::datatypes::DataType,
    common::{
        Column, DFSchema, JoinType, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        BinaryExpr, Expr, ExprSchemable as _, Join, LogicalPlan, LogicalPlanBuilder, Operator, Projection,
        TableScan, lit,
        utils::{conjunction, disjunction},
        when,
    },
};
use thalweg_graph::RuntimeMode;
use thalweg_plan::{bare_expr::unaliased, tree::Tree as _};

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
    let mut guarded = query.clone();
    for &at in &kept {
        let mut readers: Vec<TableScan> =
            scans.iter().filter(|scan| read(scan).contains(&at)).cloned().collect();
        for reader in &mut readers {
            // A reader must still drop the rows in which the column is not computed, so only its other filters count.
            let mut follows_test = false;
            reader.filters.retain(|filter| {
                let is_test = filter.column_refs().contains(&all[at]);
                follows_test |= is_test;
                !is_test && (!follows_test || cannot_fail(filter, query.schema()))
            });
        }
        if readers.len() < scans.len()
            && let Some(is_read) = conjunction(conditions(&query, &readers))
        {
            guarded = compute_only_if(guarded, at, is_read)?;
        }
    }
    let mut rows = LogicalPlanBuilder::from(guarded);
    if let Some(condition) = condition {
        rows = rows.filter(condition)?;
    }
    if has_limits && scans.iter().all(|scan| scan.fetch.is_some() && scan.filters.is_empty()) {
        rows = rows.limit(0, scans.iter().filter_map(|scan| scan.fetch).max())?;
    }
    Ok((rows.project(columns)?.build()?, kept.into_iter().collect()))
}

/// Makes a computed column NULL unless `is_read` holds. A division or a user's function must not
/// fail on a row that is there only for the readers of other columns.
fn compute_only_if(plan: LogicalPlan, at: usize, is_read: Expr) -> Result<LogicalPlan> {
    let (mut exprs, mut input) = match &plan {
        LogicalPlan::Projection(node) => (node.expr.clone(), LogicalPlan::clone(&node.input)),
        LogicalPlan::SubqueryAlias(node) => (
            Vec::from_iter(node.input.schema().columns().into_iter().map(Expr::Column)),
            LogicalPlan::clone(&node.input),
        ),
        LogicalPlan::Filter(_) | LogicalPlan::Join(Join { join_type: JoinType::Inner, .. }) => {
            return compute_input_only_if(plan, at, &is_read);
        }
        _ => return Ok(plan),
    };
    let is_read = is_read.transform_up(|part| match &part {
        Expr::Column(column) => {
            Ok(Transformed::yes(unaliased(&exprs[plan.schema().index_of_column(column)?]).clone()))
        }
        _ => Ok(Transformed::no(part)),
    });
    let (qualifier, field) = plan.schema().qualified_field(at);
    let value = unaliased(&exprs[at]).clone();
    let is_read = is_read.data()?;
    let sources: BTreeSet<Column> = value.column_refs().into_iter().cloned().collect();
    let mut reads_text = false;
    for column in &sources {
        let below = input.schema().index_of_column(column)?;
        reads_text |= input.schema().field(below).data_type().is_string();
        if exprs.iter().filter(|expr| may_read(expr, column)).count() == 1 {
            input = compute_only_if(input, below, is_read.clone())?;
        }
    }
    // A `CASE` would hide a time attribute.
    let is_time = matches!(field.data_type(), DataType::Timestamp(..)) && !reads_text;
    if !is_time && !cannot_fail(&value, input.schema()) {
        exprs[at] = when(is_read, value).end()?.alias_qualified(qualifier.cloned(), field.name());
    }
    match plan {
        LogicalPlan::SubqueryAlias(node) => LogicalPlanBuilder::from(input).alias(node.alias)?.build(),
        _ => Projection::try_new(exprs, Arc::new(input)).map(LogicalPlan::Projection),
    }
}

/// Applies [`compute_only_if`] below a node that only passes the column on.
fn compute_input_only_if(plan: LogicalPlan, at: usize, is_read: &Expr) -> Result<LogicalPlan> {
    let column = Column::from(plan.schema().qualified_field(at));
    let is_needed = plan.expressions().iter().any(|expr| may_read(expr, &column))
        || plan.inputs().into_iter().any(is_correlated);
    if is_needed || !cannot_fail(is_read, plan.schema()) {
        return Ok(plan);
    }
    let guarded = plan.map_children(|input| {
        let can_test = is_read.column_refs().into_iter().all(|tested| input.schema().has_column(tested));
        match input.schema().maybe_index_of_column(&column) {
            Some(below) if can_test => compute_only_if(input, below, is_read.clone()).map(Transformed::yes),
            _ => Ok(Transformed::no(input)),
        }
    });
    guarded.data()?.recompute_schema()
}

fn is_correlated(input: &LogicalPlan) -> bool {
    input.exists(|node| Ok(matches!(node, LogicalPlan::Subquery(_)))).unwrap_or(true)
}

fn may_read(expr: &Expr, column: &Column) -> bool {
    reads_other_rows(expr) || expr.column_refs().iter().any(|read| read.name == column.name)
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
            (*at == 0 || cannot_fail(filter, query.schema())) && can_run_twice(filter, query)
        });
        others.push(usable.map(|(_, filter)| filter.clone()).collect());
    }
    let mut common = first.filters[..prefix].to_vec();
    common.extend(others[0].iter().filter(|filter| others.iter().all(|own| own.contains(filter))).cloned());
    others.iter_mut().for_each(|own| own.retain(|filter| !common.contains(filter)));
    common.extend(others[0].iter().filter_map(|filter| highest_bound(filter, &others)));
    let alternatives: Option<Vec<Expr>> = others.into_iter().map(conjunction).collect();
    common.extend(alternatives.and_then(disjunction));
    common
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

fn cannot_fail(filter: &Expr, schema: &DFSchema) -> bool {
    use Operator::{And, Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq, Or};
    let may_fail = filter.exists(|part| {
        Ok(match part {
            Expr::Column(_)
            | Expr::Literal(..)
            | Expr::Not(_)
            | Expr::IsNull(_)
            | Expr::IsNotNull(_)
            | Expr::InList(_)
            | Expr::Like(_) => false,
            Expr::BinaryExpr(binary) => !matches!(
                binary.op,
                And | Or | Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom
            ),
            // Comparisons widen integers.
            Expr::Cast(cast) => !cast.expr.get_type(schema)?.is_integer(),
            _ => true,
        })
    });
    matches!(may_fail, Ok(false))
}
