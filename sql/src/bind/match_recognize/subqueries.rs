//! Takes the subqueries out of a clause while its references are sought, because their columns and aggregates
//! are not those of the match. They return in the input columns, and so are computed for each input row.

use std::{mem::replace, ops::ControlFlow};

use sqlparser::ast::{Expr, Query, SelectItem, VisitMut};
use thalweg_plan::walk;

use super::placeholders;
use crate::{
    bind::subqueries::{query_with, subquery_of},
    error::PlanError,
};

/// Each placeholder, and the subquery that it stands for.
#[derive(Default)]
pub struct HiddenSubqueries(Vec<(Query, Query)>);

impl HiddenSubqueries {
    /// Replaces a subquery with a placeholder. Those within it may be hidden already.
    pub fn hide(&mut self, query: &mut Query) -> Result<(), PlanError> {
        self.show(query);
        let name = placeholders::named(&format!("<subquery {}>", self.0.len() + 1));
        let placeholder = *query_with(|select| select.projection = vec![SelectItem::UnnamedExpr(name)])?;
        let written = replace(query, placeholder.clone());
        self.0.push((placeholder, written));
        Ok(())
    }

    /// Puts the subqueries back.
    pub fn show(&self, tree: &mut impl VisitMut) {
        let _: ControlFlow<()> = walk::expressions_mut(tree, |part| {
            if let Some(query) = subquery_of(part)
                && let Some((_, written)) = self.0.iter().find(|(placeholder, _)| *placeholder == *query)
            {
                query.clone_from(written);
            }
            ControlFlow::Continue(())
        });
    }

    /// Puts the subqueries back into the expressions that an error quotes.
    pub fn show_in_error(&self, mut error: PlanError) -> PlanError {
        for (placeholder, written) in &self.0 {
            error.sql.message = error.sql.message.replace(&placeholder.to_string(), &written.to_string());
        }
        error
    }
}

/// Returns whether the expression is a scalar subquery, or `EXISTS`, `IN`, `ANY` or `ALL` with a subquery.
pub fn is_subquery(expr: &Expr) -> bool {
    match expr {
        Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. } => true,
        Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } => matches!(**right, Expr::Subquery(_)),
        _ => false,
    }
}

/// Returns whether any part of the expression is a subquery.
pub fn has_subquery(expr: &Expr) -> bool {
    walk::expressions(expr, |part| {
        if is_subquery(part) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })
    .is_break()
}
