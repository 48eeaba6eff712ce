//! The logarithm functions. As in Java, they return -Infinity for zero and NaN for negative numbers.

use arrow::{array::ArrayRef, datatypes::Float64Type};
use datafusion::common::Result;

use super::simple::map_doubles;
use crate::functions::argument::{Call, numbers};

/// Implements the SQL function `LN(number)`.
pub fn ln(call: &Call) -> Result<ArrayRef> {
    map_doubles(call, f64::ln)
}

/// Implements the SQL function `LOG10(number)`.
pub fn log10(call: &Call) -> Result<ArrayRef> {
    map_doubles(call, f64::log10)
}

/// Implements the SQL function `LOG2(number)`.
pub fn log2(call: &Call) -> Result<ArrayRef> {
    map_doubles(call, f64::log2)
}

/// Implements the SQL function `LOG([base,] number)`.
pub fn log(call: &Call) -> Result<ArrayRef> {
    if !call.has(1) {
        return ln(call);
    }
    let (bases, values) = (call.doubles(0)?, call.doubles(1)?);
    numbers::<Float64Type>(call.rows, |row| {
        Ok(bases.get(row).zip(values.get(row)).map(|(base, value)| match base {
            2.0 => value.log2(),
            10.0 => value.log10(),
            _ => value.ln() / base.ln(),
        }))
    })
}
