//! The result type of `LAG` and `LEAD` with a default. It is the value's type, unless that would drop digits of
//! the default, as `INT` does for 0.5 and `DATE` for a time of day.

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, TimeUnit},
};
use datafusion::{
    common::{Result, ScalarValue, exec_err},
    logical_expr::{Expr, expr::Cast},
};

use crate::{
    bare_expr::unaliased,
    functions::{
        argument::{Call, type_name},
        collection::common_type,
        conversion::{Session, cast, loses_digits},
        zone::Zone,
    },
};

/// The default of one call.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum ShiftDefault {
    Constant(ScalarValue),
    Computed,
}

impl ShiftDefault {
    /// Returns the type of the result, if the value's type cannot hold the default.
    pub(super) fn wider_type(&self, value: &DataType, default: &DataType) -> Option<DataType> {
        let has_more_digits = fraction_digits(default)? > fraction_digits(value)?;
        let is_changed = match self {
            _ if value.is_floating() || value.is_numeric() != default.is_numeric() => false,
            Self::Constant(given) => {
                let restored = given.cast_to(value).and_then(|cast| cast.cast_to(&given.data_type()));
                restored.ok().as_ref() != Some(given)
            }
            Self::Computed => has_more_digits,
        };
        common_type(&[value.clone(), default.clone()]).filter(|_| is_changed)
    }
}

/// `shifted_number(string, NULL of a number type)`: converts the result of a call whose default is a string.
pub fn shifted_number(call: &Call) -> Result<ArrayRef> {
    let texts = call.column(0)?;
    let strict = Session { zone: Zone::UTC, lenient: false };
    let numbers = cast(&texts, call.return_type, &strict)?;
    if loses_digits(&texts, call.return_type)? || numbers.null_count() > texts.null_count() {
        return exec_err!(
            "the STRING default of LAG or LEAD would lose digits in {}; cast the value to a type that holds them",
            type_name(call.return_type)
        );
    }
    Ok(numbers)
}

fn fraction_digits(data_type: &DataType) -> Option<i8> {
    match data_type {
        DataType::Date32 => Some(i8::MIN),
        DataType::Timestamp(unit, _) | DataType::Time32(unit) | DataType::Time64(unit) => Some(match unit {
            TimeUnit::Second => 0,
            TimeUnit::Millisecond => 3,
            TimeUnit::Microsecond => 6,
            TimeUnit::Nanosecond => 9,
        }),
        DataType::Decimal128(_, scale) => Some(*scale),
        DataType::Float32 | DataType::Float64 => Some(i8::MAX),
        other => other.is_integer().then_some(0),
    }
}

/// Returns the value of a literal with any signs and casts, which the optimizer has not folded yet.
pub fn constant(expr: &Expr) -> Option<ScalarValue> {
    match unaliased(expr) {
        Expr::Literal(value, _) => Some(value.clone()),
        Expr::Negative(operand) => constant(operand)?.arithmetic_negate().ok(),
        Expr::Cast(Cast { expr, field }) => constant(expr)?.cast_to(field.data_type()).ok(),
        _ => None,
    }
}
