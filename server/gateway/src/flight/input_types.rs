//! Fits a client's values to the type of the column that they are written to.
//!
//! Python's integers arrive with 64 bits, or as floats if pandas has a NULL among them, and `INSERT` refuses both
//! for a narrower column. It does narrow a decimal or a float, but writes NULL or infinity for one that is too
//! large. It takes the fields of a row by position, whereas a dictionary's keys come in any order.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _},
    compute::{CastOptions, cast_with_options},
    datatypes::{DataType, Field, FieldRef, Fields, Float64Type},
};
use thalweg_plan::sql_type::SqlType;

use crate::error::{Error, Result};

/// Converts whole numbers to the integer types of `target`, and puts the fields of rows in its order. Fails if a
/// number is out of the target's range.
pub fn fitted(values: &ArrayRef, target: Option<&SqlType>, what: &str) -> Result<ArrayRef> {
    let Some(target) = target else { return Ok(values.clone()) };
    let refusal =
        |found: &str| Error::bad_request("sql-invalid", format!("{what} has {found} its column, {target}"));
    let data_type = match values.as_primitive_opt::<Float64Type>() {
        Some(floats) if target.to_arrow().is_integer() => {
            if floats.iter().flatten().any(|value| value.fract().abs() > 0.0) {
                return Err(refusal("a fraction: round it for"));
            }
            target.to_arrow()
        }
        _ => fitted_type(values.data_type(), target),
    };
    checked_cast(values, &data_type)
        .filter(|converted| is_in_range(converted, target))
        .ok_or_else(|| refusal("a value beyond the range of"))
}

fn fitted_type(source: &DataType, target: &SqlType) -> DataType {
    match (source, target) {
        (DataType::List(item), _) => DataType::List(fitted_child(item, target, 0)),
        (DataType::LargeList(item), _) => DataType::LargeList(fitted_child(item, target, 0)),
        (DataType::FixedSizeList(item, size), _) => {
            DataType::FixedSizeList(fitted_child(item, target, 0), *size)
        }
        (DataType::Map(entries, is_sorted), SqlType::Map(..)) => {
            DataType::Map(fitted_field(entries, target), *is_sorted)
        }
        (DataType::Struct(fields), _) => {
            let ordered = by_name(fields, target).unwrap_or_else(|| fields.to_vec());
            let children = ordered.iter().enumerate().map(|(at, field)| fitted_child(field, target, at));
            DataType::Struct(children.collect())
        }
        _ if source.is_integer() && target.to_arrow().is_integer() => target.to_arrow(),
        _ => source.clone(),
    }
}

fn fitted_child(field: &FieldRef, parent: &SqlType, position: usize) -> FieldRef {
    parent.child(position).map_or_else(|| field.clone(), |target| fitted_field(field, target))
}

fn fitted_field(field: &FieldRef, target: &SqlType) -> FieldRef {
    Arc::new(Field::clone(field).with_data_type(fitted_type(field.data_type(), target)))
}

/// Returns the fields in the target's order, if both have the same names. Arrow's cast then moves their values.
fn by_name(fields: &Fields, target: &SqlType) -> Option<Vec<FieldRef>> {
    match target {
        SqlType::Row(wanted) if wanted.len() == fields.len() => {
            wanted.iter().map(|field| fields.find(&field.name).map(|(_, found)| found.clone())).collect()
        }
        _ => None,
    }
}

fn is_in_range(values: &ArrayRef, target: &SqlType) -> bool {
    let children = match values.data_type() {
        DataType::List(_) => vec![values.as_list::<i32>().values().clone()],
        DataType::LargeList(_) => vec![values.as_list::<i64>().values().clone()],
        DataType::FixedSizeList(..) => vec![values.as_fixed_size_list().values().clone()],
        DataType::Map(..) => values.as_map().entries().columns().to_vec(),
        DataType::Struct(_) => values.as_struct().columns().to_vec(),
        DataType::Dictionary(..) => return is_in_range(values.as_any_dictionary().values(), target),
        DataType::Float64 if *target == SqlType::Float => {
            let mut floats = values.as_primitive::<Float64Type>().iter().flatten();
            return floats.all(|value| (value as f32).is_finite() == value.is_finite());
        }
        other if other.is_numeric() && matches!(target, SqlType::Decimal(..)) => {
            return checked_cast(values, &target.to_arrow()).is_some();
        }
        _ => return true,
    };
    children.iter().zip(target.children()).all(|(values, element)| is_in_range(values, &element.sql_type))
}

fn checked_cast(values: &ArrayRef, target: &DataType) -> Option<ArrayRef> {
    cast_with_options(values, target, &CastOptions { safe: false, ..CastOptions::default() }).ok()
}
