//! Spills all keys when memory is short, and loads those that a batch needs.

use std::sync::Arc;

use arrow::{
    array::{AsArray as _, RecordBatch, UInt32Array},
    compute::take_arrays,
};
use datafusion::{
    error::Result,
    physical_expr::{PhysicalExpr, expressions::Column},
};

use super::{
    Frame, Over,
    checkpoint::OverStateLogs,
    operator::{ENTRIES, FRAMES},
};
use crate::{
    evaluate::times::times,
    state::{
        Snapshot,
        keyed::{evicted_entries::EvictedEntries, spill_delay::SpillDelay},
        keyed_runs::KeyedRuns,
        local_disk::LocalDisk,
        overflow::part_length,
        sorted_runs::Order,
    },
};

/// One batch may load at most the operator's memory share divided by this.
const LOAD_DIVISOR: usize = 4;
/// Entries are not read or written in smaller parts than this.
const ENTRIES_MIN: usize = 64;

/// The state on disk.
pub struct SpilledFrames {
    store: SpillStore,
    disk: LocalDisk,
    pub delay: SpillDelay,
}

enum SpillStore {
    /// All frames are bounded `RANGE` frames of at most `length_ms`, so a spill's rows expire together.
    Runs { rows: KeyedRuns, length_ms: i64 },
    /// Keys never expire.
    Entries(EvictedEntries),
}

impl SpilledFrames {
    /// Drops the runs (one per spill) that no frame of a row at or after `time_ms` can reach.
    pub fn prune(&mut self, time_ms: i64) {
        if let SpillStore::Runs { rows, length_ms } = &mut self.store {
            rows.forget_until(time_ms.saturating_sub(*length_ms).saturating_sub(1));
        }
    }

    /// Adds the state to `snapshot` without reading it.
    pub fn snapshot(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        match &mut self.store {
            SpillStore::Runs { rows, .. } => rows.snapshot(snapshot),
            SpillStore::Entries(entries) => entries.snapshot(snapshot)?,
        }
        Ok(())
    }
}

impl Over {
    /// Enables spilling of the rows that wait for the watermark. Frames and accumulators are spilled too, if
    /// the input is partitioned.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<()> {
        self.held.keep_on_disk(disk);
        let key_columns = self.shape.keys.len();
        let store = match Frame::longest_range(self.shape.functions.iter().map(|function| function.frame)) {
            Some(length_ms) => {
                let keys = self.kept_schema.fields()[..key_columns].iter().enumerate();
                let keys =
                    keys.map(|(at, key)| Arc::new(Column::new(key.name(), at)) as Arc<dyn PhysicalExpr>);
                let order = Order { time: key_columns, keys: keys.collect() };
                let rows = KeyedRuns::create(disk, order, &self.kept_schema, FRAMES, self.key_groups)?;
                rows.map(|rows| SpillStore::Runs { rows, length_ms })
            }
            None => EvictedEntries::create(disk, &self.entry_schema, key_columns, ENTRIES, self.key_groups)
                .map(SpillStore::Entries),
        };
        self.spilled =
            store.map(|store| SpilledFrames { store, disk: disk.clone(), delay: SpillDelay::default() });
        Ok(())
    }

    pub(super) fn has_spilled(&self) -> bool {
        self.spilled.as_ref().is_some_and(|spilled| match &spilled.store {
            SpillStore::Runs { rows, .. } => !rows.is_empty(),
            SpillStore::Entries(entries) => !entries.is_empty(),
        })
    }

    pub(super) fn evicted_entries(&mut self) -> Option<&mut EvictedEntries> {
        match &mut self.spilled.as_mut()?.store {
            SpillStore::Runs { .. } => None,
            SpillStore::Entries(entries) => Some(entries),
        }
    }

    /// Loads the spilled state for `rows`, which must be sorted by time. `numbers` are their key ids. Returns
    /// `false` if that is too much to load at once and the caller `can_split` the rows.
    pub(super) fn load(&mut self, rows: &RecordBatch, numbers: &[usize], can_split: bool) -> Result<bool> {
        let has_spilled = self.has_spilled();
        let Some(spilled) = self.spilled.as_mut().filter(|_| has_spilled) else { return Ok(true) };
        let mut known = foldhash::HashSet::default();
        let is_missing = |row: &u32| {
            let number = numbers[*row as usize];
            !self.partitions.rows.contains(number) && known.insert(number)
        };
        let missing = UInt32Array::from_iter_values((0..numbers.len() as u32).filter(is_missing));
        if missing.is_empty() {
            return Ok(true);
        }
        let keys = take_arrays(&rows.columns()[..self.shape.keys.len()], &missing, None)?;
        let bytes_max = match can_split && missing.len() > 1 {
            true => spilled.disk.share_bytes() / LOAD_DIVISOR,
            false => usize::MAX,
        };
        match &mut spilled.store {
            SpillStore::Runs { rows: runs, length_ms } => {
                let first_ms = times(rows.column(keys.len()))?.value(0);
                let in_frames = first_ms.saturating_sub(*length_ms)..=i64::MAX;
                let Some(found) = runs.find(&keys, &in_frames, bytes_max)? else { return Ok(false) };
                found.iter().try_for_each(|rows| self.partitions.replay(rows, true))?;
                for row in missing.values() {
                    spilled.delay.count_loaded(self.partitions.rows.rows_of(numbers[*row as usize]).count());
                }
            }
            SpillStore::Entries(entries) => {
                if missing.len() > ENTRIES_MIN && missing.len() * entries.entry_bytes() > bytes_max {
                    return Ok(false);
                }
                let found = entries.load(&keys)?;
                // The lists of distinct values, and the list of times.
                let columns = &found.columns()[keys.len()..=self.state_schema.fields().len()];
                for lists in columns.iter().filter_map(|column| column.as_list_opt::<i32>()) {
                    lists.offsets().lengths().for_each(|rows| spilled.delay.count_loaded(rows));
                }
                self.add_entries(&found, true)?;
            }
        }
        Ok(true)
    }

    /// Resizes the memory reservation to fit the state, spilling first if necessary.
    pub(super) fn reserve_or_spill(&mut self) -> Result<()> {
        let mut bytes = self.partitions.bytes() + self.logs.as_ref().map_or(0, OverStateLogs::bytes);
        if let Some(SpilledFrames { disk, delay, .. }) = &mut self.spilled
            && !disk.takes(&self.memory, bytes, 0)
            && !delay.takes(disk, &self.memory, bytes)
        {
            self.spill_keys()?;
            bytes = self.partitions.bytes();
        }
        self.held.fit(&self.memory, bytes)
    }

    /// Spills and evicts all keys.
    pub(super) fn spill_keys(&mut self) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        if let SpillStore::Runs { rows, .. } = &mut spilled.store {
            rows.spill(&self.partitions.rows.take_unflushed(true)?)?;
        } else {
            let keys = self.partitions.rows.keys();
            for part in keys.chunks(part_length(keys.len()).max(ENTRIES_MIN)) {
                let entries = self.entries(part)?;
                self.evicted_entries().into_iter().try_for_each(|evicted| evicted.put(&entries))?;
            }
        }
        self.logs = None;
        self.partitions.clear().map(drop)
    }
}
