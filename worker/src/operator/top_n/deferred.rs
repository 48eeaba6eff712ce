//! Defers the changes of an updating input that rank far below the top, and later applies them in sort order.
//!
//! A search in a long list misses the CPU cache at nearly every step, unless the search before it took a
//! similar path. Changes with different sort keys commute, so the lists end up the same.

use super::{list::RankList, sort_keys::SortKeys};

/// This many rows below the top stay up to date, to replace top rows that are retracted.
const SPARE_ROWS: usize = if cfg!(test) { 3 } else { 64 };
/// Shorter lists are cheap to search.
const LIST_ROWS_MIN: usize = if cfg!(test) { 8 } else { 4096 };
/// Bounds the pause in which the changes are applied.
const CHANGES_MAX: usize = 32 << 10;

/// The insertion or retraction of one occurrence of an input row.
#[derive(Clone, Copy)]
pub struct InputChange {
    pub partition: u32,
    pub row: u32,
    pub is_retraction: bool,
}

/// The changes that the lists lack, in order of arrival.
#[derive(Default)]
pub struct DeferredChanges {
    changes: Vec<InputChange>,
    boundaries: foldhash::HashMap<u32, DeferralBoundary>,
    /// Whether the changes must be applied before the next one.
    pub are_due: bool,
}

/// A partition's list is up to date as far as the sort key of `row`, with all its ties.
struct DeferralBoundary {
    row: u32,
    /// The number of retractions after which that part still covers the top and the row that follows it.
    spare_rows: usize,
}

impl DeferredChanges {
    /// Takes a change of `list` that cannot affect its first `rank_end` rows. Returns `false` if the caller
    /// must apply the change now.
    #[inline]
    pub fn defer(&mut self, change: InputChange, list: &RankList, rank_end: usize, keys: &SortKeys) -> bool {
        let boundary = match self.boundaries.get_mut(&change.partition) {
            Some(boundary) => boundary,
            None if list.len() < LIST_ROWS_MIN => return false,
            None => {
                let Some(row) = list.get(rank_end.saturating_add(SPARE_ROWS)) else { return false };
                self.boundaries
                    .entry(change.partition)
                    .or_insert(DeferralBoundary { row, spare_rows: SPARE_ROWS })
            }
        };
        let is_below = keys.compare(boundary.row, change.row).is_lt();
        match (is_below, change.is_retraction) {
            (true, _) => self.changes.push(change),
            (false, true) => boundary.spare_rows -= 1,
            (false, false) => boundary.spare_rows += 1,
        }
        // Rising values leave the boundary far behind, so it is then chosen again.
        self.are_due =
            self.changes.len() == CHANGES_MAX || !(1..LIST_ROWS_MIN).contains(&boundary.spare_rows);
        is_below
    }

    /// Removes all changes, and returns them in the order in which to apply them.
    pub fn take(&mut self, keys: &SortKeys) -> Vec<InputChange> {
        let mut changes = std::mem::take(self).changes;
        changes.sort_by_cached_key(|change| (change.partition, keys.head(change.row)));
        changes
    }

    pub fn bytes(&self) -> usize {
        self.changes.capacity() * size_of::<InputChange>()
    }
}
