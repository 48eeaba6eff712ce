//! Buffers rows until the watermark passes them, spilling to sorted runs if the state backend allows it.
//!
//! A run is the output of one spill, sorted by time and then by key hash. A `SortPosition` is a position in
//! that order. A row is late if its time is at or before `Progress::fired_ms`, up to which the operator has
//! emitted its results.
//!
//! Rows with the same time and key are released in order of arrival: those on disk are always the older ones.

mod parts;

use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::{
    error::{DataFusionError, Result},
    execution::memory_pool::MemoryReservation,
    physical_expr::PhysicalExpr,
};

use self::parts::{BufferedBatch, BufferedBatches};
use super::{
    progress::Progress,
    sorted_runs::{Order, SortPosition, SortedRuns},
};
use crate::{
    evaluate::keys::evaluated,
    state::{Snapshot, StateChunk, key_group::key_groups, local_disk::LocalDisk},
};

/// A checkpointed buffer that releases rows by a time column: their event time or their window's end.
pub struct EventTimeBuffer {
    order: Order,
    /// The id of the state table within its operator.
    table: u16,
    key_groups: u16,
    /// The batches in memory.
    parts: BufferedBatches,
    /// `None` if all rows stay in memory.
    spilled: Option<SortedRuns>,
}

impl EventTimeBuffer {
    /// Creates an empty buffer. `time` is the time column's index, and `keys` determine each row's key group.
    pub fn new(time: usize, keys: Vec<Arc<dyn PhysicalExpr>>, table: u16, key_groups: u16) -> Self {
        let order = Order { time, keys };
        Self { order, table, key_groups, parts: BufferedBatches::default(), spilled: None }
    }

    /// Enables spilling to `disk`.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) {
        self.spilled = Some(SortedRuns::new(disk, self.order.clone(), self.table, self.key_groups));
    }

    /// Returns the time column and partition keys by which rows are released.
    pub fn order(&self) -> &Order {
        &self.order
    }

    /// Returns whether spilling is enabled.
    pub fn is_on_disk(&self) -> bool {
        self.spilled.is_some()
    }

    /// Buffers the on-time rows of `batch` and reports the late ones to `progress`.
    pub fn add(&mut self, batch: RecordBatch, progress: &mut Progress) -> Result<()> {
        let batch = self.in_time(batch, progress)?;
        self.hold(batch)
    }

    /// Buffers rows without checking for lateness.
    pub fn hold(&mut self, batch: RecordBatch) -> Result<()> {
        if let Some(part) = BufferedBatch::of(batch, self.order.time)? {
            self.parts.push_newest(part)?;
        }
        Ok(())
    }

    /// Returns the on-time rows of `batch` and reports the late ones to `progress`.
    pub fn in_time(&self, batch: RecordBatch, progress: &mut Progress) -> Result<RecordBatch> {
        progress.later_than(progress.fired_ms, batch, self.order.time)
    }

    /// Reserves memory for the buffer plus `others` bytes, spilling first if necessary.
    pub fn fit(&mut self, memory: &MemoryReservation, others: usize) -> Result<()> {
        if !self.has_room(memory, self.parts.bytes, others) {
            self.spill()?;
        }
        memory.try_resize(self.parts.bytes + others)
    }

    /// Tries to reserve `bytes + others`, with `bytes` limited to the operator's share. If spilling is
    /// disabled, returns `true` and reserves nothing.
    pub fn has_room(&self, memory: &MemoryReservation, bytes: usize, others: usize) -> bool {
        self.spilled.as_ref().is_none_or(|spilled| spilled.disk().takes(memory, bytes, others))
    }

    /// Spills all rows in memory, if spilling is enabled.
    pub fn spill(&mut self) -> Result<()> {
        let Some(spilled) = self.spilled.as_mut().filter(|_| !self.parts.is_empty()) else { return Ok(()) };
        spilled.spill([self.parts.take_until(i64::MAX, self.order.time)])
    }

    /// Returns the position to pass to the next [`Self::take`], so that the rows up to `until_ms` are read in
    /// steps that fit into memory. The last step ends at `SortPosition::end_of(until_ms)`. Returns `None` if
    /// no rows are due.
    pub fn reach(&mut self, until_ms: i64) -> Result<Option<SortPosition>> {
        let end = SortPosition::end_of(until_ms);
        let in_memory = (self.parts.first_ms() <= until_ms).then_some(end);
        let Some(spilled) = &self.spilled else { return Ok(in_memory) };
        let at_once_bytes = spilled.step_bytes().max(spilled.disk().at_once_bytes());
        match spilled.bytes_to(end) {
            0 if self.parts.bytes <= at_once_bytes || self.parts.due_bytes(until_ms) <= at_once_bytes => {
                return Ok(in_memory);
            }
            bytes if bytes + self.parts.bytes <= spilled.step_bytes() => return Ok(Some(end)),
            _ => self.spill()?,
        }
        Ok(self.spilled.as_ref().and_then(|spilled| spilled.reach(end)))
    }

    /// Removes and returns the rows up to and including `upto`.
    pub fn take(&mut self, upto: SortPosition) -> Result<Vec<RecordBatch>> {
        if upto != SortPosition::end_of(upto.time_ms) {
            // The step ends within one timestamp, and only spilled rows are sorted by key hash.
            self.spill()?;
        }
        let mut taken = self.parts.take_until(upto.time_ms, self.order.time)?;
        if let Some(spilled) = &mut self.spilled {
            let from_disk = spilled.take(upto)?;
            taken.splice(..0, from_disk.rows);
            for rest in from_disk.rest.into_iter().rev() {
                if let Some(part) = BufferedBatch::of(rest, self.order.time)? {
                    self.parts.push_oldest(part);
                }
            }
        }
        Ok(taken)
    }

    /// Removes and returns all rows at or before `until_ms`, whether or not they fit into memory.
    pub fn take_until(&mut self, until_ms: i64) -> Result<Vec<RecordBatch>> {
        self.take(SortPosition::end_of(until_ms))
    }

    /// Returns the size of the rows in memory.
    pub fn bytes(&self) -> usize {
        self.parts.bytes
    }

    /// Adds all rows to a snapshot. Unchanged batches reuse their earlier chunks.
    pub fn snapshot(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.spilled.iter().for_each(|spilled| spilled.snapshot(snapshot));
        for part in self.parts.by_position.values_mut() {
            let chunk = match &part.chunk {
                Some(chunk) => chunk,
                None => {
                    let rows = part.rows.num_rows();
                    let groups =
                        key_groups(&evaluated(&self.order.keys, &part.rows)?, rows, self.key_groups)?;
                    part.chunk.insert(StateChunk::new(self.table, part.rows.clone(), groups))
                }
            };
            snapshot.chunk(chunk);
        }
        Ok(())
    }

    /// Restores a chunk, straight to disk if it can serve as a spilled block.
    pub fn restore(&mut self, chunk: Arc<StateChunk>) -> Result<()> {
        if chunk.table != self.table {
            return Err(DataFusionError::Internal(
                "a restored chunk belongs to another state table".to_owned(),
            ));
        }
        if let Some(spilled) = &self.spilled
            && !self.parts.is_empty()
            && spilled.range_as_block(&chunk)?.is_some()
        {
            // The rows restored so far are older, so they must reach the disk first.
            self.spill()?;
        }
        if let Some(spilled) = &mut self.spilled
            && spilled.adopt(&chunk)?
        {
            return Ok(());
        }
        if let Some(mut part) = BufferedBatch::of(chunk.rows.clone(), self.order.time)? {
            part.chunk = Some(chunk);
            self.parts.push_newest(part)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
