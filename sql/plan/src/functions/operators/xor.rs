//! Keeps `^` from dropping a fraction. DataFusion casts `1.5` to an integer in `1.5 ^ 2`, which is a power in
//! PostgreSQL and DuckDB.

use arrow::{
    array::{ArrayRef, AsArray as _},
    compute::cast,
    datatypes::{DataType, Float64Type},
};
use datafusion::{
    common::{DFSchema, Result, exec_err},
    logical_expr::Expr,
};

use super::floats::type_of;
use crate::functions::{
    argument::{Call, Kind},
    builtin::Builtin,
};

/// `xor_operand(number)`: returns a whole number as it is, and fails for any other.
pub const XOR_OPERAND: &str = "xor_operand";

pub(super) fn function() -> Builtin {
    Builtin::internal(XOR_OPERAND, whole_numbers)
        .takes(&[Kind::Any])
        .returns_by(|types| Ok(types.first().cloned().unwrap_or(DataType::Null)))
}

/// Wraps an operand in the check if its type can have a fraction.
pub(super) fn checked(operand: Expr, schema: &DFSchema) -> Expr {
    match type_of(&operand, schema) {
        DataType::Float32 | DataType::Float64 | DataType::Decimal128(_, 1..) => {
            function().into_udf().call(vec![operand])
        }
        _ => operand,
    }
}

fn whole_numbers(call: &Call) -> Result<ArrayRef> {
    let values = call.column(0)?;
    let doubles = cast(&values, &DataType::Float64)?;
    // A whole decimal with a large scale can miss its double by a rounding error.
    let has_fraction = |value: &f64| (value - value.round()).abs() > value.abs() * 4.0 * f64::EPSILON;
    match doubles.as_primitive::<Float64Type>().iter().flatten().find(has_fraction) {
        Some(value) => {
            exec_err!("`^` is the XOR of whole numbers, but was given {value}; for a power, use POWER")
        }
        None => Ok(values),
    }
}
