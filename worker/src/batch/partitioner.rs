//! Divides rows by the hash of their key into parts that can be joined or aggregated one at a time.
//!
//! The first parts stay in memory for as long as they fit, and the others go to a spill file. Within a part,
//! rows keep their order of arrival.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, UInt32Array},
    compute::take_record_batch,
    datatypes::SchemaRef,
};
use datafusion::{error::Result, physical_expr::PhysicalExprRef};

use super::{
    held::BufferedBatches,
    keys,
    run::Run,
    spill_file::{SpillFile, Spilled},
};

/// The number of parts. One level suffices for 32 times the memory, two for a thousand times.
pub const PARTS: usize = 32;

/// Rows are collected up to this size before they are divided, so that a part's blocks are not tiny.
const PENDING_BYTES_MAX: usize = 4 << 20;

/// Divides one input.
pub struct Partitioner {
    keys: Vec<PhysicalExprRef>,
    /// How often these rows have been divided before. Each level uses another hash.
    level: u64,
    pending: BufferedBatches,
    pending_bytes_max: usize,
    /// The first parts, which are in memory.
    resident: Vec<BufferedBatches>,
    /// All parts. Those in memory are empty here.
    spilled: Vec<Spilled>,
}

/// The result of a [`Partitioner`].
pub struct Parts {
    /// The first parts.
    pub resident: Vec<BufferedBatches>,
    /// The parts after those.
    pub spilled: Vec<Spilled>,
}

impl Partitioner {
    /// Creates a partitioner that writes all parts to `file`.
    pub fn new(file: &Arc<SpillFile>, keys: Vec<PhysicalExprRef>, level: u64, run: &Run) -> Self {
        let spilled = vec![Spilled::new(file); PARTS];
        let pending = BufferedBatches::new(Arc::clone(spilled[0].schema()), 0, run);
        let pending_bytes_max = (run.room_bytes() / 4).min(PENDING_BYTES_MAX);
        Self { keys, level, pending, pending_bytes_max, resident: Vec::new(), spilled }
    }

    /// Keeps the first `parts` in memory, until [`Self::evict`] is called.
    pub fn with_resident(mut self, parts: usize, index_bytes_per_row: usize, run: &Run) -> Self {
        let schema: &SchemaRef = self.spilled[0].schema();
        self.resident =
            (0..parts).map(|_| BufferedBatches::new(Arc::clone(schema), index_bytes_per_row, run)).collect();
        self
    }

    /// Adds a batch.
    pub fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        self.pending.push(batch)?;
        if self.pending.bytes() >= self.pending_bytes_max { self.flush() } else { Ok(()) }
    }

    /// Divides the rows that were pushed since the last time.
    pub fn flush(&mut self) -> Result<()> {
        let (batch, _reservation) = self.pending.take().concat()?;
        // Rows without a key stay together, in the part that is spilled first.
        if self.keys.is_empty() {
            return self.append(PARTS - 1, &batch);
        }
        let expected = batch.num_rows() / PARTS * 5 / 4;
        let mut rows: Vec<Vec<u32>> = (0..PARTS).map(|_| Vec::with_capacity(expected)).collect();
        let hashes = keys::hashes(&keys::evaluate(&self.keys, &batch)?, self.level + 1)?;
        for (row, hash) in hashes.into_iter().enumerate() {
            rows[(hash >> (u64::BITS - PARTS.ilog2())) as usize].push(row as u32);
        }
        for (part, rows) in rows.into_iter().enumerate().filter(|(_, rows)| !rows.is_empty()) {
            self.append(part, &take_record_batch(&batch, &UInt32Array::from(rows))?)?;
        }
        Ok(())
    }

    fn append(&mut self, part: usize, rows: &RecordBatch) -> Result<()> {
        match self.resident.get_mut(part) {
            Some(held) => held.push(rows),
            None => self.spilled[part].append(rows),
        }
    }

    /// Spills resident parts, the last one first, until the others fit in memory.
    pub fn evict(&mut self, run: &Run) -> Result<()> {
        while !run.may_keep(self.resident.iter().map(BufferedBatches::bytes).sum())
            || BufferedBatches::overflow(&self.resident)
        {
            let Some(held) = self.resident.pop() else { break };
            let spilled = &mut self.spilled[self.resident.len()];
            held.into_batches().iter().try_for_each(|batch| spilled.append(batch))?;
        }
        Ok(())
    }

    /// Removes and returns the rows that the resident parts have received so far.
    pub fn drain_resident(&mut self) -> Vec<RecordBatch> {
        self.resident.iter_mut().flat_map(|held| held.take().into_batches()).collect()
    }

    /// Returns the parts.
    pub fn finish(mut self) -> Result<Parts> {
        self.flush()?;
        Ok(Parts { spilled: self.spilled.split_off(self.resident.len()), resident: self.resident })
    }
}
