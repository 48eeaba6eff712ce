//! Functions that inspect a collection: its size, its only element, searches, and `ARRAY_JOIN`.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, Int32Array, UInt32Array},
    compute::take,
    datatypes::{DataType, Int32Type},
};
use datafusion::common::{Result, exec_err};

use super::{keys::Keys, lists::Lists};
use crate::functions::{
    argument::{Call, Text, booleans, numbers, texts},
    conversion::Writer,
    zone::Zone,
};

/// Implements the SQL function `CARDINALITY(array | map)`.
pub fn cardinality(call: &Call) -> Result<ArrayRef> {
    let column = call.column(0)?;
    let offsets = match column.data_type() {
        DataType::Map(..) => column.as_map().value_offsets(),
        _ => column.as_list::<i32>().value_offsets(),
    };
    let lengths = offsets.windows(2).map(|ends| ends[1] - ends[0]).collect();
    Ok(Arc::new(Int32Array::new(lengths, column.nulls().cloned())))
}

/// Implements the SQL function `ELEMENT(array)`.
pub fn element(call: &Call) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0..1)?;
    let indices = (0..call.rows).map(|row| match lists.items(0, row) {
        Some(items) if items.len() > 1 => {
            exec_err!("ELEMENT takes an array of one element, this one has {}", items.len())
        }
        Some(items) => Ok(items.map(|index| index as u32).next()),
        None => Ok(None),
    });
    Ok(take(&lists.values, &indices.collect::<Result<UInt32Array>>()?, None)?)
}

/// Implements the SQL function `ARRAY_CONTAINS(array, element)`.
pub fn contains(call: &Call) -> Result<ArrayRef> {
    let found = find(call)?;
    booleans(call.rows, |row| Ok(found[row].map(|index| index > 0)))
}

/// Implements `ARRAY_POSITION(array, element)`. Returns NULL if the element is NULL.
pub fn position(call: &Call) -> Result<ArrayRef> {
    let (found, needles) = (find(call)?, call.column(1)?);
    let nulls = needles.nulls();
    numbers::<Int32Type>(call.rows, |row| {
        Ok(found[row].filter(|_| nulls.is_none_or(|nulls| nulls.is_valid(row))))
    })
}

/// Returns the 1-based position of the element in each row's array, or 0 if it is not found.
fn find(call: &Call) -> Result<Vec<Option<i32>>> {
    let lists = Lists::of(call, 0..1)?;
    let (elements, needles) = (lists.keys()?, Keys::of(&call.column(1)?)?);
    let find = |row: usize| {
        let index = elements.position(lists.items(0, row)?, needles.get(row));
        Some(index.map_or(0, |index| index as i32 + 1))
    };
    Ok((0..call.rows).map(find).collect())
}

/// Implements the SQL function `ARRAY_JOIN(array, delimiter [, null_replacement])`.
pub fn join(call: &Call) -> Result<ArrayRef> {
    let (lists, delimiters) = (Lists::of(call, 0..1)?, call.text(1)?);
    let replacements = if call.has(2) { call.text(2)? } else { Text::Constant(None) };
    let writer = Writer::of(&lists.values, Zone::of_session(call.config))?;
    texts(call.rows, |row, out| {
        let (Some(items), Some(delimiter)) = (lists.items(0, row), delimiters.get(row)) else {
            return Ok(None);
        };
        let replacement = replacements.get(row);
        if call.has(2) && replacement.is_none() {
            return Ok(None);
        }
        let mut parts = 0;
        for index in items {
            if writer.is_null(index) && replacement.is_none() {
                continue;
            }
            if parts > 0 {
                out.push_str(delimiter);
            }
            parts += 1;
            match replacement.filter(|_| writer.is_null(index)) {
                Some(replacement) => out.push_str(replacement),
                None => writer.write(index, out)?,
            }
        }
        Ok(Some(()))
    })
}
