//! Buffers rows until the watermark passes them, spilling to sorted runs if the state backend allows it.
//!
//! A run is the output of one spill, sorted by time and then by key hash. A `SortPosition` is a position in
//! that order. A row is late if its time is at or before `Progress::fired_ms`, up to which the operator has
//! emitted its results.
//!
//! Rows with the same time and key are released in order of arrival: those on disk are always the older ones.

use std::{collections::VecDeque, sync::Arc};

use arrow::{
    array::{Array as _, BooleanArray, RecordBatch, TimestampMillisecondArray},
    compute::{filter_record_batch, not},
};
use datafusion::{
    error::{DataFusionError, Result},
    execution::memory_pool::MemoryReservation,
    physical_expr::PhysicalExpr,
};

use super::{
    progress::Progress,
    sorted_runs::{Order, SortPosition, SortedRuns},
};
use crate::{
    evaluate::{keys::evaluated, times::times},
    own_bytes::batch_bytes,
    state::{Snapshot, StateChunk, key_group::key_groups, local_disk::LocalDisk},
};

/// A checkpointed buffer that releases rows by a time column: their event time or their window's end.
pub struct EventTimeBuffer {
    order: Order,
    /// The id of the state table within its operator.
    table: u16,
    key_groups: u16,
    /// The batches in memory.
    parts: VecDeque<Part>,
    bytes: usize,
    /// `None` if all rows stay in memory.
    spilled: Option<SortedRuns>,
}

struct Part {
    rows: RecordBatch,
    bytes: usize,
    first_ms: i64,
    last_ms: i64,
    /// The earliest time in this and all later parts, at which a search for due rows stops.
    earliest_ms: i64,
    /// Whether the rows are sorted by time.
    is_sorted: bool,
    /// The chunk from an earlier snapshot, reused so that the rows are stored only once.
    chunk: Option<Arc<StateChunk>>,
}

impl Part {
    /// Returns `None` for an empty batch. A row with a NULL time is due immediately.
    fn of(rows: RecordBatch, time: usize) -> Result<Option<Self>> {
        let times = times(rows.column(time))?;
        let (mut range, mut is_sorted) = (None, true);
        for time in (0..times.len()).map(|row| time_of(times, row)) {
            let (first, last) = range.unwrap_or((time, time));
            is_sorted &= last <= time;
            range = Some((first.min(time), last.max(time)));
        }
        let bytes = batch_bytes(&rows);
        Ok(range.map(|(first_ms, last_ms)| Self {
            rows,
            bytes,
            first_ms,
            last_ms,
            earliest_ms: first_ms,
            is_sorted,
            chunk: None,
        }))
    }

    /// Splits the batch into the rows at or before `until_ms` and the later ones.
    fn split(&self, until_ms: i64, time: usize) -> Result<(RecordBatch, RecordBatch)> {
        let times = times(self.rows.column(time))?;
        let is_due = |row: usize| time_of(times, row) <= until_ms;
        let rows = self.rows.num_rows();
        if self.is_sorted {
            let due = (0..rows).take_while(|row| is_due(*row)).count();
            return Ok((self.rows.slice(0, due), self.rows.slice(due, rows - due)));
        }
        let due: BooleanArray = (0..rows).map(|row| Some(is_due(row))).collect();
        Ok((filter_record_batch(&self.rows, &due)?, filter_record_batch(&self.rows, &not(&due)?)?))
    }
}

fn time_of(times: &TimestampMillisecondArray, row: usize) -> i64 {
    if times.is_valid(row) { times.value(row) } else { i64::MIN }
}

impl EventTimeBuffer {
    /// Creates an empty buffer. `time` is the time column's index, and `keys` determine each row's key group.
    pub fn new(time: usize, keys: Vec<Arc<dyn PhysicalExpr>>, table: u16, key_groups: u16) -> Self {
        let order = Order { time, keys };
        Self { order, table, key_groups, parts: VecDeque::new(), bytes: 0, spilled: None }
    }

