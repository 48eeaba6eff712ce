//! Set operations on arrays. The results keep elements in order of first occurrence.

use arrow::array::ArrayRef;
use datafusion::common::Result;

use super::{
    keys::Keys,
    lists::{Lists, build, is_picked},
};
use crate::functions::argument::Call;

/// Implements the SQL function `ARRAY_DISTINCT(array)`.
pub fn distinct(call: &Call) -> Result<ArrayRef> {
    distinct_matching(call, 1, |_, _, _| true)
}

/// Implements the SQL function `ARRAY_UNION(array1, array2)`.
pub fn union(call: &Call) -> Result<ArrayRef> {
    distinct_matching(call, 2, |_, _, _| true)
}

/// Implements the SQL function `ARRAY_EXCEPT(array1, array2)`.
pub fn except(call: &Call) -> Result<ArrayRef> {
    distinct_matching(call, 1, |index, other, keys| {
        !other.clone().any(|other| keys.get(other) == keys.get(index))
    })
}

/// Implements the SQL function `ARRAY_INTERSECT(array1, array2)`.
pub fn intersect(call: &Call) -> Result<ArrayRef> {
    distinct_matching(call, 1, |index, other, keys| {
        other.clone().any(|other| keys.get(other) == keys.get(index))
    })
}

/// Returns the distinct elements of the first `sources` arrays that pass `wanted`. The predicate receives the
/// element's index and the index range of the second array.
fn distinct_matching(
    call: &Call,
    sources: usize,
    wanted: impl Fn(usize, &std::ops::Range<usize>, &Keys) -> bool,
) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0..call.count())?;
    let keys = lists.keys()?;
    build(call, &lists.values, |row, picked| {
        let second = if call.has(1) { lists.items(1, row) } else { Some(0..0) };
        let (Some(first), Some(second)) = (lists.items(0, row), second) else { return Ok(None) };
        let start = picked.len();
        for index in [first, second.clone()].into_iter().take(sources).flatten() {
            if wanted(index, &second, &keys) && !is_picked(keys.get(index), &picked[start..], &keys) {
                picked.push(index as u32);
            }
        }
        Ok(Some(()))
    })
}
