//! Selects the rows that an accumulator counts, and orders rows by their group.

use arrow::{
    array::{Array as _, ArrayRef, BooleanArray},
    buffer::{NullBuffer, OffsetBuffer},
};

/// Returns the rows that pass a call's `FILTER` and its `IGNORE NULLS`, or `None` if all do.
pub fn counted_rows(
    values: &ArrayRef,
    skips_nulls: bool,
    condition: Option<&BooleanArray>,
) -> Option<NullBuffer> {
    let mut counted = if skips_nulls { values.logical_nulls() } else { None };
    if let Some(condition) = condition {
        counted = NullBuffer::union(counted.as_ref(), condition.nulls());
        counted = NullBuffer::union(counted.as_ref(), Some(&condition.values().clone().into()));
    }
    counted.filter(|counted| counted.null_count() > 0)
}

/// Orders fewer than 2^31 rows by their group, and then by their number. Returns where each group starts in
/// that order, and the order.
pub fn by_group(groups: &[u32], group_count: usize) -> (OffsetBuffer<i32>, Vec<u32>) {
    let (mut offsets, mut order, mut total) = (vec![0; group_count + 1], vec![0; groups.len()], 0);
    // Each group's start lies one place late, and moves on with its rows until it is the next one's.
    let next = &mut offsets[1..];
    groups.iter().for_each(|group| next[*group as usize] += 1);
    for start in &mut *next {
        total += std::mem::replace(start, total);
    }
    for (group, row) in groups.iter().zip(0..) {
        let position = &mut next[*group as usize];
        order[*position as usize] = row;
        *position += 1;
    }
    (OffsetBuffer::new(offsets.into()), order)
}
