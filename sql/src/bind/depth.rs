//! Limits the nesting depth of expressions.
//!
//! Every planner pass derives the type at each level of an expression, and each derivation visits all levels
//! below. Planning time therefore grows at least quadratically with the depth.

use std::ops::ControlFlow;

use sqlparser::ast::{self, Visitor};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::walk;

/// An expression of this depth takes a few seconds to plan. In a chain such as `a + b + c`, each operator is
/// one level.
pub const EXPRESSION_DEPTH_MAX: usize = 1000;

/// Rejects a query with an expression deeper than `EXPRESSION_DEPTH_MAX`.
pub fn check(query: &ast::Query) -> Result<(), SqlError> {
    let mut depth = Depth(0);
    match walk::nodes(query, &mut depth) {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(()) => {
            let message = format!(
                "an expression nests more than {EXPRESSION_DEPTH_MAX} levels deep (each operator of a chain \
                 is one): use IN instead of a chain of OR, join a table of the values, or compute it in \
                 steps that are written to tables"
            );
            Err(SqlError::new(SqlErrorCode::Unsupported, message))
        }
    }
}

/// The nesting depth of the expression being visited.
struct Depth(usize);

impl Visitor for Depth {
    type Break = ();

    fn pre_visit_expr(&mut self, _: &ast::Expr) -> ControlFlow<()> {
        self.0 += 1;
        if self.0 > EXPRESSION_DEPTH_MAX { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn post_visit_expr(&mut self, _: &ast::Expr) -> ControlFlow<()> {
        self.0 -= 1;
        ControlFlow::Continue(())
    }
}
