//! Rewrites correlated subqueries that contain `LIMIT` or `OVER`, such as
//! `FROM a, LATERAL (SELECT .. FROM b WHERE b.k = a.k ORDER BY .. LIMIT 3)`.
//!
//! DataFusion decorrelates a subquery by pulling its correlated predicates to the top. Pulling them above a
//! `LIMIT` or an `OVER` window would change the result. So the limit or window is computed here for all
//! values of `b.k` at once, partitioned by `b.k`, and the predicate is placed above it.

use datafusion::{
    common::{
        Column, Result,
        alias::AliasGenerator,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    execution::SessionState,
    logical_expr::{
        BinaryExpr, Distinct, Expr, ExprFunctionExt as _, FetchType, Limit, LogicalPlan, LogicalPlanBuilder,
        Operator, SkipType, SortExpr, Subquery,
        expr::{Exists, InSubquery, WindowFunction},
        lit,
        utils::{conjunction, split_conjunction_owned},
    },
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::{
    bare_expr::unaliased,
    functions::{aggregate::min_max, window::row_number},
    tree::{LogicalTree as _, Tree as _},
    words::NOT_YET,
};

use super::decorrelate::outer_columns;
use crate::error::PlanError;

/// Name prefix of the generated correlation key columns.
const KEY_PREFIX: &str = "__compared";

/// Rewrites the plan's correlated subqueries so that DataFusion can turn them into joins.
pub fn rewrite(plan: LogicalPlan, state: &SessionState) -> std::result::Result<LogicalPlan, PlanError> {
    let names = &state.execution_props().alias_generator;
    let rewritten = plan.rewrite_plans_up(|node| {
        node.map_children(|input| rewrite_lateral(input, names))?.transform_data(|node| {
            node.rewrite_expressions(|expr| expr.transform_up(|expr| rewrite_subquery_expr(expr, names)))
        })
    });
    rewritten.data().map_err(PlanError::from)
}

/// Rewrites a `LATERAL` subquery. An uncorrelated one becomes an ordinary input.
fn rewrite_lateral(input: LogicalPlan, names: &AliasGenerator) -> Result<Transformed<LogicalPlan>> {
    match input {
        LogicalPlan::Subquery(lateral) if !is_correlated_deep(&lateral.subquery) => {
            Ok(Transformed::yes(lateral.subquery.as_ref().clone()))
        }
        LogicalPlan::Subquery(lateral) => {
            Ok(pull_up_predicates(lateral, false, names)?.update_data(LogicalPlan::Subquery))
        }
        input => Ok(Transformed::no(input)),
    }
}

fn rewrite_subquery_expr(expr: Expr, names: &AliasGenerator) -> Result<Transformed<Expr>> {
    match expr {
        Expr::ScalarSubquery(subquery) => {
            let rewritten = pull_up_predicates(subquery, false, names)?;
            if !rewritten.transformed {
                return Ok(Transformed::no(Expr::ScalarSubquery(rewritten.data)));
            }
            Ok(Transformed::yes(Expr::ScalarSubquery(single_row(rewritten.data)?)))
        }
        Expr::InSubquery(InSubquery { expr, subquery, negated }) => {
            let rewritten = pull_up_predicates(subquery, false, names)?;
            Ok(rewritten.update_data(|subquery| Expr::InSubquery(InSubquery { expr, subquery, negated })))
        }
        Expr::Exists(Exists { subquery, negated }) => {
            let rewritten = pull_up_predicates(subquery, true, names)?;
            Ok(rewritten.update_data(|subquery| Expr::Exists(Exists { subquery, negated })))
        }
        expr => Ok(Transformed::no(expr)),
    }
}

/// Returns whether the subquery has a limit or an `OVER` window above a correlated predicate. In `EXISTS` the
/// row count is irrelevant, so a limit counts only if it has an `OFFSET`.
pub fn applies(subquery: &LogicalPlan, is_exists: bool) -> Result<bool> {
    subquery.exists(|node| {
        Ok(match node {
            LogicalPlan::Limit(limit) if is_exists => limit.skip.is_some() && is_correlated(&limit.input),
            LogicalPlan::Limit(limit) => is_correlated(&limit.input),
            LogicalPlan::Window(window) => is_correlated(&window.input),
            _ => false,
        })
    })
}

/// Returns whether all outer references are in `=` predicates that can be moved to the top.
pub fn can_rewrite(subquery: &LogicalPlan) -> Result<bool> {
    Ok(Decorrelated::of(subquery, &AliasGenerator::new())?.is_some())
}

/// Moves the correlated predicates above the subquery's limits and `OVER` windows.
fn pull_up_predicates(
    subquery: Subquery,
    is_exists: bool,
    names: &AliasGenerator,
) -> Result<Transformed<Subquery>> {
    let plan = &subquery.subquery;
    if !applies(plan, is_exists)? {
        return Ok(Transformed::no(subquery));
    }
    let Some(Decorrelated { plan: keyed, keys }) = Decorrelated::of(plan, names)? else {
        // The references may all belong to a `LATERAL` join within the subquery.
        let reads_outer_row = |node: &LogicalPlan| match node {
            LogicalPlan::Limit(_) | LogicalPlan::Window(_) => Ok(!outer_columns(node)?.is_empty()),
            _ => Ok(false),
        };
        if !plan.exists(reads_outer_row)? {
            return Ok(Transformed::no(subquery));
        }
        let message = format!("with `table.exec.legacy-state`, this correlated `LIMIT` or `OVER` {NOT_YET}");
        return Err(PlanError::new(SqlErrorCode::Unsupported, message).about("LIMIT").into_datafusion());
    };
    let equal = keys.into_iter().map(|(column, outer)| Expr::Column(column).eq(outer));
    let plan = LogicalPlanBuilder::from(keyed)
        .filter(conjunction(equal).unwrap_or(lit(true)))?
        .project(plan.schema().columns().into_iter().map(Expr::Column))?
        .build()?;
    Ok(Transformed::yes(subquery.with_plan(plan.into())))
}

/// Wraps a scalar subquery in `MAX`. The rewrite removed its `LIMIT 1`, and DataFusion needs to see that it
/// returns at most one row.
fn single_row(subquery: Subquery) -> Result<Subquery> {
    let value: Column = subquery.subquery.schema().qualified_field(0).into();
    let plan = LogicalPlanBuilder::from(subquery.subquery.as_ref().clone())
        .aggregate(
            Vec::<Expr>::new(),
            [min_max::max().call(vec![Expr::Column(value.clone())]).alias(value.name)],
        )?
        .build()?;
    Ok(subquery.with_plan(plan.into()))
}

/// Returns whether the plan has an outer reference, not counting subqueries in its expressions.
pub fn is_correlated(plan: &LogicalPlan) -> bool {
    plan.exists(|node| Ok(node.contains_outer_reference())).unwrap_or(true)
}

/// Like `is_correlated`, but also searches nested subqueries.
fn is_correlated_deep(plan: &LogicalPlan) -> bool {
    let mut found = false;
    let searched = plan.visit_plans(|node| {
        found |= node.contains_outer_reference();
        Ok(if found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    });
    found || searched.is_err()
}

/// A part of a subquery with its correlated predicates removed.
struct Decorrelated {
    /// Produces the original columns and the key columns.
    plan: LogicalPlan,
    /// The removed predicates. Each key column must equal its expression over the outer row.
    keys: Vec<(Column, Expr)>,
}

impl Decorrelated {
    /// Returns `None` unless all outer references are in `=` predicates that can be pulled up.
    fn of(plan: &LogicalPlan, names: &AliasGenerator) -> Result<Option<Self>> {
        if !is_correlated(plan) {
            return Ok(Some(Self { plan: plan.clone(), keys: Vec::new() }));
        }
        if let LogicalPlan::Limit(limit) = plan {
            return Self::limited(&limit.input, limit, names);
        }
        let [input] = &plan.inputs()[..] else { return Ok(None) };
        let Some(below) = Self::of(input, names)? else { return Ok(None) };
        let columns = below.columns();
        let Self { plan: input, keys } = below;
        let builder = LogicalPlanBuilder::from(input);
        let keyed = match plan {
            LogicalPlan::Filter(filter) => return Self::filtered(builder, keys, &filter.predicate, names),
            LogicalPlan::Projection(projection) if !plan.contains_outer_reference() => {
                builder.project(projection.expr.iter().cloned().chain(columns))?
            }
            LogicalPlan::SubqueryAlias(alias) => {
                let keys = keys
                    .into_iter()
                    .map(|(column, outer)| (Column::new(Some(alias.alias.clone()), column.name), outer));
                return Ok(Some(Self {
                    plan: builder.alias(alias.alias.clone())?.build()?,
                    keys: keys.collect(),
                }));
            }
            // The order only matters to a `LIMIT` above, and `limited` handles that case.
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => builder,
            LogicalPlan::Distinct(Distinct::All(_)) => builder.distinct()?,
            LogicalPlan::Aggregate(aggregate)
                if !aggregate.group_expr.is_empty()
                    && !matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)])
                    && !plan.contains_outer_reference() =>
            {
                builder.aggregate(
                    aggregate.group_expr.iter().cloned().chain(columns),
                    aggregate.aggr_expr.clone(),
                )?
            }
            LogicalPlan::Window(window) if !plan.contains_outer_reference() => {
                builder.window(window.window_expr.iter().map(|expr| add_partition_keys(expr, &columns)))?
            }
            _ => return Ok(None),
        };
        Ok(Some(Self { plan: keyed.build()?, keys }))
    }

    fn columns(&self) -> Vec<Expr> {
        self.keys.iter().map(|(column, _)| Expr::Column(column.clone())).collect()
    }

    fn filtered(
        rows: LogicalPlanBuilder,
        mut keys: Vec<(Column, Expr)>,
        predicate: &Expr,
        names: &AliasGenerator,
    ) -> Result<Option<Self>> {
        let conditions = split_conjunction_owned(predicate.clone());
        let (correlated, local): (Vec<Expr>, Vec<Expr>) =
            conditions.into_iter().partition(Expr::contains_outer);
        let mut columns: Vec<Expr> = rows.schema().columns().into_iter().map(Expr::Column).collect();
        for condition in correlated {
            let Some((inner, outer)) = equality(condition) else { return Ok(None) };
            let name = names.next(KEY_PREFIX);
            columns.push(inner.alias(&name));
            keys.push((Column::new_unqualified(name), outer));
        }
        let rows = match conjunction(local) {
            Some(local) => rows.filter(local)?,
            None => rows,
        };
        Ok(Some(Self { plan: rows.project(columns)?.build()?, keys }))
    }

    /// Replaces `limit` with a filter on `ROW_NUMBER()` per key. The order comes from the sort below the
    /// limit, looking through projections.
    fn limited(plan: &LogicalPlan, limit: &Limit, names: &AliasGenerator) -> Result<Option<Self>> {
        let (rows, order): (&LogicalPlan, &[SortExpr]) = match plan {
            LogicalPlan::Projection(projection) if !plan.contains_outer_reference() => {
                let Some(below) = Self::limited(&projection.input, limit, names)? else { return Ok(None) };
                let columns = below.columns();
                let plan = LogicalPlanBuilder::from(below.plan);
                let plan = plan.project(projection.expr.iter().cloned().chain(columns))?.build()?;
                return Ok(Some(Self { plan, keys: below.keys }));
            }
            LogicalPlan::Sort(_) if plan.contains_outer_reference() => return Ok(None),
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => (&sort.input, &sort.expr),
            plan => (plan, &[]),
        };
        let Some(below) = Self::of(rows, names)? else { return Ok(None) };
        let columns = below.columns();
        Ok(limit_per_key(below.plan, columns, order, limit)?.map(|plan| Self { plan, keys: below.keys }))
    }
}

