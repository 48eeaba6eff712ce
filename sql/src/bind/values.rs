//! Rewrites a `VALUES` that has subqueries, outer columns or calls of users' functions to a `UNION ALL` of its
//! rows. DataFusion evaluates `VALUES` while it plans, before any of these has a value.

use std::{mem::take, ops::ControlFlow};

use sqlparser::ast::{
    Expr, Ident, Query, SelectItem, SetExpr, SetOperator, SetQuantifier, TableFactor, Values, VisitorMut,
};
use thalweg_plan::walk;

use super::{
    functions::UserFunctions,
    names::generated_name,
    subqueries::{own_expressions, query_with, subquery_of},
};
use crate::error::PlanError;

/// Rewrites every such `VALUES` of the query.
pub fn rewrite(query: &mut Query, functions: &UserFunctions) -> Result<(), PlanError> {
    walk::nodes_mut(query, &mut Rewriter { functions, depth: 0 }).break_value().map_or(Ok(()), Err)
}

struct Rewriter<'a> {
    functions: &'a UserFunctions,
    /// How many expressions and `LATERAL` subqueries the visitor is in. Only those have outer columns.
    depth: usize,
}

impl VisitorMut for Rewriter<'_> {
    type Break = PlanError;

    fn pre_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<PlanError> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<PlanError> {
        self.depth += usize::from(matches!(factor, TableFactor::Derived { lateral: true, .. }));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<PlanError> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<PlanError> {
        self.depth -= usize::from(matches!(factor, TableFactor::Derived { lateral: true, .. }));
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<PlanError> {
        self.rewrite_body(&mut query.body).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

impl Rewriter<'_> {
    fn rewrite_body(&self, body: &mut SetExpr) -> Result<(), PlanError> {
        if let SetExpr::SetOperation { left, right, .. } = body {
            self.rewrite_body(left)?;
            self.rewrite_body(right)?;
        } else if let SetExpr::Values(values) = body
            && self.needs_job(values)
        {
            *body = union_of(take(&mut values.rows).into_iter().map(|row| row.content).collect())?;
        }
        Ok(())
    }

    fn needs_job(&self, values: &mut Values) -> bool {
        let mut found = false;
        own_expressions(values, |expr| {
            found |= match expr {
                Expr::Function(call) => self.functions.is_scalar(call),
                Expr::Identifier(_) | Expr::CompoundIdentifier(_) => self.depth > 0,
                other => subquery_of(other).is_some(),
            };
        });
        found
    }
}

/// Halves the rows, so that a long list does not become a deep tree.
fn union_of(mut rows: Vec<Vec<Expr>>) -> Result<SetExpr, PlanError> {
    if rows.len() <= 1 {
        let item = |(at, expr)| SelectItem::ExprWithAlias {
            expr,
            alias: Ident::with_quote('`', generated_name(at)),
        };
        let items = rows.into_iter().flatten().enumerate().map(item).collect();
        return Ok(*query_with(|select| select.projection = items)?.body);
    }
    let right = Box::new(union_of(rows.split_off(rows.len() / 2))?);
    let left = Box::new(union_of(rows)?);
    Ok(SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier: SetQuantifier::All, right })
}
