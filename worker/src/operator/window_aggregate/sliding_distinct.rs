//! A `DISTINCT` aggregate of overlapping windows. A value is added to its group's total when it enters the
//! window, and retracted after the last window that contains it.

use std::collections::BTreeMap;

use arrow::array::ArrayRef;
use datafusion::error::Result;

use super::{distinct::Distinct, totals::Totals};

/// The last window of a pair that is in none.
const EXPIRED: i64 = i64::MIN;

/// The pairs of a value and a group in the current window.
pub struct SlidingDistinct {
    distinct: Distinct,
    totals: Totals,
    /// For each pair, the end of the last window that contains it.
    last_ends: Vec<i64>,
    /// The pairs by that end. A pair that has come again may still be listed under earlier ends.
    expiring: BTreeMap<i64, Vec<u32>>,
    /// The number of ids in `expiring`.
    listed: usize,
    live: usize,
}

impl SlidingDistinct {
    /// Starts with an empty window.
    pub fn new(distinct: Distinct) -> Self {
        let totals = distinct.new_totals();
        Self { distinct, totals, last_ends: Vec::new(), expiring: BTreeMap::new(), listed: 0, live: 0 }
    }

    /// Adds partial aggregates that count for the windows up to the one that ends at `last_end`.
    pub fn add(
        &mut self,
        lists: &ArrayRef,
        groups: &[usize],
        group_count: usize,
        last_end: i64,
    ) -> Result<()> {
        let pairs = self.distinct.add_lists(lists, groups)?;
        let table = self.distinct.table();
        if self.last_ends.capacity() < table.count() {
            // Doubling would take memory in which a longer window could fit.
            self.last_ends.reserve_exact(table.count() + table.count() / 8 - self.last_ends.len());
        }
        self.last_ends.resize(table.count(), EXPIRED);
        let expiring = self.expiring.entry(last_end).or_default();
        let mut entered = Vec::new();
        for (row, id) in table.numbers().iter().enumerate() {
            let known_end = &mut self.last_ends[*id];
            if *known_end == EXPIRED {
                entered.push(row);
            }
            if *known_end < last_end {
                *known_end = last_end;
                expiring.push(*id as u32);
                self.listed += 1;
            }
        }
        self.live += entered.len();
        self.totals.resize(group_count);
        self.totals.add(&pairs.values, &pairs.groups, entered.into_iter(), 1);
        if self.listed > 4 * self.live {
            self.expiring.retain(|end, ids| {
                ids.retain(|id| self.last_ends[*id as usize] == *end);
                ids.shrink_to_fit();
                !ids.is_empty()
            });
            self.listed = self.live;
        }
        Ok(())
    }

    /// Moves on to the window that ends at `end`, and returns the results of `groups`.
    pub fn results(&mut self, end: i64, groups: &[usize]) -> Result<ArrayRef> {
        while let Some(first) = self.expiring.first_entry().filter(|first| *first.key() < end) {
            let (last_end, mut ids) = first.remove_entry();
            self.listed -= ids.len();
            ids.retain(|id| self.last_ends[*id as usize] == last_end);
            ids.iter().for_each(|id| self.last_ends[*id as usize] = EXPIRED);
            self.live -= ids.len();
            let pairs = self.distinct.pairs(&ids)?;
            self.totals.add(&pairs.values, &pairs.groups, 0..ids.len(), -1);
        }
        Ok(self.totals.results(groups))
    }

    /// Returns the number of pairs in the window.
    pub fn live_pairs(&self) -> usize {
        self.live
    }

    /// Returns the number of pairs in the table, from which none is deleted.
    pub fn all_pairs(&self) -> usize {
        self.last_ends.len()
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let expiry = self.last_ends.capacity() * size_of::<i64>() + self.listed * size_of::<u32>();
        self.distinct.table().bytes() + self.totals.bytes() + expiry
    }
}
