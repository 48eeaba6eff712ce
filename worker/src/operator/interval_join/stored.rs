//! The rows that one side keeps while they can match, in blocks in their order of arrival.
//!
//! A block is one chunk of a checkpoint, and is dropped when its last row expires. Until then, searches skip
//! its expired rows. A row's id is its position among all rows that the side has stored.

use std::{ops::RangeInclusive, sync::Arc};

use arrow::{
    array::{RecordBatch, UInt32Array},
    compute::{concat_batches, interleave_record_batch, take_record_batch},
    datatypes::SchemaRef,
};
use datafusion::error::Result;
use foldhash::HashMap;

use super::{
    spilled::SpilledRows,
    time_index::{HashedRows, RowRetention, TimeIndex, covering, overlap},
};
use crate::{
    evaluate::keys::evaluated,
    own_bytes::{batch_bytes, compacted},
    state::{
        Snapshot, StateChunk, StoredRows, key_group::key_groups, local_disk::LocalDisk, sorted_runs::Order,
        spilled::ChunkWriter,
    },
};

/// Smaller batches are merged into blocks of up to `BLOCK_BYTES`.
const SMALL_ROWS: usize = 1024;
const BLOCK_BYTES: usize = 512 << 10;
/// Small blocks wait until there are this many, because a merge has a fixed cost for each column.
const MERGED_BLOCKS: usize = 8;
/// Indexing a row costs about as much as scanning it this many times.
const SCANS_PER_ROW: usize = 4;
/// Starting a scan costs about as much as scanning this many rows.
const SCAN_START_ROWS: usize = 256;
/// The memory that a row takes in the index or while it is spilled, if all keys differ.
const ROW_OVERHEAD_BYTES: usize = 96;

pub(super) struct StoredBlock {
    pub first_id: u64,
    pub rows: RecordBatch,
    /// From the earliest to the latest time.
    pub span: RangeInclusive<i64>,
    bytes: usize,
    /// The chunk of an earlier snapshot, reused so that the rows are stored only once.
    chunk: Option<Arc<StateChunk>>,
}

impl StoredBlock {
    fn end_id(&self) -> u64 {
        self.first_id + self.rows.num_rows() as u64
    }

    fn chunk(&mut self, order: &Order, table: u16, groups: u16) -> Result<Arc<StateChunk>> {
        if let Some(chunk) = &self.chunk {
            return Ok(Arc::clone(chunk));
        }
        let groups = key_groups(&evaluated(&order.keys, &self.rows)?, self.rows.num_rows(), groups)?;
        Ok(Arc::clone(self.chunk.insert(StateChunk::new(table, self.rows.clone(), groups))))
    }
}

/// The stored rows of one input.
pub(super) struct StoredSide {
    pub schema: SchemaRef,
    pub order: Order,
    pub blocks: Vec<StoredBlock>,
    /// `None` while the other side has so few batches that scanning the blocks for each is cheaper.
    pub index: Option<TimeIndex>,
    pub spilled: Vec<SpilledRows>,
    pub retention: RowRetention,
    /// The number of rows in `blocks`.
    pub row_count: usize,
    /// The spilled blocks as checkpoints store them, each with its latest time.
    spilled_chunks: Vec<(i64, Arc<dyn StoredRows>)>,
    /// No block expires before this time.
    next_expiry_ms: i64,
    /// The rows that may still be scanned before the index is built.
    scan_budget: usize,
    /// The number of small blocks since the last merge or large block.
    unmerged_blocks: usize,
    next_id: u64,
    block_bytes: usize,
    table: u16,
    key_groups: u16,
}

impl StoredSide {
    pub fn new(schema: SchemaRef, order: Order, table: u16, key_groups: u16) -> Self {
        Self {
            schema,
            order,
            blocks: Vec::new(),
            index: None,
            spilled: Vec::new(),
            retention: RowRetention::ALL,
            row_count: 0,
            spilled_chunks: Vec::new(),
            next_expiry_ms: i64::MAX,
            scan_budget: 0,
            unmerged_blocks: 0,
            next_id: 0,
            block_bytes: 0,
            table,
            key_groups,
        }
    }

