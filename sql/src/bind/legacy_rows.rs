//! Keeps the row types and join keys that legacy state holds: `(a, b)` has the fields `c0` and `c1`, and
//! `ROW(a, b) = ROW(c, d)` is one key. Both become DataFusion's struct literals, which no later pass rewrites.

use std::{mem::take, ops::ControlFlow};

use sqlparser::ast::{BinaryOperator, Expr, Ident, Query};
use thalweg_plan::{functions::syntax::row_fields, walk};

/// Rewrites the query of a job that has `table.exec.legacy-state`.
pub fn preserve(query: &mut Query) {
    let _: ControlFlow<()> = walk::expressions_mut(query, |expr| {
        match expr {
            Expr::Tuple(values) if !values.is_empty() => *expr = literal(take(values)),
            Expr::BinaryOp { left, op: BinaryOperator::Eq, .. } => keep_whole(left),
            Expr::BinaryOp { left, op: BinaryOperator::Overlaps, right } => {
                restore_list(left);
                restore_list(right);
            }
            Expr::InSubquery { expr, .. } => restore_list(expr),
            _ => {}
        }
        ControlFlow::Continue(())
    });
}

fn keep_whole(row: &mut Expr) {
    let Some(fields) = row_fields(row) else { return };
    let named = fields.into_iter().enumerate().map(|(position, field)| Expr::Named {
        expr: Box::new(field.clone()),
        name: Ident::new(format!("EXPR${position}")),
    });
    *row = literal(named.collect());
}

/// Operands are visited first, before it is known that a list is not a row value.
fn restore_list(operand: &mut Expr) {
    if let Expr::Struct { values, .. } = operand {
        *operand = Expr::Tuple(take(values));
    }
}

fn literal(values: Vec<Expr>) -> Expr {
    Expr::Struct { values, fields: Vec::new() }
}
