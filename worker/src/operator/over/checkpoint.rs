//! Incremental checkpoints of `OVER`. They have the state on disk, followed by a log of the rows and accumulators
//! that have changed in memory since the last spill. A replayed row pushes older ones out of its frames, so
//! the log needs no deletions.

use std::sync::Arc;

use arrow::{
    array::{BooleanArray, RecordBatch},
    compute::filter_record_batch,
};
use datafusion::error::Result;

use super::{
    Over,
    frame_rows::PART_ROWS,
    operator::{ENTRIES, FRAMES, HELD, STATES},
};
use crate::state::{Snapshot, StateChunk, check_schema, state_log::StateLog};

/// This many bytes of distinct values count as one row of state.
const ROW_BYTES: usize = 64;

/// The changes in memory that checkpoints have stored.
pub struct OverStateLogs {
    frames: StateLog,
    states: StateLog,
}

impl OverStateLogs {
    pub fn bytes(&self) -> usize {
        self.frames.bytes() + self.states.bytes()
    }
}

impl Over {
    /// Adds the frames and accumulators to `snapshot`.
    pub(super) fn snapshot_keys(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.spilled.iter_mut().try_for_each(|spilled| spilled.snapshot(snapshot))?;
        let live = self.partitions.rows.count() + self.partitions.value_bytes() / ROW_BYTES;
        // Each logged accumulator comes with a row, so that log is the shorter one.
        self.logs.take_if(|logs| logs.frames.is_long(live));
        let is_full = self.logs.is_none();
        // Released chunks would be restored before the older state on disk.
        let new_log = if self.has_spilled() { StateLog::new } else { StateLog::outside };
        let logs = self
            .logs
            .get_or_insert_with(|| OverStateLogs { frames: new_log(FRAMES), states: new_log(STATES) });
        let key_columns = self.shape.keys.len();
        if self.state_schema.fields().len() > key_columns {
            let keys =
                if is_full { self.partitions.rows.keys() } else { self.partitions.rows.changed_keys() };
            for part in keys.chunks(PART_ROWS) {
                let columns = self.partitions.state(part, is_full)?;
                logs.states.push(RecordBatch::try_new(Arc::clone(&self.state_schema), columns)?);
            }
        }
        self.partitions.rows.take_unflushed(is_full)?.into_iter().for_each(|rows| logs.frames.push(rows));
        for log in [&mut logs.frames, &mut logs.states] {
            log.snapshot(snapshot, self.key_groups, |rows| Ok(rows.columns()[..key_columns].to_vec()))?;
        }
        Ok(())
    }

    /// Restores some chunks, or all of them if there is no disk. The next checkpoint is a full one.
    pub(super) fn restore_chunks(&mut self, chunks: Vec<Arc<StateChunk>>) -> Result<()> {
        let (entries, others): (Vec<_>, Vec<_>) =
            chunks.into_iter().partition(|chunk| chunk.table == ENTRIES);
        self.restore_entries(&entries)?;
        for chunk in others {
            if chunk.table == HELD {
                check_schema(&chunk.rows, &self.shape.input)?;
                self.held.restore(chunk)?;
                continue;
            }
            let schema = if chunk.table == FRAMES { &self.kept_schema } else { &self.state_schema };
            let rows = check_schema(&chunk.rows, schema)?;
            if self.evicted_entries().is_some() {
                let keys = self.partitions.intern(rows)?;
                self.load(rows, &keys, false)?;
            }
            match chunk.table {
                FRAMES => self.partitions.replay(rows, false)?,
                _ => self.partitions.restore(rows)?,
            }
            self.partitions.prune(i64::MIN)?;
        }
        Ok(())
    }

    fn restore_entries(&mut self, chunks: &[Arc<StateChunk>]) -> Result<()> {
        chunks.iter().try_for_each(|chunk| check_schema(&chunk.rows, &self.entry_schema).map(drop))?;
        let key_columns = self.shape.keys.len();
        if let Some(evicted) = self.evicted_entries() {
            for chunk in chunks {
                // This keeps a key with several entries from being counted again.
                evicted.load(&chunk.rows.columns()[..key_columns])?;
                evicted.put(&chunk.rows)?;
            }
            return Ok(());
        }
        for chunk in chunks.iter().rev() {
            let keys = self.partitions.intern(&chunk.rows)?;
            let is_newest: BooleanArray =
                keys.iter().map(|key| Some(!self.partitions.rows.contains(*key))).collect();
            self.add_entries(&filter_record_batch(&chunk.rows, &is_newest)?, false)?;
        }
        Ok(())
    }
}
