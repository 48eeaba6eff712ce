//! Operator precedence where Flink's differs from `sqlparser`'s. From the tightest: `BETWEEN`, `IN` and
//! `LIKE`; comparisons and `IS DISTINCT FROM`; `IS NULL` and the other `IS` tests; `NOT`; `AND`; `OR`.

use sqlparser::{
    ast::Expr,
    dialect::{Dialect as _, GenericDialect, Precedence},
    parser::{Parser, ParserError},
};
use thalweg_plan::words::{peek_words, take_words};

const DISTINCT: &[&str] = &["IS", "DISTINCT", "FROM"];
const NOT_DISTINCT: &[&str] = &["IS", "NOT", "DISTINCT", "FROM"];

/// Returns how tightly a class of operators binds.
pub(super) fn of(class: Precedence) -> u8 {
    match class {
        Precedence::Like => GenericDialect.prec_value(Precedence::Between),
        Precedence::Eq => GenericDialect.prec_value(Precedence::Is) + 1,
        class => GenericDialect.prec_value(class),
    }
}

/// Returns the precedence of `IS [NOT] DISTINCT FROM` if that is the next operator.
pub(super) fn of_distinct_from(parser: &Parser<'_>) -> Option<u8> {
    (peek_words(parser, DISTINCT) || peek_words(parser, NOT_DISTINCT)).then(|| of(Precedence::Eq))
}

/// Parses `IS [NOT] DISTINCT FROM`. `sqlparser` takes all the rest of the expression as the right operand.
pub(super) fn distinct_from(parser: &mut Parser<'_>, left: &Expr) -> Option<Result<Expr, ParserError>> {
    let test = if take_words(parser, DISTINCT) {
        Expr::IsDistinctFrom
    } else if take_words(parser, NOT_DISTINCT) {
        Expr::IsNotDistinctFrom
    } else {
        return None;
    };
    Some(parser.parse_subexpr(of(Precedence::Eq)).map(|right| test(Box::new(left.clone()), Box::new(right))))
}
