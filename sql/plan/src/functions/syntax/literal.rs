//! Gives literals Flink's types: `1` is an INT, `1e3` is a DOUBLE, and the precision of `TIMESTAMP '...'`
//! follows the number of fractional digits.

use sqlparser::ast::{
    CastKind, DataType, ExactNumberInfo, Expr, Ident, TypedString, Value, ValueWithSpan, WindowFrame,
    WindowFrameBound,
};

use super::{
    cast::{has_parameters, sql_type},
    text,
};
use crate::sql_type::SqlType;

/// Wraps a numeric literal in a cast to its Flink type. The planner folds the cast away.
pub fn type_number(expr: &mut Expr) {
    let Expr::Value(ValueWithSpan { value: Value::Number(number, _), .. }) = &*expr else { return };
    if number.parse::<i32>().is_ok() {
        *expr = cast(expr.clone(), DataType::Int(None));
    } else if number.contains(['e', 'E']) {
        // Cast from a string. The planner would parse a number as a decimal, which cannot hold `1e308`.
        *expr = cast(text(number.clone()), DataType::Double(ExactNumberInfo::None));
    }
}

/// Types the minimum INT and BIGINT literals, which would be out of range without their minus sign.
pub fn type_min_integer(expr: &mut Expr) {
    let Expr::UnaryOp { expr: number, .. } = &*expr else { return };
    let Expr::Value(ValueWithSpan { value: Value::Number(number, _), .. }) = &**number else { return };
    let data_type = match number.as_str() {
        "2147483648" => DataType::Int(None),
        "9223372036854775808" => DataType::BigInt(None),
        _ => return,
    };
    *expr = cast(text(format!("-{number}")), data_type);
}

/// Undoes [`type_number`] in clauses that need a bare number, such as `LIMIT 5` and `ORDER BY 1`.
pub fn untype_number(expr: &mut Expr) {
    let Expr::Cast { expr: inner, data_type: DataType::Int(None), .. } = expr else { return };
    if matches!(&**inner, Expr::Value(ValueWithSpan { value: Value::Number(..), .. })) {
        *expr = (**inner).clone();
    }
}

/// Makes a BIGINT of Hive's `1000L` as an operand, where an INT could overflow. Alone it stays an INT, which
/// fits more columns and parameters.
pub fn widen_long(operand: &mut Expr) {
    match operand {
        Expr::Nested(inner) | Expr::UnaryOp { expr: inner, .. } => widen_long(inner),
        Expr::Cast { expr, data_type, .. }
            if *data_type == DataType::Int(None)
                && matches!(**expr, Expr::Value(ValueWithSpan { value: Value::Number(_, true), .. })) =>
        {
            *data_type = DataType::BigInt(None);
        }
        _ => {}
    }
}

/// Makes bare numbers of the offsets in `ROWS BETWEEN 2 PRECEDING AND CAST(2 AS BIGINT) FOLLOWING`.
pub fn untype_frame(frame: &mut WindowFrame) {
    for bound in [Some(&mut frame.start_bound), frame.end_bound.as_mut()].into_iter().flatten() {
        if let WindowFrameBound::Preceding(Some(rows)) | WindowFrameBound::Following(Some(rows)) = bound
            && !matches!(**rows, Expr::Value(_))
            && let Some(number) = number_of(rows)
        {
            **rows = Expr::value(Value::Number(number, false));
        }
    }
}

/// Evaluates the casts around a literal. Returns `None` for a negative number, or one that an exact type cuts.
fn number_of(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Nested(inner) => number_of(inner),
        Expr::Value(ValueWithSpan {
            value: Value::Number(number, _) | Value::SingleQuotedString(number),
            ..
        }) => number.parse().is_ok_and(|value: f64| value >= 0.0).then(|| number.clone()),
        Expr::Cast { expr, data_type, .. } => {
            let number = number_of(expr)?;
            let fits = match sql_type(data_type)? {
                SqlType::Float => return Some(f64::from(number.parse::<f32>().ok()?).to_string()),
                SqlType::Double => return Some(number.parse::<f64>().ok()?.to_string()),
                SqlType::TinyInt => number.parse::<i8>().is_ok(),
                SqlType::SmallInt => number.parse::<i16>().is_ok(),
                SqlType::Int => number.parse::<i32>().is_ok(),
                SqlType::BigInt => number.parse::<i64>().is_ok(),
                SqlType::Decimal(precision, scale) => {
                    let (whole, fraction) = number.split_once('.').unwrap_or((number.as_str(), ""));
                    !number.contains(char::is_alphabetic)
                        && fraction.trim_end_matches('0').len() <= scale as usize
                        && whole.trim_start_matches('0').len() + scale as usize <= precision as usize
                }
                _ => false,
            };
            fits.then_some(number)
        }
        _ => None,
    }
}

/// Converts a literal such as `TIMESTAMP '2020-01-05 10:11:12.5'` or `DECIMAL '1.5'` into a cast to a type
/// that holds its digits.
pub fn as_cast(literal: &TypedString) -> Option<Expr> {
    let Value::SingleQuotedString(text) = &literal.value.value else { return None };
    let data_type = match literal.data_type {
        DataType::Timestamp(digits, zone) => DataType::Timestamp(digits.or(Some(second_digits(text))), zone),
        DataType::Time(digits, zone) => DataType::Time(digits.or(Some(second_digits(text))), zone),
        DataType::Decimal(ExactNumberInfo::None)
        | DataType::Dec(ExactNumberInfo::None)
        | DataType::Numeric(ExactNumberInfo::None) => DataType::Decimal(decimal_digits(text)?),
        _ if has_parameters(&literal.data_type) => literal.data_type.clone(),
        _ => return None,
    };
    Some(cast(Expr::Value(literal.value.clone()), data_type))
}

/// Converts the text of a `TIMESTAMP WITH LOCAL TIME ZONE` literal into a cast.
pub fn instant(written: String) -> Expr {
    let name = vec![Ident::new("TIMESTAMP_LTZ")];
    let digits = second_digits(&written).to_string();
    cast(text(written), DataType::Custom(name.into(), vec![digits]))
}

/// Returns the precision and scale of a number, unless the default DECIMAL(10, 0) holds it.
fn decimal_digits(text: &str) -> Option<ExactNumberInfo> {
    let number = text.trim().trim_start_matches(['+', '-', '0']);
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let exponent = i64::from(exponent.parse::<i32>().ok()?);
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let whole = (whole.len() as i64 + exponent).clamp(0, 38);
    let scale = (fraction.len() as i64 - exponent).clamp(0, 38 - whole);
    (scale > 0 || whole > 10).then_some(ExactNumberInfo::PrecisionAndScale((whole + scale) as u64, scale))
}

fn second_digits(text: &str) -> u64 {
    text.trim().rsplit_once('.').map_or(0, |(_, fraction)| fraction.len().min(9) as u64)
}

/// Builds a `CAST`.
pub fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr), data_type, array: false, format: None }
}