    /// Enables spilling to `disk`.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) {
        self.spilled = Some(SortedRuns::new(disk, self.order.clone(), self.table, self.key_groups));
    }

    /// Returns the time column and partition keys by which rows are released.
    pub fn order(&self) -> &Order {
        &self.order
    }

    /// Returns the job's number of key groups.
    pub fn key_groups(&self) -> u16 {
        self.key_groups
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
        if let Some(part) = Part::of(batch, self.order.time)? {
            self.keep(part);
        }
        Ok(())
    }

    /// Returns the on-time rows of `batch` and reports the late ones to `progress`.
    pub fn in_time(&self, batch: RecordBatch, progress: &mut Progress) -> Result<RecordBatch> {
        self.later_than(progress.fired_ms, batch, progress)
    }

    /// Returns the rows of `batch` after `complete_ms`, and reports the others to `progress` as late.
    pub fn later_than(
        &self,
        complete_ms: i64,
        batch: RecordBatch,
        progress: &mut Progress,
    ) -> Result<RecordBatch> {
        let times = times(batch.column(self.order.time))?;
        if times.iter().flatten().all(|time| time > complete_ms) {
            return Ok(batch);
        }
        let kept: BooleanArray =
            (0..times.len()).map(|row| Some(times.is_null(row) || times.value(row) > complete_ms)).collect();
        progress.drop_late(&filter_record_batch(&batch, &not(&kept)?)?, self.order.time)?;
        Ok(filter_record_batch(&batch, &kept)?)
    }

    /// Reserves memory for the buffer plus `others` bytes, spilling first if necessary.
    pub fn fit(&mut self, memory: &MemoryReservation, others: usize) -> Result<()> {
        if !self.has_room(memory, self.bytes, others) {
            self.spill()?;
        }
        memory.try_resize(self.bytes + others)
    }

    /// Tries to reserve `bytes + others`, with `bytes` limited to the operator's share. If spilling is
    /// disabled, returns `true` and reserves nothing.
    pub fn has_room(&self, memory: &MemoryReservation, bytes: usize, others: usize) -> bool {
        self.spilled.as_ref().is_none_or(|spilled| spilled.disk().takes(memory, bytes, others))
    }

    /// Spills all rows in memory, if spilling is enabled.
    pub fn spill(&mut self) -> Result<()> {
        let Some(spilled) = self.spilled.as_mut().filter(|_| !self.parts.is_empty()) else { return Ok(()) };
        spilled.spill([Ok(self.parts.drain(..).map(|part| part.rows).collect())])?;
        self.bytes = 0;
        Ok(())
    }

    /// Returns the position to pass to the next [`Self::take`], so that the rows up to `until_ms` are read in
    /// steps that fit into memory. The last step ends at `SortPosition::end_of(until_ms)`. Returns `None` if
    /// no rows are due.
    pub fn reach(&mut self, until_ms: i64) -> Result<Option<SortPosition>> {
        let end = SortPosition::end_of(until_ms);
        let in_memory = (self.first_ms() <= until_ms).then_some(end);
        let Some(spilled) = &self.spilled else { return Ok(in_memory) };
        let at_once_bytes = spilled.step_bytes().max(spilled.disk().at_once_bytes());
        match spilled.bytes_to(end) {
            0 if self.bytes <= at_once_bytes || self.due_bytes(until_ms) <= at_once_bytes => {
                return Ok(in_memory);
            }
            bytes if bytes + self.bytes <= spilled.step_bytes() => return Ok(Some(end)),
            _ => self.spill()?,
        }
        Ok(self.spilled.as_ref().and_then(|spilled| spilled.reach(end)))
    }

    /// Returns the size of the batches in memory that have rows at or before `until_ms`.
    fn due_bytes(&self, until_ms: i64) -> usize {
        let parts = self.parts.iter().take_while(|part| part.earliest_ms <= until_ms);
        parts.filter(|part| part.first_ms <= until_ms).map(|part| part.bytes).sum()
    }

    /// Removes and returns the rows up to and including `upto`.
    pub fn take(&mut self, upto: SortPosition) -> Result<Vec<RecordBatch>> {
        if upto != SortPosition::end_of(upto.time_ms) {
            // The step ends within one timestamp, and only spilled rows are sorted by key hash.
            self.spill()?;
        }
        let mut taken = self.take_from_memory(upto.time_ms)?;
        if let Some(spilled) = &mut self.spilled {
            let from_disk = spilled.take(upto)?;
            taken.splice(..0, from_disk.rows);
            for rest in from_disk.rest.into_iter().rev() {
                Part::of(rest, self.order.time)?.into_iter().for_each(|part| self.keep_as_oldest(part));
            }
        }
        Ok(taken)
    }

    /// Removes and returns all rows at or before `until_ms`, whether or not they fit into memory.
    pub fn take_until(&mut self, until_ms: i64) -> Result<Vec<RecordBatch>> {
        self.take(SortPosition::end_of(until_ms))
    }

    fn take_from_memory(&mut self, until_ms: i64) -> Result<Vec<RecordBatch>> {
        let mut taken = Vec::new();
        let mut waiting = Vec::new();
        while self.first_ms() <= until_ms
            && let Some(part) = self.parts.pop_front()
        {
            self.bytes -= part.bytes;
            if part.last_ms <= until_ms {
                taken.push(part.rows);
            } else if part.first_ms > until_ms {
                waiting.push(part);
            } else {
                let (due, rest) = part.split(until_ms, self.order.time)?;
                taken.push(due);
                waiting.extend(Part::of(rest, self.order.time)?);
            }
        }
        waiting.into_iter().rev().for_each(|part| self.keep_as_oldest(part));
        Ok(taken)
    }

    /// Iterates over the batches in memory, ignoring spilled rows.
    pub fn rows(&self) -> impl Iterator<Item = &RecordBatch> {
        self.parts.iter().map(|part| &part.rows)
    }

    /// Returns the size of the rows in memory.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds all rows to a snapshot. Unchanged batches reuse their earlier chunks.
    pub fn snapshot(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.spilled.iter().for_each(|spilled| spilled.snapshot(snapshot));
        for part in &mut self.parts {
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
        if let Some(part) = Part::of(chunk.rows.clone(), self.order.time)? {
            self.keep(Part { chunk: Some(chunk), ..part });
        }
        Ok(())
    }

    fn keep(&mut self, part: Part) {
        for older in self.parts.iter_mut().rev().take_while(|older| older.earliest_ms > part.first_ms) {
            older.earliest_ms = part.first_ms;
        }
        self.bytes += part.bytes;
        self.parts.push_back(part);
    }

    fn keep_as_oldest(&mut self, part: Part) {
        self.bytes += part.bytes;
        self.parts.push_front(Part { earliest_ms: part.first_ms.min(self.first_ms()), ..part });
    }

    /// Returns the earliest time in memory, or `i64::MAX` if there are no rows.
    fn first_ms(&self) -> i64 {
        self.parts.front().map_or(i64::MAX, |part| part.earliest_ms)
    }
}

#[cfg(test)]
mod tests;
