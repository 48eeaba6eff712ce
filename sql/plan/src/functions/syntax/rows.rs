//! The AST pass for rows: `(a, b)` as a constructor, comparisons of two constructors, and `.field` after any
//! expression.

use std::{
    mem::{replace, take},
    ops::ControlFlow,
};

use sqlparser::ast::{
    AccessExpr, BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Query,
    SetExpr, UnaryOperator, Value, VisitorMut,
};

use super::{IS_DISTINCT, IS_NOT_DISTINCT, call, text};
use crate::walk;

/// The DataFusion function that builds a row from alternating names and values.
const CONSTRUCTOR: &str = "named_struct";

/// Builds `ROW(a, b, ...)`, whose fields are named `EXPR$0`, `EXPR$1` and so on.
pub fn row(fields: Vec<Expr>) -> Expr {
    let named = fields.into_iter().enumerate();
    call(CONSTRUCTOR, named.flat_map(|(position, field)| [text(format!("EXPR${position}")), field]))
}

/// Returns the fields of a row constructor, or `None` for any other expression.
pub fn row_fields(expr: &Expr) -> Option<Vec<&Expr>> {
    match expr {
        Expr::Nested(inner) => row_fields(inner),
        Expr::Function(Function { name, args: FunctionArguments::List(list), .. })
            if name.to_string() == CONSTRUCTOR =>
        {
            let values = list.args.iter().skip(1).step_by(2).map(|argument| match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
                _ => None,
            });
            values.collect()
        }
        _ => None,
    }
}

/// Runs after the other rewrites, which consume the lists that are not rows, such as those of `OVERLAPS`.
pub struct RowRewriter;

impl VisitorMut for RowRewriter {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if let SetExpr::Values(values) = &mut *query.body {
            for column in 0..values.rows.first().map_or(0, |row| row.content.len()) {
                align_cells(values.rows.iter_mut().filter_map(|row| row.content.get_mut(column)).collect());
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let replacement = match expr {
            Expr::Tuple(fields) if !fields.is_empty() => Some(row(take(fields))),
            Expr::BinaryOp { left, op, right } => compare(left, op, right),
            Expr::IsDistinctFrom(left, right) => Some(operator(left, IS_DISTINCT, right)),
            Expr::IsNotDistinctFrom(left, right) => Some(operator(left, IS_NOT_DISTINCT, right)),
            Expr::InList { expr, list, negated } => is_in(expr, list, *negated),
            Expr::CompoundFieldAccess { root, access_chain } => {
                quote_fields(root, access_chain);
                None
            }
            _ => None,
        };
        if let Some(replacement) = replacement {
            *expr = replacement;
        }
        ControlFlow::Continue(())
    }
}

/// DataFusion lets our planners see only what the syntax tree has as a binary operator.
fn operator(left: &mut Expr, name: &str, right: &mut Expr) -> Expr {
    let taken = |operand: &mut Expr| Box::new(replace(operand, Expr::value(Value::Null)));
    Expr::BinaryOp { left: taken(left), op: BinaryOperator::Custom(name.to_owned()), right: taken(right) }
}

/// Gives the rows in a column of `VALUES` the field names of the first, because DataFusion refuses to mix
/// `ROW(1)` and `CAST(NULL AS ROW<a INT>)`.
fn align_cells(mut cells: Vec<&mut Expr>) {
    let names_fields = |expr: &Expr| match expr {
        Expr::Cast { data_type, .. } if data_type.to_string().contains("ROW<") => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    if cells.iter().all(|cell| walk::expressions(&**cell, names_fields).is_continue()) {
        return;
    }
    cells.retain(|cell| !matches!(cell, Expr::Value(literal) if literal.value == Value::Null));
    let Some((first, others)) = cells.split_first_mut() else { return };
    for cell in others {
        **cell = call("rename_fields", [cell.clone(), first.clone()]);
    }
}

/// Turns the field names of an access chain into strings, as DataFusion requires. The names before the first
/// subscript stay, because they may be those of a table and a column.
fn quote_fields(root: &Expr, chain: &mut [AccessExpr]) {
    let mut is_name = matches!(root, Expr::Identifier(_));
    for access in chain {
        match access {
            AccessExpr::Dot(Expr::Identifier(_)) if is_name => {}
            AccessExpr::Dot(Expr::Identifier(field)) => *access = AccessExpr::Dot(text(&field.value)),
            _ => is_name = false,
        }
    }
}

/// Compares two constructors field by field, so that a NULL field can make the result unknown and a join gets
/// one key per field. Flink does not expand `<>`: it compares whole rows, in which NULL equals NULL.
fn compare(left: &Expr, operator: &BinaryOperator, right: &Expr) -> Option<Expr> {
    use BinaryOperator::{And, Eq, Gt, GtEq, Lt, LtEq, Or};
    let (left, right) = (row_fields(left)?, row_fields(right)?);
    if left.len() != right.len() {
        return None;
    }
    let field = |index: usize, operator: &BinaryOperator| {
        let (left, right) = (left[index], right[index]);
        compare(left, operator, right).unwrap_or_else(|| binary(left.clone(), operator, right.clone()))
    };
    let strict = match operator {
        Eq => return balanced((0..left.len()).map(|index| field(index, &Eq)).collect(), &And),
        Lt | LtEq => Lt,
        Gt | GtEq => Gt,
        _ => return None,
    };
    let last = left.len().checked_sub(1)?;
    Some((0..last).rfold(field(last, operator), |rest, index| {
        binary(field(index, &strict), &Or, binary(field(index, &Eq), &And, rest))
    }))
}

/// Expands `(a, b) [NOT] IN ((1, 2), ...)`.
fn is_in(value: &Expr, list: &[Expr], negated: bool) -> Option<Expr> {
    let tests = list.iter().map(|member| compare(value, &BinaryOperator::Eq, member));
    let any = balanced(tests.collect::<Option<_>>()?, &BinaryOperator::Or)?;
    Some(if negated { Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(any) } } else { any })
}

/// Joins conditions into a tree of minimal depth, because planning time grows quadratically with the depth.
fn balanced(mut conditions: Vec<Expr>, operator: &BinaryOperator) -> Option<Expr> {
    if conditions.len() <= 1 {
        return conditions.pop();
    }
    let second = conditions.split_off(conditions.len() / 2);
    Some(binary(balanced(conditions, operator)?, operator, balanced(second, operator)?))
}

fn binary(left: Expr, operator: &BinaryOperator, right: Expr) -> Expr {
    Expr::Nested(Box::new(Expr::BinaryOp {
        left: Box::new(left),
        op: operator.clone(),
        right: Box::new(right),
    }))
}
