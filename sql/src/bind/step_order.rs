//! Keeps the order of a step of the Table API through the later steps that map or filter its rows.
//!
//! Steps are `WITH` queries, whose order SQL drops. Here the rows carry the sort keys as further columns, up
//! to a `LIMIT` or the result, and are sorted there. Joins, groups and inserts read them unsorted.

use std::sync::Arc;

use datafusion::{
    common::{Result, tree_node::Transformed},
    logical_expr::{
        Expr, Filter, Limit, LogicalPlan, Projection, SkipType, Sort, SortExpr, SubqueryAlias, Window,
    },
};
use sqlparser::ast::{self, LimitClause, Offset, OffsetRows, Query, SetExpr, TableFactor, Value};
use thalweg_plan::tree::LogicalTree as _;

use super::columns_of;
use crate::sharing::mark::{is_named, named};

const STEP_PREFIX: &str = "step$";
const KEY_PREFIX: &str = "__order_";

/// Adds `OFFSET 0` to the sorted steps, so that DataFusion keeps their sorts. Returns whether there are any.
pub fn mark(query: &mut Query) -> bool {
    let mut has_order = false;
    for table in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
        has_order |= table.alias.name.value.starts_with(STEP_PREFIX) && mark_step(&mut table.query);
    }
    has_order
}

fn mark_step(query: &mut Query) -> bool {
    if query.order_by.is_some() {
        let value = ast::Expr::value(Value::Number("0".to_owned(), false));
        let offset = Some(Offset { value, rows: OffsetRows::None });
        query.limit_clause.get_or_insert(LimitClause::LimitOffset {
            limit: None,
            offset,
            limit_by: Vec::new(),
        });
        return true;
    }
    match &mut *query.body {
        SetExpr::Query(inner) => mark_step(inner),
        // `sort_aliases` may have put a `SELECT` around the step.
        SetExpr::Select(select) => match select.from.first_mut().map(|from| &mut from.relation) {
            Some(TableFactor::Derived { subquery, .. }) => mark_step(subquery),
            _ => false,
        },
        _ => false,
    }
}

/// Moves the sorts of a marked query to where their order matters, and removes the marks.
pub fn apply(plan: LogicalPlan, sorts_result: bool) -> Result<LogicalPlan> {
    let plan = if sorts_result { ordered(&plan)?.unwrap_or(plan) } else { plan };
    let moved = plan.rewrite_plans_down(|mut node| {
        while let LogicalPlan::Limit(limit) = &node
            && is_mark(limit)
        {
            node = without_sort(&limit.input);
        }
        if let LogicalPlan::Limit(limit) = &mut node
            && let Some(input) = ordered(&limit.input)?
        {
            limit.input = Arc::new(input);
        }
        // The copies of a step are computed once, so those whose order is not needed must have the keys too.
        if matches!(&node, LogicalPlan::SubqueryAlias(step) if is_named(&step.input))
            && !columns_of(node.schema()).any(|column| is_key(&column))
            && let Some((sort, nodes)) = find_sort(&node)
        {
            return without_keys(carry_keys(sort, &nodes)?, &node).map(Transformed::yes);
        }
        Ok(Transformed::yes(node))
    });
    Ok(moved?.data)
}

fn is_mark(limit: &Limit) -> bool {
    limit.fetch.is_none() && matches!(limit.get_skip_type(), Ok(SkipType::Literal(0)))
}

fn without_sort(plan: &LogicalPlan) -> LogicalPlan {
    match plan.clone() {
        LogicalPlan::Sort(sort) => Arc::unwrap_or_clone(sort.input),
        LogicalPlan::Projection(mut projection) => {
            projection.input = Arc::new(without_sort(&projection.input));
            LogicalPlan::Projection(projection)
        }
        other => other,
    }
}

