//! Compares a UUID, whose SQL type is `BINARY(16)`, with its text.

use datafusion::logical_expr::{BinaryExpr, Expr, Operator, binary_expr, expr::InList};

use super::calls::TypedCall;
use crate::{functions::conversion::cast_parts, sql_type::SqlType};

const UUID: SqlType = SqlType::Binary(16);

/// Rewrites a comparison in which the analyzer has cast text to bytes for a `BINARY(16)`.
pub(super) fn rewrite(expr: &Expr, type_of: &dyn Fn(&Expr) -> SqlType) -> Option<Expr> {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    let parsed = |operand: &Expr, other: &Expr| {
        let (text, ..) = cast_parts(operand).filter(|(_, target, _)| target.is_binary())?;
        let other = cast_parts(other).map_or(other, |(value, ..)| value);
        let is_uuid_text = type_of(other) == UUID && type_of(text).to_arrow().is_string();
        is_uuid_text.then(|| TypedCall::UuidBytes.on(operand.clone(), &UUID))
    };
    match expr {
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: op @ (Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom),
            right,
        }) => match parsed(left, right) {
            Some(left) => Some(binary_expr(left, *op, Expr::clone(right))),
            None => Some(binary_expr(Expr::clone(left), *op, parsed(right, left)?)),
        },
        Expr::InList(InList { expr, list, negated })
            if list.iter().any(|item| parsed(item, expr).is_some()) =>
        {
            let list = list.iter().map(|item| parsed(item, expr).unwrap_or_else(|| item.clone()));
            Some(Expr::clone(expr).in_list(list.collect(), *negated))
        }
        _ => None,
    }
}
