//! Stands in for `CLASSIFIER` and `MATCH_NUMBER` in the operand of a navigation or an aggregate. The rest of an
//! operand is computed for each input row, before their values are known.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Value};
use thalweg_plan::walk;

/// The names of the placeholders.
pub const CLASSIFIER: &str = "CLASSIFIER()";
pub const MATCH_NUMBER: &str = "MATCH_NUMBER()";

/// Builds a placeholder.
pub fn named(name: &str) -> Expr {
    Expr::value(Value::Placeholder(name.to_owned()))
}

/// Returns whether the operand has the placeholder.
pub fn has(operand: &Expr, name: &str) -> bool {
    let wanted = named(name);
    walk::expressions(operand, |part| {
        if *part == wanted { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })
    .is_break()
}

/// Puts `value` in the place of the placeholder.
pub fn replace(mut operand: Expr, name: &str, value: &Expr) -> Expr {
    let wanted = named(name);
    let _: ControlFlow<()> = walk::expressions_mut(&mut operand, |part| {
        if *part == wanted {
            part.clone_from(value);
        }
        ControlFlow::Continue(())
    });
    operand
}
