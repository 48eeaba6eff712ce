//! Support for array functions that work on any element type. A function picks indices into one flat column
//! of elements.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{Array, ArrayRef, AsArray, ListArray, UInt32Array},
    buffer::{NullBuffer, OffsetBuffer},
    compute::{concat, take},
    datatypes::DataType,
};
use datafusion::common::{Result, plan_err};

use super::keys::{Key, Keys};
use crate::functions::argument::Call;

/// The array arguments of a call, with all their elements concatenated into one column.
pub struct Lists {
    lists: Vec<ListArray>,
    /// The index in `values` at which each argument's elements start.
    starts: Vec<usize>,
    /// The elements of all arguments, one argument after another.
    pub values: ArrayRef,
}

impl Lists {
    /// Collects the array arguments in the index range `arguments`.
    pub fn of(call: &Call, arguments: Range<usize>) -> Result<Self> {
        let lists = arguments
            .map(|index| Ok(call.column(index)?.as_list::<i32>().clone()))
            .collect::<Result<Vec<_>>>()?;
        Self::with_more(lists, None)
    }

    /// Collects the first argument and appends `more` to its elements. Also returns the index at which `more`
    /// starts.
    pub fn with_items(call: &Call, more: &ArrayRef) -> Result<(Self, usize)> {
        let list = call.column(0)?.as_list::<i32>().clone();
        let start = list.values().len();
        Ok((Self::with_more(vec![list], Some(more))?, start))
    }

    fn with_more(lists: Vec<ListArray>, more: Option<&ArrayRef>) -> Result<Self> {
        let starts = lists.iter().scan(0, |end, list| {
            let start = *end;
            *end += list.values().len();
            Some(start)
        });
        let starts = starts.collect();
        let all: Vec<&dyn Array> =
            lists.iter().map(|list| list.values().as_ref()).chain(more.map(AsRef::as_ref)).collect();
        let values = concat(&all)?;
        Ok(Self { lists, starts, values })
    }

    /// Returns the range of `values` that holds an argument's array at `row`, or `None` if the array is NULL.
    #[inline]
    pub fn items(&self, argument: usize, row: usize) -> Option<Range<usize>> {
        let list = &self.lists[argument];
        let (start, offsets) = (self.starts[argument], list.value_offsets());
        list.is_valid(row).then(|| start + offsets[row] as usize..start + offsets[row + 1] as usize)
    }

    /// Makes `values` comparable.
    pub fn keys(&self) -> Result<Keys> {
        Keys::of(&self.values)
    }
}

/// Builds an array column from elements of `values`. For each row, `pick` appends the indices of its elements
/// and returns `Some(())`, or returns `None` for a NULL array.
pub fn build(
    call: &Call,
    values: &ArrayRef,
    mut pick: impl FnMut(usize, &mut Vec<u32>) -> Result<Option<()>>,
) -> Result<ArrayRef> {
    let DataType::List(field) = call.return_type else {
        return plan_err!("expected an array as the return type");
    };
    let (mut picked, mut lengths, mut valid) =
        (vec![], Vec::with_capacity(call.rows), Vec::with_capacity(call.rows));
    for row in 0..call.rows {
        let before = picked.len();
        valid.push(pick(row, &mut picked)?.is_some());
        lengths.push(picked.len() - before);
    }
    let values = take(values, &UInt32Array::from(picked), None)?;
    let nulls = NullBuffer::from(valid);
    let nulls = (nulls.null_count() > 0).then_some(nulls);
    Ok(Arc::new(ListArray::try_new(Arc::clone(field), OffsetBuffer::from_lengths(lengths), values, nulls)?))
}

/// Returns whether `element` equals one of the elements at the indices `picked`.
#[inline]
pub fn is_picked(element: Key, picked: &[u32], keys: &Keys) -> bool {
    picked.iter().any(|index| keys.get(*index as usize) == element)
}

/// Returns the positions of a row's elements or entries, given the offsets of an array or map column.
pub fn range(offsets: &[i32], row: usize) -> Range<usize> {
    offsets[row] as usize..offsets[row + 1] as usize
}