    /// Stores rows. `chunk` has the same rows, if they are restored.
    pub fn add(&mut self, rows: HashedRows, chunk: Option<Arc<StateChunk>>) -> Result<()> {
        let count = rows.hashes.len();
        if count == 0 {
            return Ok(());
        }
        if let Some(index) = &mut self.index {
            index.insert(&rows, self.next_id);
        }
        let HashedRows { rows, span, .. } = rows;
        let bytes = batch_bytes(&rows);
        self.retention.first_ms = self.retention.first_ms.min(*span.start());
        self.next_expiry_ms = self.next_expiry_ms.min(*span.end());
        self.blocks.push(StoredBlock { first_id: self.next_id, rows, span, bytes, chunk });
        self.next_id += count as u64;
        self.row_count += count;
        self.block_bytes += bytes;
        self.scan_budget = (self.scan_budget + SCANS_PER_ROW * count).min(SCANS_PER_ROW * self.row_count);
        self.unmerged_blocks = if count < SMALL_ROWS { self.unmerged_blocks + 1 } else { 0 };
        if self.unmerged_blocks == MERGED_BLOCKS { self.merge_last_blocks() } else { Ok(()) }
    }

    /// Merges the new small blocks, and older ones of similar size, so that each row is copied O(log n)
    /// times.
    fn merge_last_blocks(&mut self) -> Result<()> {
        self.unmerged_blocks = 0;
        let Some(mut merged) = self.blocks.pop() else { return Ok(()) };
        let mut batches = vec![merged.rows.clone()];
        while let Some(before) = self.blocks.pop_if(|before| {
            let is_similar = (before.rows.num_rows() as u64) < 2 * (self.next_id - merged.first_id);
            before.end_id() == merged.first_id
                && (batches.len() < MERGED_BLOCKS || is_similar)
                && before.bytes + merged.bytes <= BLOCK_BYTES
        }) {
            merged.first_id = before.first_id;
            merged.span = covering(&before.span, &merged.span);
            merged.bytes += before.bytes;
            merged.chunk = None;
            batches.push(before.rows);
        }
        if batches.len() > 1 {
            merged.rows = compacted(&concat_batches(&self.schema, batches.iter().rev())?)?;
        }
        self.blocks.push(merged);
        Ok(())
    }

    /// Counts a search for `rows` rows within `times`, and returns whether the index must be built first.
    pub fn needs_index(&mut self, rows: usize, times: &RangeInclusive<i64>) -> bool {
        if self.index.is_some() || self.blocks.is_empty() {
            return false;
        }
        let scanned = self.blocks.iter().filter(|block| overlap(&block.span, times));
        let scanned: usize = scanned.map(|block| block.rows.num_rows()).sum();
        let cost = SCAN_START_ROWS + self.blocks.len() + scanned + SCANS_PER_ROW * rows;
        self.scan_budget = self.scan_budget.saturating_sub(cost);
        self.scan_budget == 0
    }

    /// Returns the most memory that [`Self::build_index`] takes.
    pub fn index_bytes_max(&self) -> usize {
        self.row_count * ROW_OVERHEAD_BYTES
    }

    pub fn build_index(&mut self) -> Result<()> {
        let index = self.index.insert(TimeIndex::default());
        for block in &self.blocks {
            index.insert(&HashedRows::of(block.rows.clone(), &self.order)?, block.first_id);
        }
        Ok(())
    }

