//! A `DISTINCT` aggregate of overlapping windows. A value is added to its group's total when it enters the
//! window, and retracted after the last window that contains it.
//!
//! Pairs that outgrow memory move to an LSM table. From then on, memory holds only the pairs that were added
//! since the last window, and the pairs to retract are found by reading the panes that leave.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array},
    datatypes::{DataType, Field, Int64Type, Schema},
};
use datafusion::error::Result;

use super::{distinct::DistinctAccumulator, totals::DistinctTotals};
use crate::state::{
    local_disk::LocalDisk,
    lsm::{LsmTable, Updates},
};

/// How many pairs are spilled at a time.
const SPILL_PAIRS: usize = 64 << 10;
/// The last window of a pair that is in none.
const EXPIRED: i64 = i64::MIN;

/// The pairs of a value and a group in the current window.
pub struct SlidingDistinct {
    distinct: DistinctAccumulator,
    totals: DistinctTotals,
    /// For each pair, the end of the last window that contains it.
    last_ends: Vec<i64>,
    /// The pairs by that end. A pair that has come again may still be listed under earlier ends.
    expiring: BTreeMap<i64, Vec<u32>>,
    /// The number of ids in `expiring`.
    listed: usize,
    live: usize,
    /// The last end of each spilled pair. Until the next spill, `totals` has a pair twice if it is in memory too.
    spilled: Option<LsmTable>,
    spilled_pairs: usize,
}

impl SlidingDistinct {
    /// Starts with an empty window.
    pub fn new(distinct: DistinctAccumulator) -> Self {
        let totals = distinct.new_totals();
        Self {
            distinct,
            totals,
            last_ends: Vec::new(),
            expiring: BTreeMap::new(),
            listed: 0,
            live: 0,
            spilled: None,
            spilled_pairs: 0,
        }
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

    /// Moves all pairs to disk.
    pub fn spill(&mut self, disk: &LocalDisk) -> Result<()> {
        let table = match self.spilled.take() {
            Some(table) => table,
            None => {
                let mut fields = self.distinct.table().schema().fields().to_vec();
                fields.push(Arc::new(Field::new("last_end", DataType::Int64, false)));
                LsmTable::create(disk, Arc::new(Schema::new(fields)), 2, false)?
            }
        };
        let table = self.spilled.insert(table);
        self.expiring.clear();
        let mut last_ends = std::mem::take(&mut self.last_ends);
        let live =
            Vec::from_iter((0..last_ends.len() as u32).filter(|id| last_ends[*id as usize] != EXPIRED));
        for ids in live.chunks(SPILL_PAIRS) {
            let pairs = self.distinct.pairs(ids)?;
            let found = table.get(&pairs.columns())?;
            let known = found.positions.iter().map(|row| *row as usize);
            for (row, known_end) in known.clone().zip(found.values[0].as_primitive::<Int64Type>().values()) {
                let id = ids[row] as usize;
                last_ends[id] = last_ends[id].max(*known_end);
            }
            self.totals.add(&pairs.values, &pairs.groups, known, -1);
            self.spilled_pairs += ids.len() - found.positions.len();
            table.put(&pairs.columns(), |rows| {
                let ends = Int64Array::from_iter_values(
                    rows.iter().map(|row| last_ends[ids[*row as usize] as usize]),
                );
                Ok(Updates { values: vec![Arc::new(ends)], gone: vec![false; rows.len()] })
            })?;
        }
        self.distinct = self.distinct.new_empty()?;
        self.listed = 0;
        self.live = 0;
        Ok(())
    }

    /// Returns the results of `groups`. The pairs must be all in memory or all on disk.
    pub fn results(&self, groups: &[usize]) -> ArrayRef {
        self.totals.results(groups)
    }

    /// Retracts those spilled pairs of a pane's partial aggregates whose last window ends at `end`.
    pub fn expire_spilled(&mut self, lists: &ArrayRef, groups: &[usize], end: i64) -> Result<()> {
        let Some(table) = &mut self.spilled else { return Ok(()) };
        let mut leaving = self.distinct.new_empty()?;
        leaving.add_lists(lists, groups)?;
        let ids = Vec::from_iter(0..leaving.table().count() as u32);
        if ids.is_empty() {
            return Ok(());
        }
        let found = table.get(&leaving.pairs(&ids)?.columns())?;
        let last_ends = found.positions.iter().zip(found.values[0].as_primitive::<Int64Type>().values());
        let expired = Vec::from_iter(last_ends.filter(|(_, last_end)| **last_end <= end).map(|(id, _)| *id));
        let pairs = leaving.pairs(&expired)?;
        self.totals.add(&pairs.values, &pairs.groups, 0..expired.len(), -1);
        self.spilled_pairs -= expired.len();
        table.put(&pairs.columns(), |rows| {
            Ok(Updates {
                values: vec![Arc::new(Int64Array::from(vec![end; rows.len()]))],
                gone: vec![true; rows.len()],
            })
        })
    }

    /// Retracts the pairs in memory whose last window ends at `end`.
    pub fn expire(&mut self, end: i64) -> Result<()> {
        while let Some(first) = self.expiring.first_entry().filter(|first| *first.key() <= end) {
            let (last_end, mut ids) = first.remove_entry();
            self.listed -= ids.len();
            ids.retain(|id| self.last_ends[*id as usize] == last_end);
            ids.iter().for_each(|id| self.last_ends[*id as usize] = EXPIRED);
            self.live -= ids.len();
            let pairs = self.distinct.pairs(&ids)?;
            self.totals.add(&pairs.values, &pairs.groups, 0..ids.len(), -1);
        }
        Ok(())
    }

    /// Returns the number of pairs in the window.
    pub fn live_pairs(&self) -> usize {
        self.live + self.spilled_pairs
    }

    /// Returns the number of pairs that are kept. Expired pairs are not deleted from memory.
    pub fn all_pairs(&self) -> usize {
        self.last_ends.len() + self.spilled_pairs
    }

    pub fn bytes(&self) -> usize {
        let expiry = self.last_ends.capacity() * size_of::<i64>() + self.listed * size_of::<u32>();
        self.distinct.table().bytes() + self.totals.bytes() + expiry
    }
}
