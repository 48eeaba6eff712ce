//! Spills the rows in `RANGE` frames to disk and loads them by key, until the watermark passes those frames.

use std::{collections::HashSet, sync::Arc};

use arrow::{
    array::{ArrayRef, RecordBatch, UInt32Array},
    compute::take,
};
use datafusion::{
    error::Result,
    physical_expr::{PhysicalExpr, expressions::Column},
};

use super::{Frame, Over, operator::FRAMES};
use crate::{
    evaluate::times::times,
    state::{keyed_runs::KeyedRuns, local_disk::LocalDisk, sorted_runs::Order},
};

/// One batch may load at most the operator's memory share divided by this.
const LOAD_DIVISOR: usize = 4;

/// Spilled rows that later frames may still include.
pub struct SpilledFrames {
    pub rows: KeyedRuns,
    /// The length of the longest frame.
    length_ms: i64,
}

impl SpilledFrames {
    /// Drops the runs (one per spill) that no frame of a row at or after `time_ms` can reach.
    pub fn prune(&mut self, time_ms: i64) {
        self.rows.forget_until(time_ms.saturating_sub(self.length_ms).saturating_sub(1));
    }
}

impl Over {
    /// Enables spilling of the rows that wait for the watermark. Rows in frames are spilled too, but only if
    /// the input is partitioned and every frame is a bounded `RANGE`.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<()> {
        self.held.keep_on_disk(disk);
        let longest = Frame::longest_range(self.shape.functions.iter().map(|function| function.frame));
        let Some(length_ms) = longest else { return Ok(()) };
        let keys = self.kept_schema.fields()[..self.shape.keys.len()].iter().enumerate();
        let keys = keys.map(|(at, key)| Arc::new(Column::new(key.name(), at)) as Arc<dyn PhysicalExpr>);
        let order = Order { time: self.shape.keys.len(), keys: keys.collect() };
        let rows = KeyedRuns::create(disk, order, &self.kept_schema, FRAMES, self.key_groups)?;
        self.spilled = rows.map(|rows| SpilledFrames { rows, length_ms });
        Ok(())
    }

    /// Loads the spilled rows in the frames of `rows`, which must be sorted by time. `numbers` are their key
    /// ids. Returns `false` if that is too much to load at once.
    pub(super) fn load(&mut self, rows: &RecordBatch, numbers: &[usize]) -> Result<bool> {
        let Some(spilled) = &self.spilled else { return Ok(true) };
        let mut known = HashSet::new();
        let is_missing = |row: &u32| {
            let number = numbers[*row as usize];
            !self.partitions.rows.contains(number) && known.insert(number)
        };
        let missing: UInt32Array = (0..numbers.len() as u32).filter(is_missing).collect::<Vec<_>>().into();
        let times = times(rows.column(self.shape.keys.len()))?.values();
        let Some(first_ms) = times.first().filter(|_| !missing.is_empty()) else {
            return Ok(true);
        };
        let keys = rows.columns()[..self.shape.keys.len()].iter();
        let keys = keys.map(|key| Ok(take(key, &missing, None)?)).collect::<Result<Vec<ArrayRef>>>()?;
        let bytes_max = match missing.len() {
            1 => usize::MAX,
            _ => spilled.rows.disk().share_bytes() / LOAD_DIVISOR,
        };
        let in_frames = first_ms.saturating_sub(spilled.length_ms)..=i64::MAX;
        let Some(found) = spilled.rows.find(&keys, &in_frames, bytes_max)? else { return Ok(false) };
        found.iter().try_for_each(|rows| self.partitions.replay(rows, true))?;
        Ok(true)
    }

    /// Resizes the memory reservation to fit the state, spilling first if necessary.
    pub(super) fn reserve_or_spill(&mut self) -> Result<()> {
        let key_bytes = self.partitions.bytes();
        if self.spilled.as_ref().is_some_and(|spilled| !spilled.rows.disk().takes(&self.memory, key_bytes, 0))
        {
            self.spill_keys()?;
        }
        self.held.fit(&self.memory, self.partitions.bytes())
    }

    /// Spills and evicts all keys.
    pub(super) fn spill_keys(&mut self) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        spilled.rows.spill(&[self.partitions.rows.unflushed()?])?;
        self.partitions.clear()
    }
}
