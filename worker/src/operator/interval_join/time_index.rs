//! Finds rows by the hash of their key and a range of times, without visiting the key's other rows.

use std::{collections::BTreeSet, ops::RangeInclusive};

use arrow::{array::RecordBatch, buffer::ScalarBuffer};
use datafusion::error::Result;
use hashbrown::HashTable;
use smallvec::SmallVec;

use crate::{
    evaluate::{keys::evaluated, times::times},
    state::{key_group::hashes, sorted_runs::Order},
};

/// The most pairs that one search returns, and so the most rows of an output batch.
pub(super) const PAIRS_MAX: usize = 8192;
/// A key's list becomes a tree when a row that is out of order would move more entries than this.
const MOVED_ENTRIES_MAX: usize = 256;
/// The size of an entry in a list or a tree, which are about two thirds full.
const ENTRY_BYTES: usize = 24;

/// The inclusive range of one row's time minus that of another. Either bound may be negative.
#[derive(Debug, Clone, Copy)]
pub struct TimeBounds {
    pub lower_ms: i64,
    pub upper_ms: i64,
}

impl TimeBounds {
    /// Returns the bounds with the two rows swapped.
    pub(super) fn swapped(self) -> Self {
        Self { lower_ms: self.upper_ms.saturating_neg(), upper_ms: self.lower_ms.saturating_neg() }
    }

    pub(super) fn length_ms(self) -> i64 {
        self.upper_ms.saturating_sub(self.lower_ms).max(0)
    }

    /// Returns the times that the second row may have if the first is within `times`.
    pub(super) fn matching(self, times: &RangeInclusive<i64>) -> RangeInclusive<i64> {
        times.start().saturating_sub(self.upper_ms)..=times.end().saturating_sub(self.lower_ms)
    }
}

pub(super) fn overlap(one: &RangeInclusive<i64>, other: &RangeInclusive<i64>) -> bool {
    one.start() <= other.end() && other.start() <= one.end()
}

/// Returns the smallest range that contains both.
pub(super) fn covering(one: &RangeInclusive<i64>, other: &RangeInclusive<i64>) -> RangeInclusive<i64> {
    *one.start().min(other.start())..=*one.end().max(other.end())
}

/// Rows with their key hashes and their times, none of which is NULL.
pub(super) struct HashedRows {
    pub rows: RecordBatch,
    pub hashes: Vec<u64>,
    pub times: ScalarBuffer<i64>,
    /// From the earliest to the latest time.
    pub span: RangeInclusive<i64>,
}

impl HashedRows {
    pub fn of(rows: RecordBatch, order: &Order) -> Result<Self> {
        let hashes = hashes(&evaluated(&order.keys, &rows)?, rows.num_rows())?;
        Self::new(rows, hashes, order.time)
    }

    pub fn new(rows: RecordBatch, hashes: Vec<u64>, time: usize) -> Result<Self> {
        let times = times(rows.column(time))?.values().clone();
        let (first, last) = times
            .iter()
            .fold((i64::MAX, i64::MIN), |(first, last), time| (first.min(*time), last.max(*time)));
        Ok(Self { rows, hashes, times, span: first..=last })
    }
}

type TimeAndId = (i64, u64);

/// The rows of one key hash, in order.
enum RowsByTime {
    List(SmallVec<TimeAndId, 1>),
    Tree(BTreeSet<TimeAndId>),
}

impl RowsByTime {
    fn insert(&mut self, entry: TimeAndId) {
        match self {
            Self::List(list) if list.last().is_none_or(|last| *last < entry) => list.push(entry),
            Self::List(list) => match list.partition_point(|known| *known < entry) {
                at if list.len() - at <= MOVED_ENTRIES_MAX => list.insert(at, entry),
                _ => *self = Self::Tree(list.iter().copied().chain([entry]).collect()),
            },
            Self::Tree(tree) => _ = tree.insert(entry),
        }
    }

    /// Visits the entries from `first` on, and returns the one at which `stops` is true.
    fn visit(&self, first: TimeAndId, stops: impl FnMut(&TimeAndId) -> bool) -> Option<TimeAndId> {
        match self {
            Self::List(list) => {
                list[list.partition_point(|known| *known < first)..].iter().copied().find(stops)
            }
            Self::Tree(tree) => tree.range(first..).copied().find(stops),
        }
    }

    /// Removes the entries up to `until_ms`, and returns how many remain.
    fn remove_until(&mut self, until_ms: i64) -> usize {
        match self {
            Self::List(list) => {
                list.retain(|entry| entry.0 > until_ms);
                if list.capacity() > 4 * list.len() {
                    list.shrink_to_fit();
                }
                list.len()
            }
            Self::Tree(tree) => {
                tree.retain(|entry| entry.0 > until_ms);
                tree.len()
            }
        }
    }
}

