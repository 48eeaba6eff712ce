//! Keeps the parts of a cast's type that DataFusion's planner would lose.

use std::ops::ControlFlow;

use sqlparser::ast::{
    BinaryOperator::{Divide, Minus, Multiply, Plus},
    CastKind, CharacterLength, DataType, ExactNumberInfo, Expr, FunctionArg, FunctionArgExpr,
    FunctionArguments, Query, SetExpr, TimezoneInfo, Value, Values, VisitMut, VisitorMut,
};

use super::{call, literal, text};
use crate::{sql_type::SqlType, walk};

/// The function that enforces the length or precision of a cast.
pub const FIT: &str = "fit_type";

/// Returns the SQL type that an AST type names. The dialect passes types that `sqlparser` does not know as a
/// single quoted identifier.
pub fn sql_type(data_type: &DataType) -> Option<SqlType> {
    match data_type {
        DataType::Custom(name, modifiers) if modifiers.is_empty() && name.0.len() == 1 => {
            name.0[0].as_ident()?.value.parse().ok()
        }
        other => other.to_string().parse().ok(),
    }
}

/// Wraps a cast in the call that enforces its length or precision.
pub fn enforce_limits(cast: &mut Expr) {
    let Expr::Cast { data_type, kind, expr, .. } = &mut *cast else { return };
    // The dialects that have `::` do not share Flink's defaults, such as one character for `CHAR`.
    if *kind == CastKind::DoubleColon && !has_parameters(data_type) {
        return;
    }
    match *data_type {
        DataType::Float(ExactNumberInfo::Precision(bits)) if bits > u64::from(f32::MANTISSA_DIGITS) => {
            *data_type = DataType::Double(ExactNumberInfo::None);
        }
        DataType::String(Some(length)) => {
            *data_type = DataType::Varchar(Some(CharacterLength::IntegerLength { length, unit: None }));
        }
        _ => {}
    }
    let Some(target) = sql_type(data_type) else { return };
    // The precision of a typed NULL counts, unlike that of the casts which coercion puts around a bare one.
    let is_null = matches!(&**expr, Expr::Value(literal) if literal.value == Value::Null);
    if target.has_limits() || is_null && target.second_digits().is_some() {
        *cast = call(FIT, [cast.clone(), text(target.to_string())]);
    }
}

/// Returns whether the type is written with a length or a precision.
pub fn has_parameters(data_type: &DataType) -> bool {
    data_type.to_string().contains('(')
}

/// Casts the decimals in a column of `VALUES` to DOUBLE if it also has a floating-point number. DataFusion's
/// planner would cast the other way. The literals must be typed already.
pub fn unify_values(tree: &mut impl VisitMut) {
    let _: ControlFlow<()> = walk::nodes_mut(tree, &mut ValuesUnifier);
}

struct ValuesUnifier;

impl VisitorMut for ValuesUnifier {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let mut bodies = vec![&mut *query.body];
        while let Some(body) = bodies.pop() {
            match body {
                SetExpr::SetOperation { left, right, .. } => bodies.extend([&mut **left, &mut **right]),
                SetExpr::Values(values) => {
                    unify_columns(values);
                    unify_times(values);
                    mark_cases(values);
                    mark_decimal_casts(values);
                }
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }
}

fn unify_columns(values: &mut Values) {
    for column in 0..values.rows.first().map_or(0, |row| row.len()) {
        if values.rows.iter().all(|row| row.get(column).and_then(fraction) != Some(Fraction::Floating)) {
            continue;
        }
        let cells = values.rows.iter_mut().filter_map(|row| row.get_mut(column));
        for cell in cells.filter(|cell| fraction(cell) == Some(Fraction::Decimal)) {
            *cell = literal::cast(cell.clone(), DataType::Double(ExactNumberInfo::None));
        }
    }
}

/// Casts the times in a column to the highest precision among them. DataFusion finds no common type for two units.
fn unify_times(values: &mut Values) {
    for column in 0..values.rows.first().map_or(0, |row| row.len()) {
        let Some(most) = values.rows.iter().filter_map(|row| time_digits(row.get(column)?)).max() else {
            continue;
        };
        let stored = SqlType::Time(most).to_arrow();
        for cell in values.rows.iter_mut().filter_map(|row| row.get_mut(column)) {
            if time_digits(cell).is_some_and(|digits| SqlType::Time(digits).to_arrow() != stored) {
                *cell = literal::cast(cell.clone(), DataType::Time(Some(most.into()), TimezoneInfo::None));
                enforce_limits(cell);
            }
        }
    }
}

fn time_digits(expr: &Expr) -> Option<u8> {
    match expr {
        Expr::Nested(inner) => time_digits(inner),
        Expr::Cast { data_type, .. } if let Some(SqlType::Time(digits)) = sql_type(data_type) => Some(digits),
        Expr::Function(function)
            if function.name.to_string() == FIT
                && let FunctionArguments::List(list) = &function.args
                && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(cast))) = list.args.first() =>
        {
            time_digits(cast)
        }
        _ => None,
    }
}

/// The planner casts each cell to a type that it derives from only the first branch of a `CASE`. The mark lets
/// `FloatRules` tell that cast from a written one, and replace it.
fn mark_cases(values: &mut Values) {
    let find_case = |expr: &Expr| match expr {
        Expr::Case { .. } => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    for cell in values.rows.iter_mut().flat_map(|row| row.iter_mut()) {
        if walk::expressions(&*cell, find_case).is_break() {
            *cell = call("opaque", [cell.clone()]);
        }
    }
}

/// `CommonDecimals` takes the outermost cast of a cell for the planner's, and makes it fail on overflow. A written
/// cast must give NULL, so it is repeated.
fn mark_decimal_casts(values: &mut Values) {
    for cell in values.rows.iter_mut().flat_map(|row| row.iter_mut()) {
        let mut written = &*cell;
        while let Expr::Nested(inner) = written {
            written = inner;
        }
        if let Expr::Cast { data_type, .. } = written
            && matches!(sql_type(data_type), Some(SqlType::Decimal(38, _)))
        {
            *cell = literal::cast(cell.clone(), data_type.clone());
        }
    }
}

/// The kinds of number that can have a fraction. In arithmetic, the greater one wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Fraction {
    Decimal,
    Floating,
}

fn fraction(expr: &Expr) -> Option<Fraction> {
    match expr {
        Expr::Nested(expr) | Expr::UnaryOp { expr, .. } => fraction(expr),
        Expr::BinaryOp { left, op: Plus | Minus | Multiply | Divide, right } => {
            fraction(left).max(fraction(right))
        }
        Expr::Value(literal) => matches!(&literal.value, Value::Number(digits, _) if digits.contains('.'))
            .then_some(Fraction::Decimal),
        Expr::Cast { data_type, .. } => match sql_type(data_type)? {
            SqlType::Float | SqlType::Double => Some(Fraction::Floating),
            SqlType::Decimal(..) => Some(Fraction::Decimal),
            _ => None,
        },
        _ => None,
    }
}
