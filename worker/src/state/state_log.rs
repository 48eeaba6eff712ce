//! Incremental checkpoints for one table of an operator's state.
//!
//! The operator appends its changes to a log, and a restore replays the log in order. A checkpoint stores
//! only the chunks added since the previous one. When the log grows much larger than the live state, the
//! operator replaces it with a full copy.
//!
//! A chunk is an immutable batch of state rows with an id, by which later checkpoints refer to it.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch},
    compute::concat_batches,
};
use datafusion::error::Result;

use crate::own_bytes::batch_bytes;
use crate::state::{
    ChunkId, Snapshot, StateChunk, StoredRows, key_group::key_groups, local_disk::LocalDisk,
    spilled::SpilledChunks,
};

/// A log is too long when it has this many rows more than twice the live state.
const SLACK_ROWS: usize = 16 << 10;
/// A log is too large when it has this many bytes more than three times the live state.
const SLACK_BYTES: usize = 16 << 20;

/// Smaller batches are concatenated into chunks of up to eight times this size.
const SMALL_ROWS: usize = 8 << 10;

/// The changes to one state table, oldest first.
pub struct StateLog {
    table: u16,
    /// The ids of chunks that were released after a snapshot. `None` if the log retains all chunks in memory.
    released: Option<Vec<ChunkId>>,
    /// The chunks held in memory.
    chunks: Vec<Arc<StateChunk>>,
    /// Their size, which operators ask for after every batch.
    chunk_bytes: usize,
    /// Whether `chunks` has a restored chunk that this job's checkpoint files lack.
    has_unstored: bool,
    /// Changes that wait on the local disk for the next snapshot.
    spilled: Vec<Arc<dyn StoredRows>>,
    /// Changes that have not been turned into chunks yet.
    fresh: Vec<RecordBatch>,
    fresh_bytes: usize,
    rows: usize,
    /// The size of the chunks that a restore would read, without a full copy from the local disk.
    logged_bytes: usize,
    /// The size of the last full copy, which can exceed that of the state in memory. `None` while one is due.
    full_copy_bytes: Option<usize>,
}

impl StateLog {
    /// Creates a log for state table `table` that retains its chunks in memory.
    pub fn new(table: u16) -> Self {
        Self {
            table,
            released: None,
            chunks: Vec::new(),
            chunk_bytes: 0,
            has_unstored: false,
            spilled: Vec::new(),
            fresh: Vec::new(),
            fresh_bytes: 0,
            rows: 0,
            logged_bytes: 0,
            full_copy_bytes: Some(0),
        }
    }

    /// Creates a log that releases its chunks after a snapshot and remembers only their ids.
    pub fn outside(table: u16) -> Self {
        Self { released: Some(Vec::new()), ..Self::new(table) }
    }

    /// Returns the id of the state table within its operator.
    pub fn table(&self) -> u16 {
        self.table
    }

    /// Appends a batch of changes.
    pub fn push(&mut self, batch: RecordBatch) {
        self.rows += batch.num_rows();
        if batch.num_rows() > 0 {
            self.fresh_bytes += match self.released {
                Some(_) => batch.get_array_memory_size(),
                // The operator's rows account for the buffers of string views, until they are compacted.
                None => {
                    batch.columns().iter().flat_map(|column| column.to_data().get_slice_memory_size()).sum()
                }
            };
            self.fresh.push(batch);
        }
    }

    /// Appends a restored chunk that this job's checkpoint files already contain.
    pub fn restore(&mut self, chunk: Arc<StateChunk>) {
        self.rows += chunk.rows.num_rows();
        self.logged_bytes += batch_bytes(&chunk.rows);
        // Released chunks are replayed first. Once one chunk is held, later ones must be held too, to keep
        // their order.
        match self.released.as_mut().filter(|_| self.chunks.is_empty()) {
            Some(released) => released.push(chunk.id()),
            None => self.hold(chunk),
        }
    }

    /// Appends a restored chunk like [`Self::restore`]. If it is `unstored`, this job's checkpoint files lack
    /// it, and it stays in memory at least until the next snapshot.
    pub fn restore_or_hold(&mut self, chunk: Arc<StateChunk>, unstored: bool) {
        if !unstored {
            return self.restore(chunk);
        }
        self.rows += chunk.rows.num_rows();
        self.logged_bytes += batch_bytes(&chunk.rows);
        self.hold(chunk);
        self.has_unstored = true;
    }

    /// Frees the chunks in memory, and goes on like a log created by [`Self::outside`]. Returns `false` if
    /// they could not be replaced by their ids: the log is then empty, and the next snapshot must be a full
    /// one.
    #[must_use]
    pub fn release(&mut self) -> bool {
        self.chunk_bytes = 0;
        let held = self.chunks.drain(..).filter(|chunk| chunk.rows.num_rows() > 0);
        self.released.get_or_insert_default().extend(held.map(|chunk| chunk.id()));
        let is_intact = !self.has_unstored;
        if !is_intact {
            self.clear();
        }
        is_intact
    }

    /// Returns the size of the changes pushed since the last snapshot or spill.
    pub fn fresh_bytes(&self) -> usize {
        self.fresh_bytes
    }

