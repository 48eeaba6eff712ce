//! Keeps the integers of Python's `from_elements` and constant arithmetic an INT, as the state of a job with
//! `table.exec.legacy-plan` has them. The package writes `CAST(1L AS BIGINT)` for those, and for nothing else.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Query, Value};
use thalweg_graph::{Options, options::NARROW_BIGINT};
use thalweg_plan::{functions::syntax::sql_type, sql_type::SqlType, walk};

/// Removes those casts, if the options are those of a Python session.
pub fn restore(query: &mut Query, options: &Options) {
    if !options.0.contains_key(NARROW_BIGINT.name) {
        return;
    }
    let _: ControlFlow<()> = walk::expressions_mut(query, |expr| {
        if let Expr::Cast { expr: operand, data_type, .. } = &*expr
            && is_long(operand)
            && sql_type(data_type) == Some(SqlType::BigInt)
        {
            *expr = Expr::clone(operand);
        }
        ControlFlow::Continue(())
    });
}

fn is_long(expr: &Expr) -> bool {
    match expr {
        Expr::UnaryOp { expr, .. } => is_long(expr),
        Expr::Value(literal) => matches!(literal.value, Value::Number(_, true)),
        _ => false,
    }
}
