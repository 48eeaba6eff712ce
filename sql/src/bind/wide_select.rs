//! Plans the long select lists of a batch query, of its `WITH` queries and of its subqueries in `FROM`.
//!
//! DataFusion formats the names of all earlier items for each item, and lists all aggregates for each
//! aggregate. So it gets the query with `SELECT 1`, and the items are added to that plan here. A query that
//! does not fit, or has an error, goes to DataFusion whole.

use std::{
    ops::ControlFlow,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use datafusion::{
    common::{
        Column, DFSchema, HashMap, HashSet, Result, TableReference,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{
        Aggregate, Expr, LogicalPlan, Projection, Sort, SortExpr,
        builder::subquery_alias,
        planner::{PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning},
    },
    sql::planner::{PlannerContext, SqlToRel},
};
use sqlparser::ast::{
    self, GroupByExpr, OrderByExpr, OrderByKind, Query, Select, SelectItem, SetExpr, Statement, TableFactor,
    Value, WildcardAdditionalOptions,
};
use thalweg_plan::{tree::Tree as _, walk};

use super::context::Context;
use crate::passes::WIDE_COLUMNS_MIN;

type PlanItem<'a> = &'a mut dyn FnMut(ast::Expr, &DFSchema) -> Result<Expr>;

/// Returns the plan that DataFusion would make, or `None`. `table_width` is that of the query's widest table.
pub(super) fn plan(
    query: &Query,
    planner: &SqlToRel<'_, Context<'_>>,
    table_width: usize,
) -> Option<LogicalPlan> {
    let plan_one = |query: &Query, scope: &mut PlannerContext| {
        let wide = WideSelect::of(query, table_width).and_then(|wide| {
            let narrow =
                planner.sql_statement_to_plan_with_context(Statement::Query(without_items(query)), scope);
            wide.add_items(narrow.ok()?, &mut |item, input| planner.sql_to_expr(item, input, scope))
        });
        wide.or_else(|| {
            planner.sql_statement_to_plan_with_context(Statement::Query(Box::new(query.clone())), scope).ok()
        })
    };
    let is_wide = |query: &Query| WideSelect::of(query, table_width).is_some();
    let has_wide_with = query.with.as_ref().is_some_and(|with| {
        !with.recursive
            && with.cte_tables.iter().all(|table| table.alias.columns.is_empty())
            && with.cte_tables.iter().any(|table| is_wide(&table.query))
    });
    let mut scope = PlannerContext::new();
    if !has_wide_with {
        return if is_wide(query) { plan_one(query, &mut scope) } else { None };
    }
    let mut body = query.clone();
    for table in body.with.take()?.cte_tables {
        let name = table.alias.name.value;
        if scope.contains_cte(&name) {
            return None;
        }
        let named = subquery_alias(plan_one(&table.query, &mut scope)?, TableReference::bare(name.as_str()));
        scope.insert_cte(name, named.ok()?);
    }
    plan_one(&body, &mut scope)
}

/// Plans the subqueries in `FROM` that have long select lists.
#[derive(Debug)]
pub(super) struct WideSubqueries {
    pub table_width: usize,
    /// A subquery that does not fit is planned twice, which must not repeat at each level of nesting.
    pub has_failed: AtomicBool,
}

impl RelationPlanner for WideSubqueries {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if let TableFactor::Derived { lateral: false, subquery, alias, sample: None } = &relation
            && !self.has_failed.load(Ordering::Relaxed)
            && let Some(wide) = WideSelect::of(subquery, self.table_width)
        {
            let narrow = TableFactor::Derived {
                lateral: false,
                subquery: without_items(subquery),
                alias: None,
                sample: None,
            };
            if let Ok(narrow) = context.plan(narrow)
                && let Some(plan) =
                    wide.add_items(narrow, &mut |item, input| context.sql_to_expr(item, input))
            {
                return Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, alias.clone()))));
            }
            self.has_failed.store(true, Ordering::Relaxed);
        }
        Ok(RelationPlanning::Original(Box::new(relation)))
    }
}

