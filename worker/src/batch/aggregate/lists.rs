//! Builds and reads the states of aggregates that have a list of values for each group.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, ListArray, UInt32Array},
    buffer::{BooleanBuffer, NullBuffer, OffsetBuffer},
    compute::{LexicographicalComparator, SortColumn, SortOptions, filter, take},
    datatypes::FieldRef,
};
use datafusion::{common::resources_err, error::Result};

use super::rows::by_group;

/// Returns the values of each group in their given order, or NULL for a group without values. The values are
/// asked for when the groups have been freed.
pub fn grouped(
    item: &FieldRef,
    groups: Vec<u32>,
    group_count: usize,
    values: impl FnOnce() -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    check_count(groups.len())?;
    let (offsets, order) = by_group(&groups, group_count);
    drop(groups);
    let values = take(&values()?, &UInt32Array::from(order), None)?;
    let has_values = BooleanBuffer::collect_bool(group_count, |group| offsets[group] < offsets[group + 1]);
    let nulls = Some(NullBuffer::new(has_values)).filter(|nulls| nulls.null_count() > 0);
    Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, nulls)?))
}

/// Like [`grouped`], for the values of the only group.
pub fn single(item: &FieldRef, values: ArrayRef) -> Result<ArrayRef> {
    check_count(values.len())?;
    let (offsets, nulls) =
        (OffsetBuffer::from_lengths([values.len()]), values.is_empty().then(|| NullBuffer::new_null(1)));
    Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, nulls)?))
}

fn check_count(values: usize) -> Result<()> {
    match i32::try_from(values) {
        Ok(_) => Ok(()),
        Err(_) => resources_err!("an aggregate has collected more than {} values", i32::MAX),
    }
}

/// Returns a list with the value of each counted row, and NULL for the other rows.
pub fn of_rows(item: &FieldRef, values: &ArrayRef, counted: Option<NullBuffer>) -> Result<ArrayRef> {
    let (offsets, values) = match &counted {
        None => (OffsetBuffer::from_repeated_length(1, values.len()), Arc::clone(values)),
        Some(counted) => (
            OffsetBuffer::from_lengths(counted.iter().map(usize::from)),
            filter(values, &counted.inner().clone().into())?,
        ),
    };
    Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, counted)?))
}

/// Turns the NULLs of [`grouped`] or [`of_rows`] into empty lists.
pub fn without_nulls(lists: &ArrayRef) -> Result<ArrayRef> {
    let (item, offsets, values, _) = lists.as_list::<i32>().clone().into_parts();
    Ok(Arc::new(ListArray::try_new(item, offsets, values, None)?))
}

/// Returns the values of all lists.
pub fn items(lists: &ArrayRef) -> Result<ArrayRef> {
    // A NULL list may hide values.
    let lists = match lists.nulls().filter(|nulls| nulls.null_count() > 0) {
        Some(present) => filter(lists, &present.inner().clone().into())?,
        None => Arc::clone(lists),
    };
    let lists = lists.as_list::<i32>();
    let (start, end) = (lists.offsets()[0] as usize, lists.offsets()[lists.len()] as usize);
    Ok(lists.values().slice(start, end - start))
}

/// Like [`items`], and appends the group of each value to `value_groups`.
pub fn flattened(lists: &ArrayRef, groups: &[usize], value_groups: &mut Vec<u32>) -> Result<ArrayRef> {
    let (lengths, nulls) = (lists.as_list::<i32>().offsets().lengths(), lists.nulls());
    for (row, (length, group)) in lengths.zip(groups).enumerate() {
        if nulls.is_none_or(|nulls| nulls.is_valid(row)) {
            value_groups.extend(std::iter::repeat_n(*group as u32, length));
        }
    }
    items(lists)
}

/// Returns the order that sorts each list by `keys`, which have a row for each value. Ties keep their order.
pub fn sorted_order(lists: &ListArray, keys: &[ArrayRef], options: &[SortOptions]) -> Result<UInt32Array> {
    let column = |(key, options): (&ArrayRef, &SortOptions)| SortColumn {
        values: Arc::clone(key),
        options: Some(*options),
    };
    let comparator =
        LexicographicalComparator::try_new(&keys.iter().zip(options).map(column).collect::<Vec<_>>())?;
    let mut order: Vec<u32> = (0..lists.values().len() as u32).collect();
    for ends in lists.offsets().windows(2) {
        order[ends[0] as usize..ends[1] as usize]
            .sort_by(|left, right| comparator.compare(*left as usize, *right as usize));
    }
    Ok(order.into())
}

/// Puts the values of the lists into an order from [`sorted_order`].
pub fn reordered(lists: &ListArray, order: &UInt32Array) -> Result<ArrayRef> {
    let (item, offsets, values, nulls) = lists.clone().into_parts();
    Ok(Arc::new(ListArray::try_new(item, offsets, take(&values, order, None)?, nulls)?))
}