    /// Gathers one or more rows in memory.
    pub fn take(&self, ids: &[u64]) -> Result<RecordBatch> {
        let mut used: Vec<&RecordBatch> = Vec::new();
        let mut position_of_block: HashMap<usize, usize> = HashMap::default();
        let mut block_ids = 0..0;
        let mut position = 0;
        let mut rows = Vec::with_capacity(ids.len());
        for id in ids {
            if !block_ids.contains(id) {
                let at = self.blocks.partition_point(|block| block.first_id <= *id) - 1;
                block_ids = self.blocks[at].first_id..self.blocks[at].end_id();
                position = *position_of_block.entry(at).or_insert_with(|| {
                    used.push(&self.blocks[at].rows);
                    used.len() - 1
                });
            }
            rows.push((position, (id - block_ids.start) as usize));
        }
        Ok(match used[..] {
            [only] => {
                take_record_batch(only, &UInt32Array::from_iter_values(rows.iter().map(|row| row.1 as u32)))?
            }
            _ => interleave_record_batch(&used, &rows)?,
        })
    }

    /// Lets the rows up to `until_ms` expire. The time never decreases.
    pub fn expire(&mut self, until_ms: i64) {
        self.retention = RowRetention {
            expired_ms: until_ms,
            recent_id: self.next_id,
            first_ms: until_ms.saturating_add(1),
        };
        if until_ms < self.next_expiry_ms {
            return;
        }
        for block in self.blocks.extract_if(.., |block| *block.span.end() <= until_ms) {
            self.row_count -= block.rows.num_rows();
            self.block_bytes -= block.bytes;
        }
        self.spilled.retain(|rows| *rows.span.end() > until_ms);
        self.spilled_chunks.retain(|(last_ms, _)| *last_ms > until_ms);
        let ends = self.blocks.iter().map(|block| *block.span.end());
        self.next_expiry_ms =
            ends.chain(self.spilled_chunks.iter().map(|chunk| chunk.0)).fold(i64::MAX, i64::min);
        if self.blocks.is_empty() {
            self.index = None;
        }
        if let Some(index) = self.index.as_mut().filter(|index| index.row_count() > self.row_count * 3 / 2) {
            index.remove_until(until_ms);
        }
    }

    /// Moves all rows to `disk`. A table takes rows until it spans the interval's `length_ms`, so that a
    /// search looks into few tables, and finds few rows of other times there.
    pub fn spill(&mut self, disk: &LocalDisk, length_ms: i64) -> Result<()> {
        self.index = None;
        self.row_count = 0;
        self.block_bytes = 0;
        let mut blocks = std::mem::take(&mut self.blocks).into_iter().peekable();
        while let Some(time_ms) = blocks.peek().map(|block| *block.span.start()) {
            let mut writer = ChunkWriter::create(disk)?;
            let mut batches = Vec::new();
            let mut bytes = 0;
            // Sorting takes memory, and the first spill can be far larger than the share.
            while let Some(mut block) = blocks.next_if(|_| bytes <= disk.share_bytes()) {
                let chunk = block.chunk(&self.order, self.table, self.key_groups)?;
                self.spilled_chunks.push((*block.span.end(), Arc::new(writer.append(&chunk)?)));
                bytes += block.bytes + block.rows.num_rows() * ROW_OVERHEAD_BYTES;
                batches.push((block.first_id, HashedRows::of(block.rows, &self.order)?));
            }
            writer.finish()?;
            let open =
                self.spilled.pop_if(|rows| rows.span.end().saturating_sub(*rows.span.start()) <= length_ms);
            let mut table = open.map_or_else(|| SpilledRows::create(disk, &self.schema, time_ms), Ok)?;
            table.write(&batches, bytes)?;
            self.spilled.push(table);
        }
        Ok(())
    }

    /// Returns the memory that a spill would free.
    pub fn bytes(&self) -> usize {
        self.block_bytes + self.index.as_ref().map_or(0, TimeIndex::bytes)
    }

    pub fn snapshot(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        snapshot.on_disk.extend(self.spilled_chunks.iter().map(|(_, chunk)| Arc::clone(chunk)));
        for block in &mut self.blocks {
            snapshot.chunk(&block.chunk(&self.order, self.table, self.key_groups)?);
        }
        Ok(())
    }
}
