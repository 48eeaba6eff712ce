//! Strips aliases and casts from logical expressions, so that callers can match on the expression inside.

use datafusion::logical_expr::Expr;

/// Returns the expression without its enclosing aliases.
pub fn unaliased(expr: &Expr) -> &Expr {
    match expr {
        Expr::Alias(alias) => unaliased(&alias.expr),
        expr => expr,
    }
}

/// Returns the expression without its enclosing aliases and casts.
pub fn uncast(expr: &Expr) -> &Expr {
    match unaliased(expr) {
        Expr::Cast(cast) => uncast(&cast.expr),
        expr => expr,
    }
}
