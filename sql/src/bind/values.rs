//! Rewrites a `VALUES` that has subqueries or calls users' functions to a `UNION ALL` of its rows. DataFusion
//! evaluates `VALUES` while it plans, before either can run.

use std::{mem::take, ops::ControlFlow};

use sqlparser::ast::{Expr, Query, SelectItem, SetExpr, SetOperator, SetQuantifier, Values, VisitorMut};
use thalweg_plan::walk;

use super::{
    functions::UserFunctions,
    subqueries::{own_expressions, query_with, subquery_of},
};
use crate::error::PlanError;

/// Rewrites every such `VALUES` of the query.
pub fn rewrite(query: &mut Query, functions: &UserFunctions) -> Result<(), PlanError> {
    walk::nodes_mut(query, &mut Rewriter(functions)).break_value().map_or(Ok(()), Err)
}

struct Rewriter<'a>(&'a UserFunctions);

impl VisitorMut for Rewriter<'_> {
    type Break = PlanError;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<PlanError> {
        rewrite_body(&mut query.body, self.0).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

fn rewrite_body(body: &mut SetExpr, functions: &UserFunctions) -> Result<(), PlanError> {
    if let SetExpr::SetOperation { left, right, .. } = body {
        rewrite_body(left, functions)?;
        rewrite_body(right, functions)?;
    } else if let SetExpr::Values(values) = body
        && needs_job(values, functions)
    {
        *body = union_of(take(&mut values.rows).into_iter().map(|row| row.content).collect())?;
    }
    Ok(())
}

fn needs_job(values: &mut Values, functions: &UserFunctions) -> bool {
    let mut found = false;
    own_expressions(values, |expr| {
        found |=
            subquery_of(expr).is_some() || matches!(expr, Expr::Function(call) if functions.is_scalar(call));
    });
    found
}

/// Halves the rows, so that a long list does not become a deep tree.
fn union_of(mut rows: Vec<Vec<Expr>>) -> Result<SetExpr, PlanError> {
    if rows.len() <= 1 {
        let items = rows.into_iter().flatten().map(SelectItem::UnnamedExpr).collect();
        return Ok(*query_with(|select| select.projection = items)?.body);
    }
    let right = Box::new(union_of(rows.split_off(rows.len() / 2))?);
    let left = Box::new(union_of(rows)?);
    Ok(SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier: SetQuantifier::All, right })
}