/// Applies `limit` to the rows of each key. Returns `None` unless its bounds are literals.
pub fn limit_per_key(
    rows: LogicalPlan,
    keys: Vec<Expr>,
    order: &[SortExpr],
    limit: &Limit,
) -> Result<Option<LogicalPlan>> {
    let (SkipType::Literal(skip), FetchType::Literal(fetch)) =
        (limit.get_skip_type()?, limit.get_fetch_type()?)
    else {
        return Ok(None);
    };
    let kept = rows.schema().columns().into_iter().map(Expr::Column);
    let number = row_number().call(Vec::new()).partition_by(keys);
    let number = if order.is_empty() { number } else { number.order_by(order.to_vec()) }.build()?;
    let numbered = LogicalPlanBuilder::from(rows).window([number])?;
    let rank = Expr::Column(
        numbered.schema().columns().pop().unwrap_or_else(|| Column::new_unqualified(KEY_PREFIX)),
    );
    let upper = fetch.map(|fetch| rank.clone().lt_eq(lit(skip.saturating_add(fetch) as i64)));
    let lower = (skip > 0).then(|| rank.gt(lit(skip as i64)));
    let wanted = conjunction(upper.into_iter().chain(lower)).unwrap_or(lit(true));
    numbered.filter(wanted)?.project(kept)?.build().map(Some)
}

/// Splits an equality into its inner and its outer side, in that order.
pub fn equality(condition: Expr) -> Option<(Expr, Expr)> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = condition else { return None };
    let is_outer = |expr: &Expr| expr.contains_outer() && expr.column_refs().is_empty();
    match (is_outer(&left), is_outer(&right)) {
        (false, true) if !left.contains_outer() => Some((*left, *right)),
        (true, false) if !right.contains_outer() => Some((*right, *left)),
        _ => None,
    }
}

/// Adds `keys` to a window function's `PARTITION BY`, keeping its output name.
pub fn add_partition_keys(function: &Expr, keys: &[Expr]) -> Expr {
    let name = function.schema_name().to_string();
    let Expr::WindowFunction(function) = unaliased(function) else { return function.clone() };
    let mut function: WindowFunction = function.as_ref().clone();
    function.params.partition_by.extend(keys.iter().cloned());
    Expr::from(function).alias(name)
}