/// Where a search continues.
#[derive(Default)]
pub(super) struct IndexCursor {
    /// The first row that may have more matches.
    pub row: usize,
    entry: Option<TimeAndId>,
}

/// Which stored rows have not expired.
#[derive(Clone, Copy)]
pub(super) struct RowRetention {
    /// Rows up to this time expired at the last watermark.
    pub expired_ms: i64,
    /// The rows from this id on came after that watermark, and stay at least until the next.
    pub recent_id: u64,
    /// No row that is kept is earlier.
    pub first_ms: i64,
}

impl RowRetention {
    pub const ALL: Self = Self { expired_ms: i64::MIN, recent_id: 0, first_ms: i64::MIN };

    pub fn keeps(self, time_ms: i64, id: u64) -> bool {
        time_ms > self.expired_ms || id >= self.recent_id
    }
}

/// The ids of rows by key hash and time.
#[derive(Default)]
pub(super) struct TimeIndex {
    /// The low half of each hash, and its position in `keys`. Small slots make the table cheap to grow.
    slots: HashTable<(u32, u32)>,
    keys: Vec<(u64, RowsByTime)>,
    entries: usize,
}

impl TimeIndex {
    /// Adds rows with consecutive ids.
    pub fn insert(&mut self, rows: &HashedRows, first_id: u64) {
        for ((hash, time), id) in rows.hashes.iter().zip(rows.times.iter()).zip(first_id..) {
            if let Some(key) = self.position(*hash) {
                self.keys[key].1.insert((*time, id));
            } else {
                self.keys.push((*hash, RowsByTime::List(SmallVec::from([(*time, id)]))));
                self.add_slot(self.keys.len() - 1);
            }
        }
        self.entries += rows.hashes.len();
    }

    /// Returns the next pairs of a position in `rows` and an id. `bounds` are those of a time in `rows` minus
    /// a time in the index.
    pub fn find(
        &self,
        rows: &HashedRows,
        bounds: TimeBounds,
        retention: RowRetention,
        cursor: &mut IndexCursor,
    ) -> (Vec<u32>, Vec<u64>) {
        let mut positions = Vec::new();
        let mut ids = Vec::new();
        for (row, hash) in rows.hashes.iter().enumerate().skip(cursor.row) {
            let Some(key) = self.position(*hash) else { continue };
            let (first_ms, last_ms) = bounds.matching(&(rows.times[row]..=rows.times[row])).into_inner();
            let first = cursor.entry.take().unwrap_or((first_ms.max(retention.first_ms), 0));
            let rest = self.keys[key].1.visit(first, |&(time_ms, id)| {
                let stops = time_ms > last_ms || ids.len() == PAIRS_MAX;
                if !stops && retention.keeps(time_ms, id) {
                    positions.push(row as u32);
                    ids.push(id);
                }
                stops
            });
            if rest.is_some_and(|(time_ms, _)| time_ms <= last_ms) {
                *cursor = IndexCursor { row, entry: rest };
                return (positions, ids);
            }
        }
        cursor.row = rows.hashes.len();
        (positions, ids)
    }

    /// Removes the rows up to `until_ms`. This visits all rows.
    pub fn remove_until(&mut self, until_ms: i64) {
        self.entries = 0;
        self.keys.retain_mut(|(_, entries)| {
            let remaining = entries.remove_until(until_ms);
            self.entries += remaining;
            remaining > 0
        });
        self.keys.shrink_to(3 * self.keys.len());
        self.slots = HashTable::with_capacity(2 * self.keys.len());
        (0..self.keys.len()).for_each(|key| self.add_slot(key));
    }

    pub fn row_count(&self) -> usize {
        self.entries
    }

    pub fn bytes(&self) -> usize {
        let keys = self.slots.allocation_size() + self.keys.capacity() * size_of::<(u64, RowsByTime)>();
        keys + (self.entries - self.keys.len()) * ENTRY_BYTES
    }

    #[inline]
    fn position(&self, hash: u64) -> Option<usize> {
        let is_key = |&(low, key): &(u32, u32)| low == hash as u32 && self.keys[key as usize].0 == hash;
        self.slots.find(slot_hash(hash as u32), is_key).map(|slot| slot.1 as usize)
    }

    fn add_slot(&mut self, key: usize) {
        let low = self.keys[key].0 as u32;
        self.slots.insert_unique(slot_hash(low), (low, key as u32), |slot| slot_hash(slot.0));
    }
}

/// The table reads both ends of a hash. The high half of a key's hash chooses the subtask, so it varies less.
fn slot_hash(low: u32) -> u64 {
    u64::from(low) << 32 | u64::from(low)
}
