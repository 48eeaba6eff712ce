//! Fits a client's numbers to the column that they are written to.
//!
//! Python has one integer type, which ADBC sends with 64 bits, and `INSERT` narrows no integer by itself. It
//! does narrow a decimal, but writes NULL for one that is too large.

use arrow::{
    array::{ArrayRef, AsArray as _},
    compute::{CastOptions, cast_with_options},
    datatypes::DataType,
};
use thalweg_plan::sql_type::SqlType;

use crate::error::{Error, Result};

/// Converts integers to an integer `target`, and leaves other values as they are. Fails if a number is out of
/// the target's range.
pub fn fitted(values: &ArrayRef, target: Option<&SqlType>, what: &str) -> Result<ArrayRef> {
    let Some(target) = target else { return Ok(values.clone()) };
    let fitted = match values.data_type().is_integer() && target.to_arrow().is_integer() {
        true => checked_cast(values, target),
        false => decimals_fit(values, target).then(|| values.clone()),
    };
    fitted.ok_or_else(|| {
        Error::bad_request(
            "sql-invalid",
            format!("{what} has a value beyond the range of its column, {target}"),
        )
    })
}

fn decimals_fit(values: &ArrayRef, target: &SqlType) -> bool {
    let children = match values.data_type() {
        DataType::List(_) => vec![values.as_list::<i32>().values().clone()],
        DataType::LargeList(_) => vec![values.as_list::<i64>().values().clone()],
        DataType::FixedSizeList(..) => vec![values.as_fixed_size_list().values().clone()],
        DataType::Map(..) => values.as_map().entries().columns().to_vec(),
        DataType::Struct(_) => values.as_struct().columns().to_vec(),
        DataType::Dictionary(..) => return decimals_fit(values.as_any_dictionary().values(), target),
        other if other.is_numeric() && matches!(target, SqlType::Decimal(..)) => {
            return checked_cast(values, target).is_some();
        }
        _ => return true,
    };
    children.iter().zip(target.children()).all(|(values, element)| decimals_fit(values, &element.sql_type))
}

fn checked_cast(values: &ArrayRef, target: &SqlType) -> Option<ArrayRef> {
    cast_with_options(values, &target.to_arrow(), &CastOptions { safe: false, ..CastOptions::default() }).ok()
}