/// Returns the rows in the order of an earlier step, or `None` if there is none or they have their own.
fn ordered(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let Some((sort, nodes)) = find_sort(plan) else { return Ok(None) };
    let mut rows = carry_keys(sort, &nodes)?;
    if !matches!(rows, LogicalPlan::Limit(_)) {
        rows = sorted(Arc::new(rows), sort);
    }
    without_keys(rows, plan).map(Some)
}

/// Returns the rows of the first of `nodes`, with the keys of `sort` as further columns.
fn carry_keys(sort: &Sort, nodes: &[&LogicalPlan]) -> Result<LogicalPlan> {
    let key = |(at, key): (usize, &SortExpr)| key.expr.clone().unalias().alias(format!("{KEY_PREFIX}{at}"));
    let columns = columns_of(sort.input.schema()).filter(|column| !is_key(column));
    let columns = columns.chain(sort.expr.iter().enumerate().map(key)).collect();
    let mut rows = LogicalPlan::Projection(Projection::try_new(columns, Arc::clone(&sort.input))?);
    for node in nodes.iter().rev() {
        rows = with_keys(node, Arc::new(rows), sort)?;
    }
    Ok(rows)
}

fn without_keys(rows: LogicalPlan, original: &LogicalPlan) -> Result<LogicalPlan> {
    Projection::try_new(columns_of(original.schema()).collect(), Arc::new(rows)).map(LogicalPlan::Projection)
}

/// Returns the sort of an earlier step, and the nodes above it from the top down.
fn find_sort(mut plan: &LogicalPlan) -> Option<(&Sort, Vec<&LogicalPlan>)> {
    let mut nodes = Vec::new();
    let mut is_earlier = false;
    loop {
        match plan {
            LogicalPlan::Sort(sort) => return (is_earlier && sort.fetch.is_none()).then_some((sort, nodes)),
            LogicalPlan::SubqueryAlias(_) => is_earlier = true,
            LogicalPlan::Limit(limit) => is_earlier |= is_mark(limit),
            LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::Window(_) => {}
            _ => return None,
        }
        nodes.push(plan);
        plan = plan.inputs().pop()?;
    }
}

/// Repeats `node` on an input that has the keys of `sort` as columns, and passes those on.
fn with_keys(node: &LogicalPlan, input: Arc<LogicalPlan>, sort: &Sort) -> Result<LogicalPlan> {
    Ok(match node {
        LogicalPlan::Projection(node) => {
            let own = node.expr.iter().filter(|column| !is_key(column)).cloned();
            let columns = own.chain(columns_of(input.schema()).filter(is_key)).collect();
            LogicalPlan::Projection(Projection::try_new(columns, input)?)
        }
        LogicalPlan::Filter(node) => LogicalPlan::Filter(Filter::try_new(node.predicate.clone(), input)?),
        LogicalPlan::Window(node) => LogicalPlan::Window(Window::try_new(node.window_expr.clone(), input)?),
        // Another query of the job may read the same view without the keys.
        LogicalPlan::SubqueryAlias(copy) if is_named(node) => {
            named(format!("{} ordered", copy.alias.table()), input)?
        }
        LogicalPlan::SubqueryAlias(node) => {
            LogicalPlan::SubqueryAlias(SubqueryAlias::try_new(input, node.alias.clone())?)
        }
        LogicalPlan::Limit(node) if !is_mark(node) => {
            LogicalPlan::Limit(Limit { input: Arc::new(sorted(input, sort)), ..node.clone() })
        }
        _ => Arc::unwrap_or_clone(input),
    })
}

fn sorted(input: Arc<LogicalPlan>, sort: &Sort) -> LogicalPlan {
    let keys = columns_of(input.schema()).filter(is_key).zip(&sort.expr);
    let expr = keys.map(|(column, key)| key.with_expr(column)).collect();
    LogicalPlan::Sort(Sort { expr, input, fetch: None })
}

fn is_key(expr: &Expr) -> bool {
    matches!(expr, Expr::Column(column) if column.name.starts_with(KEY_PREFIX))
}