/// A query whose select list is long, and is read by no clause but `ORDER BY`.
struct WideSelect<'a> {
    select: &'a Select,
    selects_all: bool,
    has_keys: bool,
    order: &'a [OrderByExpr],
}

impl<'a> WideSelect<'a> {
    fn of(query: &'a Query, table_width: usize) -> Option<Self> {
        let SetExpr::Select(select) = &*query.body else { return None };
        let GroupByExpr::Expressions(keys, _) = &select.group_by else { return None };
        let selects_all = matches!(&select.from[..], [table] if table.joins.is_empty())
            && keys.is_empty()
            && select.projection == [SelectItem::Wildcard(WildcardAdditionalOptions::default())];
        let width = if selects_all { table_width } else { select.projection.len() };
        let fits = width >= WIDE_COLUMNS_MIN
            && select.distinct.is_none()
            && select.having.is_none()
            && select.qualify.is_none()
            && query.pipe_operators.is_empty()
            && !has_subquery(&select.projection);
        let order = match query.order_by.as_ref().map(|order| (&order.kind, &order.interpolate)) {
            None => &[][..],
            Some((OrderByKind::Expressions(order), None)) => &order[..],
            Some(_) => return None,
        };
        fits.then_some(Self { select, selects_all, has_keys: !keys.is_empty(), order })
    }

    /// `narrow` is the plan of the query [without its items](without_items).
    fn add_items(&self, narrow: LogicalPlan, planner: PlanItem<'_>) -> Option<LogicalPlan> {
        let projection = match narrow {
            LogicalPlan::Limit(mut limit) => {
                limit.input = Arc::new(self.add_items(Arc::unwrap_or_clone(limit.input), planner)?);
                return Some(LogicalPlan::Limit(limit));
            }
            LogicalPlan::Projection(Projection { input, .. }) => match self.selects_all {
                true => Projection::new_from_schema(Arc::clone(&input), Arc::clone(input.schema())),
                false => project(&self.select.projection, &input, self.has_keys, planner)?,
            },
            _ => return None,
        };
        sorted(LogicalPlan::Projection(projection), self.order)
    }
}

/// A subquery may read the statement's `WITH` queries, which only DataFusion knows.
fn has_subquery(items: &[SelectItem]) -> bool {
    items.iter().any(|item| walk::nodes(item, &mut Subqueries).is_break())
}

struct Subqueries;

impl ast::Visitor for Subqueries {
    type Break = ();

    fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        ControlFlow::Break(())
    }
}

fn without_items(query: &Query) -> Box<Query> {
    let mut query = Box::new(query.clone());
    query.order_by = None;
    if let SetExpr::Select(select) = &mut *query.body {
        let one = ast::Expr::value(Value::Number("1".to_owned(), false));
        select.projection = vec![SelectItem::UnnamedExpr(one)];
    }
    query
}

/// Computes the items over `input`, which is an aggregation without calls if the query `has_keys`.
fn project(
    items: &[SelectItem],
    input: &Arc<LogicalPlan>,
    has_keys: bool,
    planner: PlanItem<'_>,
) -> Option<Projection> {
    let (rows, keys) = match input.as_ref() {
        _ if !has_keys => (input, &[][..]),
        LogicalPlan::Aggregate(groups) => (&groups.input, &groups.group_expr[..]),
        _ => return None,
    };
    // A constant key may be a position in the select list, and an item's alias hides an outer column.
    let may_read_items = |key: &Expr| !key.any_column_refs() || key.contains_outer();
    if keys.iter().any(|key| matches!(key, Expr::GroupingSet(_)) || may_read_items(key)) {
        return None;
    }
    let values =
        items.iter().map(|item| value_of(item, rows.schema(), planner)).collect::<Option<Vec<_>>>()?;
    let calls = aggregate_calls(&values).ok()?;
    if calls.is_empty() && !has_keys {
        return Projection::try_new(values, Arc::clone(rows)).ok();
    }
    let groups = Aggregate::try_new(Arc::clone(rows), keys.to_vec(), calls).ok()?;
    let values = over_groups(values, &groups)?;
    Projection::try_new(values, Arc::new(LogicalPlan::Aggregate(groups))).ok()
}

