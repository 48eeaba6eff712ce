//! Fits a client's integers to the column that they are written to.
//!
//! Python has one integer type, which ADBC sends with 64 bits, and `INSERT` narrows no value by itself.

use arrow::{
    array::ArrayRef,
    compute::{CastOptions, cast_with_options},
};
use thalweg_plan::sql_type::SqlType;

use crate::error::{Error, Result};

/// Converts integers to an integer `target`, or fails if one is out of its range. Other values stay as they are.
pub fn fitted(values: &ArrayRef, target: Option<&SqlType>, what: &str) -> Result<ArrayRef> {
    let target = target.filter(|target| values.data_type().is_integer() && target.to_arrow().is_integer());
    let Some(target) = target else { return Ok(values.clone()) };
    let strict = CastOptions { safe: false, ..CastOptions::default() };
    cast_with_options(values, &target.to_arrow(), &strict).map_err(|_| {
        Error::bad_request(
            "sql-invalid",
            format!("{what} has a value beyond the range of its column, {target}"),
        )
    })
}
