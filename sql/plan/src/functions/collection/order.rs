//! `ARRAY_SORT`, for arrays of any element type.

use arrow::array::{Array, ArrayRef};
use datafusion::common::Result;

use super::lists::{Lists, build};
use crate::functions::argument::{Booleans, Call};

/// Implements the SQL function `ARRAY_SORT(array [, ascending [, null_first]])`.
pub fn sort(call: &Call) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0..1)?;
    let keys = lists.keys()?;
    let ascending = if call.has(1) { call.booleans(1)? } else { Booleans::Constant(Some(true)) };
    let nulls_first = call.has(2).then(|| call.booleans(2)).transpose()?;
    let nulls = lists.values.nulls();
    let is_null = |index| nulls.is_some_and(|nulls| nulls.is_null(index));
    build(call, &lists.values, |row, picked| {
        let (Some(items), Some(ascending)) = (lists.items(0, row), ascending.get(row)) else {
            return Ok(None);
        };
        let nulls_first = nulls_first.as_ref().map_or(Some(ascending), |nulls_first| nulls_first.get(row));
        let Some(nulls_first) = nulls_first else { return Ok(None) };
        let (start, key_of) = (picked.len(), |index: &u32| keys.get(*index as usize));
        picked.extend(items.map(|index| index as u32));
        // NULLs sort first.
        let sorted = &mut picked[start..];
        sorted.sort_by_key(key_of);
        let (nulls, present) = sorted.split_at_mut(sorted.partition_point(|index| is_null(*index as usize)));
        let count = nulls.len();
        if !ascending {
            present.reverse();
        }
        if !nulls_first {
            sorted.rotate_left(count);
        }
        Ok(Some(()))
    })
}