fn value_of(item: &SelectItem, input: &DFSchema, planner: PlanItem<'_>) -> Option<Expr> {
    let (expr, alias) = match item {
        SelectItem::UnnamedExpr(expr) => (expr, None),
        SelectItem::ExprWithAlias { expr, alias } => (expr, Some(&alias.value)),
        _ => return None,
    };
    let value = planner(expr.clone(), input).ok()?;
    let needs_more = value.exists(|part| {
        Ok(match part {
            // The columns of tables have a qualifier, unless their name is ambiguous.
            Expr::Column(column) => column.relation.is_none(),
            other => {
                matches!(other, Expr::WindowFunction(_) | Expr::Unnest(_) | Expr::OuterReferenceColumn(..))
            }
        })
    });
    if needs_more.ok()? {
        return None;
    }
    Some(match alias {
        Some(name) if value.try_as_col().is_none_or(|column| column.name != *name) => value.alias(name),
        _ => value,
    })
}

/// Returns the distinct aggregate calls, in the order in which they appear.
fn aggregate_calls(values: &[Expr]) -> Result<Vec<Expr>> {
    let mut seen: HashSet<&Expr> = HashSet::new();
    let mut calls = Vec::new();
    for value in values {
        value.apply(|part| {
            if !matches!(part, Expr::AggregateFunction(_)) {
                return Ok(TreeNodeRecursion::Continue);
            }
            if seen.insert(part) {
                calls.push(part.clone());
            }
            Ok(TreeNodeRecursion::Jump)
        })?;
    }
    Ok(calls)
}

/// Replaces keys and calls with their columns. Returns `None` if a value reads an ungrouped column.
fn over_groups(values: Vec<Expr>, groups: &Aggregate) -> Option<Vec<Expr>> {
    let computed = groups.group_expr.iter().chain(&groups.aggr_expr).cloned();
    let outputs: HashMap<Expr, Column> = computed.zip(groups.schema.columns()).collect();
    // The schema has a repeated key only once.
    let mut fits = groups.schema.fields().len() == groups.group_expr.len() + groups.aggr_expr.len();
    let mut replaced = Vec::new();
    for value in values {
        let value = value.transform_down(|part| {
            if let Some(output) = outputs.get(&part) {
                return Ok(Transformed::new(Expr::Column(output.clone()), true, TreeNodeRecursion::Jump));
            }
            fits &= !matches!(part, Expr::Column(_));
            Ok(Transformed::no(part))
        });
        replaced.push(value.ok()?.data);
    }
    fits.then_some(replaced)
}

/// Returns `None` unless each key is the name or the position of an output column.
fn sorted(plan: LogicalPlan, order: &[OrderByExpr]) -> Option<LogicalPlan> {
    if order.is_empty() {
        return Some(plan);
    }
    let mut expr = Vec::new();
    for key in order {
        let field = match &key.expr {
            _ if key.with_fill.is_some() => return None,
            ast::Expr::Identifier(name) => {
                plan.schema().qualified_field_with_unqualified_name(&name.value).ok()?
            }
            ast::Expr::Value(position) => {
                plan.schema().iter().nth(position.to_string().parse::<usize>().ok()?.checked_sub(1)?)?
            }
            _ => return None,
        };
        // NULL is the smallest value.
        let ascends = key.options.asc.unwrap_or(true);
        expr.push(SortExpr::new(
            Expr::Column(field.into()),
            ascends,
            key.options.nulls_first.unwrap_or(ascends),
        ));
    }
    Some(LogicalPlan::Sort(Sort { expr, input: Arc::new(plan), fetch: None }))
}