    /// Moves the pending changes to a file on `disk`. `keys` extracts a batch's key columns. Only valid for a
    /// log created by [`Self::outside`].
    pub fn spill(
        &mut self,
        disk: &LocalDisk,
        groups: u16,
        keys: impl FnMut(&RecordBatch) -> Result<Vec<ArrayRef>>,
    ) -> Result<()> {
        let chunks = self.take_fresh(groups, keys)?;
        self.spilled.push(SpilledChunks::write(disk, &chunks)?);
        Ok(())
    }

    /// Replaces the log with `all`, a full copy of the state with `rows` rows, and adds that copy to
    /// `snapshot`.
    pub fn replace(&mut self, all: Arc<dyn StoredRows>, rows: usize, snapshot: &mut Snapshot) {
        self.clear();
        self.rows = rows;
        if let Some(released) = &mut self.released {
            released.push(all.id());
        }
        snapshot.on_disk.push(all);
    }

    /// Returns whether the log has outgrown the live state and should be replaced with a full copy.
    pub fn is_long(&self, live_rows: usize) -> bool {
        self.rows > 2 * live_rows + SLACK_ROWS
    }

    /// Like [`Self::is_long`], by size: the versions of a hot key's large value are few rows.
    pub fn is_large(&self, live_bytes: usize) -> bool {
        self.logged_bytes > 3 * live_bytes.max(self.full_copy_bytes.unwrap_or(0)) + SLACK_BYTES
    }

    /// Returns whether the log will make the next snapshot cheaper than a full one. It does not if it is too
    /// long, or if no snapshot has any of it, as in a job without checkpoints.
    pub fn is_worth_spilling(&self, live_rows: usize) -> bool {
        !self.is_long(live_rows) && self.released.as_ref().is_some_and(|released| !released.is_empty())
    }

    /// Discards the log. The caller must supply the full state before the next snapshot.
    pub fn clear(&mut self) {
        self.chunk_bytes = 0;
        self.logged_bytes = 0;
        self.full_copy_bytes = None;
        self.chunks.clear();
        self.released.iter_mut().for_each(Vec::clear);
        self.spilled.clear();
        self.fresh.clear();
        (self.fresh_bytes, self.rows, self.has_unstored) = (0, 0, false);
    }

    /// Returns the memory used. Pending batches count only in a log created by [`Self::outside`]; otherwise
    /// they are assumed to share buffers with the operator's rows.
    pub fn bytes(&self) -> usize {
        let pending = self.released.as_ref().map(|_| self.fresh_bytes);
        self.chunk_bytes + pending.unwrap_or_default()
    }

    /// Returns the memory used, if pending batches share no buffers with the operator's rows. A row store
    /// copies rows when it merges or compacts its blocks.
    pub fn unshared_bytes(&self) -> usize {
        self.chunk_bytes + self.fresh_bytes
    }

    /// Adds the whole log to `snapshot`, referring to released chunks by id. `keys` extracts a batch's key
    /// columns.
    pub fn snapshot(
        &mut self,
        snapshot: &mut Snapshot,
        groups: u16,
        keys: impl FnMut(&RecordBatch) -> Result<Vec<ArrayRef>>,
    ) -> Result<()> {
        let given: Vec<ChunkId> = snapshot.on_disk.iter().map(|rows| rows.id()).collect();
        snapshot.kept.extend(self.released.iter().flatten().filter(|id| !given.contains(id)));
        for spilled in self.spilled.drain(..) {
            self.released.iter_mut().for_each(|released| released.push(spilled.id()));
            snapshot.on_disk.push(spilled);
        }
        let fresh = self.take_fresh(groups, keys)?;
        fresh.into_iter().for_each(|chunk| self.hold(chunk));
        self.full_copy_bytes.get_or_insert(self.logged_bytes);
        self.has_unstored = false;
        self.chunks.iter().for_each(|chunk| snapshot.chunk(chunk));
        if let Some(released) = &mut self.released {
            self.chunk_bytes = 0;
            let given = self.chunks.drain(..).filter(|chunk| chunk.rows.num_rows() > 0);
            released.extend(given.map(|chunk| chunk.id()));
        }
        Ok(())
    }

    fn hold(&mut self, chunk: Arc<StateChunk>) {
        self.chunk_bytes += chunk.bytes();
        self.chunks.push(chunk);
    }

    /// Drains the pending changes into chunks.
    fn take_fresh(
        &mut self,
        groups: u16,
        mut keys: impl FnMut(&RecordBatch) -> Result<Vec<ArrayRef>>,
    ) -> Result<Vec<Arc<StateChunk>>> {
        self.fresh_bytes = 0;
        let mut chunks = Vec::new();
        let mut fresh = std::mem::take(&mut self.fresh).into_iter().peekable();
        while let Some(first) = fresh.next() {
            let (schema, mut rows) = (first.schema(), first.num_rows());
            let mut parts = vec![first];
            while let Some(part) =
                fresh.next_if(|part| part.num_rows() < SMALL_ROWS && rows + part.num_rows() <= 8 * SMALL_ROWS)
            {
                rows += part.num_rows();
                parts.push(part);
            }
            let batch = match parts.len() {
                1 => parts.swap_remove(0),
                _ => concat_batches(&schema, &parts)?,
            };
            let key_groups = key_groups(&keys(&batch)?, batch.num_rows(), groups)?;
            self.logged_bytes += batch_bytes(&batch);
            chunks.push(StateChunk::new(self.table, batch, key_groups));
        }
        Ok(chunks)
    }
}
