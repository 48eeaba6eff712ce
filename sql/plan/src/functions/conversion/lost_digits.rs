//! Finds the strings that an implicit cast to an exact number would round, such as `'5.4'` for an INT.

use arrow::{
    array::{Array, ArrayRef, AsArray as _},
    compute::{filter, is_not_null},
    datatypes::DataType,
};
use datafusion::common::Result;

use super::decimal::fraction_digits;
use crate::functions::argument::Text;

/// Returns whether a string in `column`, at any depth, has more digits after the point than `target` keeps.
pub fn loses_digits(column: &ArrayRef, target: &DataType) -> Result<bool> {
    if column.data_type().is_nested() && column.data_type() != target {
        // The children of a NULL may hold anything.
        return children_lose_digits(&filter(column, &is_not_null(column)?)?, target);
    }
    let scale = match target {
        _ if !column.data_type().is_string() => return Ok(false),
        DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale) => i64::from(*scale),
        _ if target.is_integer() => 0,
        _ => return Ok(false),
    };
    let texts = Text::of(column)?;
    Ok((0..column.len()).filter_map(|row| texts.get(row)).any(|text| fraction_digits(text) > scale))
}

fn children_lose_digits(column: &ArrayRef, target: &DataType) -> Result<bool> {
    let used = |offsets: &[i32], elements: &dyn Array| {
        let start = offsets[0] as usize;
        elements.slice(start, offsets[column.len()] as usize - start)
    };
    match (column.data_type(), target) {
        (DataType::List(_), DataType::List(item)) => {
            let lists = column.as_list::<i32>();
            loses_digits(&used(lists.offsets(), lists.values()), item.data_type())
        }
        (DataType::Map(..), DataType::Map(entry, _)) => {
            let maps = column.as_map();
            loses_digits(&used(maps.offsets(), maps.entries()), entry.data_type())
        }
        (DataType::Struct(_), DataType::Struct(fields)) => {
            let mut children = column.as_struct().columns().iter().zip(fields);
            children.try_fold(false, |any, (child, field)| Ok(any || loses_digits(child, field.data_type())?))
        }
        _ => Ok(false),
    }
}
