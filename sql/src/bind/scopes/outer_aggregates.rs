//! Gives an aggregate call in a subquery to the enclosing query, if it reads only that query's columns.
//!
//! DataFusion would aggregate the subquery's rows. So the enclosing query gets the call in
//! `HAVING CASE 'name' WHEN call THEN condition END`, and the subquery keeps the placeholder
//! `(SELECT call AS name)`. After planning, [`connect`] replaces the placeholder with an outer reference.

use std::{cell::RefCell, collections::HashMap, ops::ControlFlow};

use datafusion::{
    common::{Column, DFSchemaRef, Result, tree_node::Transformed},
    logical_expr::{Case, Expr as LogicalExpr, LogicalPlan},
};
use sqlparser::ast::{
    CaseWhen, Expr, Function, Ident, Query, Select, SelectItem, Value, Visit, Visitor,
    helpers::attached_token::AttachedToken,
};
use thalweg_plan::{tree::LogicalTree as _, walk};

use super::fields::find_column;
use crate::{
    bind::{
        decorrelate::outer_references::{self, as_outer, map_expressions},
        subqueries::{query_with, subquery_of},
    },
    error::PlanError,
};

const PREFIX: &str = "__outer_aggregate_";

/// The calls that have been taken out of subqueries. A query's *level* is the position of its columns among
/// the visible schemas, outermost first.
pub struct OuterAggregates<'a> {
    is_aggregate: &'a dyn Fn(&Function) -> bool,
    /// Whether a `SELECT` that cannot be grouped leaves its calls in their subqueries.
    pub may_stay: bool,
    /// Each call with the level of its query, until that query takes it. The position gives its name.
    calls: RefCell<Vec<Option<(usize, Expr)>>>,
}

impl<'a> OuterAggregates<'a> {
    /// Creates an empty list.
    pub fn new(is_aggregate: &'a dyn Fn(&Function) -> bool, may_stay: bool) -> Self {
        Self { is_aggregate, may_stay, calls: RefCell::default() }
    }

    /// Returns whether a clause that may aggregate has a subquery with an aggregate call.
    pub fn may_occur(&self, query: &Query) -> bool {
        walk::nodes(query, &mut Search(self.is_aggregate)).is_break()
    }

    /// Replaces `expr` with a placeholder if it is a call that belongs to an enclosing query of `levels`.
    /// `outer_columns` plans a call, and returns the columns of `schemas` that it reads.
    pub fn extract(
        &self,
        expr: &mut Expr,
        schemas: &[DFSchemaRef],
        levels: &[usize],
        outer_columns: impl FnOnce(&Expr) -> Option<Vec<Column>>,
    ) -> Result<(), PlanError> {
        let Expr::Function(function) = &*expr else { return Ok(()) };
        let is_enclosing = |level: &usize| level + 1 < schemas.len() && levels.contains(level);
        // A call around a placeholder stays, because one query cannot nest aggregate calls.
        if !(self.is_aggregate)(function)
            || !levels.iter().any(is_enclosing)
            || !has_name_in_arguments(function)
            || function.to_string().contains(PREFIX)
        {
            return Ok(());
        }
        let mut call = expr.clone();
        let subqueries = subqueries_in(&mut call);
        let has_subquery = !subqueries.is_empty();
        let mut level = qualify(&mut call, schemas, subqueries);
        if has_subquery {
            let level_of = |column: &Column| schemas.iter().rposition(|schema| schema.has_column(column));
            level = outer_columns(expr).and_then(|columns| columns.iter().filter_map(level_of).max());
        }
        let Some(level) = level.filter(is_enclosing) else { return Ok(()) };
        let mut calls = self.calls.borrow_mut();
        let alias = Ident::new(format!("{PREFIX}{}", calls.len()));
        let item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
        *expr = Expr::Subquery(query_with(|select| select.projection = vec![item])?);
        calls.push(Some((level, call)));
        Ok(())
    }

    /// Returns how many calls have been taken out.
    pub fn count(&self) -> usize {
        self.calls.borrow().len()
    }

    /// Forgets all but the first `count` calls.
    pub fn truncate(&self, count: usize) {
        self.calls.borrow_mut().truncate(count);
    }

    /// Adds the calls that belong to a `SELECT` to its `HAVING`, and returns whether there are any.
    pub fn add_to(&self, select: &mut Select, level: usize) -> bool {
        let mut has_calls = false;
        for (at, entry) in self.calls.borrow_mut().iter_mut().enumerate() {
            let Some((_, condition)) = entry.take_if(|(owner, _)| *owner == level) else { continue };
            let result = select.having.take().unwrap_or_else(|| Expr::value(Value::Boolean(true)));
            select.having = Some(Expr::Case {
                case_token: AttachedToken::empty(),
                end_token: AttachedToken::empty(),
                operand: Some(Box::new(Expr::value(Value::SingleQuotedString(format!("{PREFIX}{at}"))))),
                conditions: vec![CaseWhen { condition, result }],
                else_result: None,
            });
            has_calls = true;
        }
        has_calls
    }
}

