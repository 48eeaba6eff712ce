//! Estimates the fraction of rows that a condition keeps. Values are taken to be spread evenly, and columns to
//! be independent.

use datafusion::{
    logical_expr::Operator,
    physical_expr::{
        PhysicalExprRef,
        expressions::{BinaryExpr, Column, InListExpr, IsNotNullExpr, LikeExpr, Literal, NotExpr},
        split_conjunction,
        utils::collect_columns,
    },
};

use super::column_values::{ColumnValues, number};

/// The guess for `=` and `LIKE` if the column's values are not known.
const EQUALITY: f64 = 0.1;
/// The guess for any other condition.
const OTHER: f64 = 1.0 / 3.0;
/// Guesses multiply to no less than this, because a build side that is larger than expected costs the most.
const GUESSES_MIN: f64 = 0.01;

enum Fraction {
    Derived(f64),
    Guessed(f64),
}

/// Returns the fraction, and narrows `columns` down to the values that pass.
pub fn selectivity(condition: &PhysicalExprRef, columns: &mut [ColumnValues]) -> f64 {
    let (mut derived, mut guessed) = (1.0, 1.0);
    for part in split_conjunction(condition) {
        let kept = match fraction(part, columns) {
            Fraction::Derived(kept) => {
                derived *= kept;
                kept
            }
            Fraction::Guessed(kept) => {
                guessed *= kept;
                kept
            }
        };
        if let [only] = Vec::from_iter(collect_columns(part)).as_slice() {
            let column = &mut columns[only.index()];
            column.allowed = (column.allowed * kept).max(1.0);
        }
    }
    derived * f64::max(guessed, GUESSES_MIN)
}

fn fraction(condition: &PhysicalExprRef, columns: &mut [ColumnValues]) -> Fraction {
    let apart = |condition| selectivity(condition, &mut columns.to_vec());
    if let Some(binary) = condition.downcast_ref::<BinaryExpr>() {
        return match binary.op() {
            Operator::Or => Fraction::Derived((apart(binary.left()) + apart(binary.right())).min(1.0)),
            Operator::NotEq | Operator::IsDistinctFrom => Fraction::Guessed(1.0 - EQUALITY),
            Operator::Eq | Operator::IsNotDistinctFrom if collect_columns(binary.right()).is_empty() => {
                one_of(binary.left(), 1, columns)
            }
            _ => within_bound(binary, columns).map_or(Fraction::Guessed(OTHER), Fraction::Derived),
        };
    }
    if let Some(list) = condition.downcast_ref::<InListExpr>() {
        return if list.negated() {
            Fraction::Guessed(1.0 - OTHER)
        } else {
            one_of(list.expr(), list.len(), columns)
        };
    }
    Fraction::Guessed(match condition.downcast_ref::<LikeExpr>() {
        Some(like) if like.negated() => 1.0 - EQUALITY,
        Some(_) => EQUALITY,
        None if condition.is::<IsNotNullExpr>() => 1.0,
        None if condition.is::<NotExpr>() => 1.0 - OTHER,
        None => OTHER,
    })
}

/// Estimates that `value` equals one of `count` constants.
fn one_of(value: &PhysicalExprRef, count: usize, columns: &[ColumnValues]) -> Fraction {
    match value.downcast_ref::<Column>().map(|column| &columns[column.index()]) {
        Some(column) if column.bounds.is_some() => {
            Fraction::Derived((count as f64 / column.allowed).min(1.0))
        }
        _ => Fraction::Guessed((count as f64 * EQUALITY).min(OTHER)),
    }
}

/// Estimates the comparison of a column with a literal, and moves the column's bound there.
fn within_bound(comparison: &BinaryExpr, columns: &mut [ColumnValues]) -> Option<f64> {
    let column = &mut columns[comparison.left().downcast_ref::<Column>()?.index()];
    let (bound, (min, max)) =
        (number(comparison.right().downcast_ref::<Literal>()?.value())?, column.bounds?);
    let (low, high) = match comparison.op() {
        Operator::Lt => (min, max.min(bound - 1.0)),
        Operator::LtEq => (min, max.min(bound)),
        Operator::Gt => (min.max(bound + 1.0), max),
        Operator::GtEq => (min.max(bound), max),
        _ => return None,
    };
    column.bounds = Some((low, high));
    Some((high - low + 1.0).max(1.0) / (max - min + 1.0).max(1.0))
}
