//! Hides the alias `k` in `SELECT .. AS k .. ORDER BY t.k` until the rows are sorted, because DataFusion
//! cannot have `k` and `t.k` in one schema.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Ident, Query, SelectItem, SetExpr, TableAlias, TableAliasColumnDef, TableFactor, VisitorMut,
};
use thalweg_plan::walk;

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
    walk::nodes_mut(query, &mut Subqueries).break_value().map_or(Ok(()), Err)
}

fn hide_outermost(query: &mut Query) {
    match &mut *query.body {
        SetExpr::Query(inner) if query.order_by.is_none() => hide_outermost(inner),
        _ => drop(hide_own(query)),
    }
}

struct Subqueries;

impl VisitorMut for Subqueries {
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
    let mut qualified: Vec<String> = Vec::new();
    let _: ControlFlow<()> = walk::expressions(&query.order_by, |expr| {
        if let Expr::CompoundIdentifier(_) = expr {
            qualified.extend(simple_name(expr).map(str::to_owned));
        }
        ControlFlow::Continue(())
    });
    let mut hidden = Vec::new();
    for item in &mut select.projection {
        if let SelectItem::ExprWithAlias { expr, alias } = item
            && simple_name(expr) != Some(alias.value.as_str())
            && qualified.contains(&alias.value)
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
    (!hidden.is_empty()).then_some(names)
}
