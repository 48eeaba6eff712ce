//! Hides the alias `k` in `SELECT .. AS k .. ORDER BY t.k` until the rows are sorted, because DataFusion
//! cannot have `k` and `t.k` in one schema.
//!
//! An `OVER` call in `ORDER BY` is computed before the select list, so an alias in it becomes its expression.

use std::{collections::HashMap, ops::ControlFlow};

use sqlparser::ast::{
    Expr, Ident, Query, SelectItem, SetExpr, TableAlias, TableAliasColumnDef, TableFactor, Value, VisitorMut,
};
use thalweg_plan::{
    functions::{self, Family},
    walk,
};

use super::{
    names::{output_names, simple_name},
    subqueries::{own_expressions, select_all},
};
use crate::error::PlanError;

const HIDDEN: &str = "__output_";

/// Rewrites the query and its subqueries. The caller restores the names of the query's own columns, because
/// another `SELECT` around it would lose the order.
pub fn hide(query: &mut Query) -> Result<(), PlanError> {
    hide_outermost(query);
    walk::nodes_mut(query, &mut SubqueryRewriter).break_value().map_or(Ok(()), Err)
}

fn hide_outermost(query: &mut Query) {
    match &mut *query.body {
        SetExpr::Query(inner) if query.order_by.is_none() => hide_outermost(inner),
        _ => drop(hide_own(query)),
    }
}

struct SubqueryRewriter;

impl VisitorMut for SubqueryRewriter {
    type Break = PlanError;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<PlanError> {
        let Some(names) = hide_own(query) else { return ControlFlow::Continue(()) };
        let columns = names.into_iter().map(TableAliasColumnDef::from_name).collect();
        let alias = Some(TableAlias { explicit: true, name: Ident::new("__sorted"), columns, at: None });
        let sorted =
            TableFactor::Derived { lateral: false, subquery: Box::new(query.clone()), alias, sample: None };
        *query = *select_all(sorted).map_or_else(ControlFlow::Break, ControlFlow::Continue)?;
        ControlFlow::Continue(())
    }
}

/// Returns the former output names if any has changed.
fn hide_own(query: &mut Query) -> Option<Vec<String>> {
    let names = Some(output_names(query)).filter(|names| !names.is_empty())?;
    let SetExpr::Select(select) = &mut *query.body else { return None };
    let mut aliases = HashMap::new();
    for item in &select.projection {
        // Window calls cannot be nested, so the alias of one hides no input column.
        if let SelectItem::ExprWithAlias { expr, alias } = item
            && !has_window_call(expr.clone())
        {
            aliases.insert(alias.value.as_str(), expr);
        }
    }
    let mut inputs: Vec<String> = Vec::new();
    let _: ControlFlow<()> = walk::expressions(&query.order_by, |expr| {
        if let Expr::CompoundIdentifier(_) = expr {
            inputs.extend(simple_name(expr).map(str::to_owned));
        }
        ControlFlow::Continue(())
    });
    // The calls are set aside, because all their names then mean input columns.
    let mut calls = Vec::new();
    own_expressions(&mut query.order_by, |expr| {
        if is_window_call(expr) {
            let mut call = std::mem::replace(expr, set_aside());
            let _ = walk::nodes_mut(&mut call, &mut Inliner { aliases: &aliases, depth: 0 });
            own_expressions(&mut call, |part| inputs.extend(simple_name(part).map(str::to_owned)));
            calls.push(call);
        }
    });
    let mut hidden = Vec::new();
    for item in &mut select.projection {
        if let SelectItem::ExprWithAlias { expr, alias } = item
            && simple_name(expr) != Some(alias.value.as_str())
            && inputs.contains(&alias.value)
        {
            hidden.push(alias.value.clone());
            alias.value.insert_str(0, HIDDEN);
        }
    }
    own_expressions(&mut query.order_by, |expr| {
        if let Expr::Identifier(name) = expr
            && hidden.contains(&name.value)
        {
            name.value.insert_str(0, HIDDEN);
        }
    });
    let mut calls = calls.into_iter();
    own_expressions(&mut query.order_by, |expr| {
        if *expr == set_aside()
            && let Some(call) = calls.next()
        {
            *expr = call;
        }
    });
    (!hidden.is_empty()).then_some(names)
}

fn has_window_call(mut expr: Expr) -> bool {
    let mut found = false;
    own_expressions(&mut expr, |part| found |= is_window_call(part));
    found
}

fn is_window_call(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(call) if call.over.is_some())
}

fn set_aside() -> Expr {
    Expr::value(Value::Placeholder("OVER".to_owned()))
}

/// Replaces aliases by their expressions. As in Flink, an alias hides an input column of the same name.
struct Inliner<'a> {
    aliases: &'a HashMap<&'a str, &'a Expr>,
    /// The number of enclosing subqueries and group aggregates, which see no aliases.
    depth: usize,
}

impl VisitorMut for Inliner<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        self.depth += usize::from(is_group_aggregate(expr));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        self.depth -= usize::from(is_group_aggregate(expr));
        if self.depth == 0
            && let Expr::Identifier(name) = expr
            && let Some(&aliased) = self.aliases.get(name.value.as_str())
        {
            *expr = aliased.clone();
        }
        ControlFlow::Continue(())
    }
}

fn is_group_aggregate(expr: &Expr) -> bool {
    let Expr::Function(call) = expr else { return false };
    call.over.is_none()
        && functions::find(&call.name.to_string()).is_some_and(|it| it.family == Family::Aggregate)
}