/// Makes the subqueries read the results of the calls that were taken out of them.
pub fn connect(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut results = HashMap::new();
    let plan = plan.rewrite_plans_up(|node| {
        let LogicalPlan::Filter(mut having) = node else { return Ok(Transformed::no(node)) };
        let mut is_changed = false;
        while let Some((name, result, condition)) = added_call(&having.predicate) {
            results.insert(name, as_outer(result, having.input.schema())?);
            having.predicate = condition;
            is_changed = true;
        }
        Ok(Transformed::new_transformed(LogicalPlan::Filter(having), is_changed))
    })?;
    if results.is_empty() {
        return Ok(plan.data);
    }
    let plan = plan.data.rewrite_plans_up(|node| {
        map_expressions(node, |expr| {
            if let LogicalExpr::ScalarSubquery(scalar) = &expr
                && let Some(result) = results.get(scalar.subquery.schema().field(0).name())
            {
                return Ok(Transformed::yes(result.clone()));
            }
            Ok(Transformed::no(expr))
        })
    })?;
    // This updates each subquery's list of outer references.
    outer_references::rename(plan.data, &mut |_| None)
}

/// Splits what [`OuterAggregates::add_to`] has built into the name, the call's result and the former condition.
fn added_call(predicate: &LogicalExpr) -> Option<(String, LogicalExpr, LogicalExpr)> {
    let LogicalExpr::Case(Case { expr: Some(name), when_then_expr, .. }) = predicate else { return None };
    let name = name.as_literal()?.try_as_str()?.filter(|name| name.starts_with(PREFIX))?;
    let (result, condition) = when_then_expr.first()?;
    Some((name.to_owned(), LogicalExpr::clone(result).unalias(), LogicalExpr::clone(condition)))
}

/// A call without one, such as `COUNT(*)`, is about its own query's rows, whatever its `FILTER` reads. The
/// standard differs, but released scripts rely on it.
fn has_name_in_arguments(call: &Function) -> bool {
    let find_name = |part: &Expr| found(matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_)));
    walk::expressions(&call.args, find_name).is_break()
}

/// Returns copies of the subqueries of a call, each after those within it.
fn subqueries_in(call: &mut Expr) -> Vec<Query> {
    let mut subqueries = Vec::new();
    let _: ControlFlow<()> = walk::expressions_mut(call, |part| {
        subqueries.extend(subquery_of(part).cloned());
        ControlFlow::Continue(())
    });
    subqueries
}

/// Qualifies the columns of a call, which `HAVING` would take for aliases, and returns their innermost level.
/// Returns `None` if the call has no column, or a name that is no column.
///
/// The `subqueries` have their own names. The walk cannot skip them, so it puts them back.
fn qualify(call: &mut Expr, schemas: &[DFSchemaRef], subqueries: Vec<Query>) -> Option<usize> {
    let mut subqueries = subqueries.into_iter();
    let mut innermost: Option<usize> = None;
    let mut has_other_name = false;
    let _: ControlFlow<()> = walk::expressions_mut(call, |part| {
        if let Some(subquery) = subquery_of(part)
            && let Some(original) = subqueries.next()
        {
            *subquery = original;
        }
        let path = match &*part {
            Expr::Identifier(name) => vec![name.clone()],
            Expr::CompoundIdentifier(path) => path.clone(),
            _ => return ControlFlow::Continue(()),
        };
        let Some(level) = schemas.iter().rposition(|schema| find_column(&path, schema).is_some()) else {
            has_other_name = true;
            return ControlFlow::Continue(());
        };
        innermost = innermost.max(Some(level));
        if let [name] = &path[..]
            && let Ok((Some(table), _)) = schemas[level].qualified_field_with_unqualified_name(&name.value)
        {
            let table = table.to_vec().into_iter().map(|name| Ident::with_quote('`', name));
            *part = Expr::CompoundIdentifier(table.chain([name.clone()]).collect());
        }
        ControlFlow::Continue(())
    });
    innermost.filter(|_| !has_other_name)
}

struct Search<'a>(&'a dyn Fn(&Function) -> bool);

impl Search<'_> {
    fn clause(&self, clause: &impl Visit) -> ControlFlow<()> {
        walk::expressions(clause, |expr| match expr {
            Expr::Subquery(subquery) | Expr::Exists { subquery, .. } | Expr::InSubquery { subquery, .. } => {
                walk::expressions(&**subquery, |part| {
                    found(matches!(part, Expr::Function(call) if (self.0)(call)))
                })
            }
            _ => ControlFlow::Continue(()),
        })
    }
}

impl Visitor for Search<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.clause(&query.order_by)
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        self.clause(&select.projection)?;
        self.clause(&select.having)?;
        self.clause(&select.qualify)
    }
}

fn found(is_found: bool) -> ControlFlow<()> {
    if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}
