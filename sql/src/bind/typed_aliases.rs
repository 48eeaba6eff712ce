//! Casts the columns of an alias such as `t (a DOUBLE, b)`. DataFusion reads only their names.

use std::ops::ControlFlow;

use sqlparser::ast::{CastKind, Cte, Expr, Query, SelectItem, SetExpr, TableAlias, TableFactor, VisitorMut};
use thalweg_plan::walk;

use super::subqueries::{alias_of, project, query_with, select_from};
use crate::error::PlanError;

/// Rewrites the aliases of all tables and `WITH` queries. `applies` is asked for each that has types.
pub fn cast(query: &mut Query, applies: &dyn Fn() -> bool) -> Result<(), PlanError> {
    walk::nodes_mut(query, &mut Caster(applies)).break_value().map_or(Ok(()), Err)
}

struct Caster<'a>(&'a dyn Fn() -> bool);

impl VisitorMut for Caster<'_> {
    type Break = PlanError;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<PlanError> {
        let Some(with) = &mut query.with else { return ControlFlow::Continue(()) };
        let is_recursive = with.recursive;
        let cast = with.cte_tables.iter_mut().try_for_each(|cte| cast_with_query(cte, is_recursive, self.0));
        cast.map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<PlanError> {
        let Some(alias) = alias_of(factor) else { return ControlFlow::Continue(()) };
        let Some(items) = take_casts(alias).filter(|_| self.0()) else { return ControlFlow::Continue(()) };
        let name = alias.name.clone();
        project(factor, items, name).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

fn cast_with_query(cte: &mut Cte, is_recursive: bool, applies: &dyn Fn() -> bool) -> Result<(), PlanError> {
    let Some(items) = take_casts(&mut cte.alias).filter(|_| applies()) else { return Ok(()) };
    let alias = Some(cte.alias.clone());
    let cast =
        |subquery| select_from(items, TableFactor::Derived { lateral: false, subquery, alias, sample: None });
    // A recursive query must remain a union, whose first operand sets the types.
    if is_recursive && let SetExpr::SetOperation { left, .. } = &mut *cte.query.body {
        let mut first = query_with(|_| {})?;
        std::mem::swap(&mut first.body, left);
        **left = SetExpr::Query(cast(first)?);
        return Ok(());
    }
    cte.query = cast(cte.query.clone())?;
    Ok(())
}

/// If the alias has types, removes them and returns the select list that applies them.
fn take_casts(alias: &mut TableAlias) -> Option<Vec<SelectItem>> {
    if alias.columns.iter().all(|column| column.data_type.is_none()) {
        return None;
    }
    let items = alias.columns.iter_mut().map(|column| {
        let mut expr = Expr::Identifier(column.name.clone());
        if let Some(data_type) = column.data_type.take() {
            let kind = CastKind::DoubleColon;
            expr = Expr::Cast { kind, expr: Box::new(expr), data_type, array: false, format: None };
        }
        SelectItem::ExprWithAlias { expr, alias: column.name.clone() }
    });
    Some(items.collect())
}
