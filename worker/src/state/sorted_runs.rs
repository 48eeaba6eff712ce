//! Sorted runs on the local disk, for spilled rows that wait for the watermark.
//!
//! Each spill writes a run that is sorted by time, then by the hash of the partition key, and divided into
//! blocks. Rows are read back in that order, in steps that fit into memory. A step may end between any two
//! keys, because different keys could just as well be processed by different subtasks.
//!
//! Blocks are listed oldest first, so rows with the same time and key are read in order of arrival.

use std::{
    ops::{Range, RangeInclusive},
    sync::Arc,
};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, RecordBatch},
    buffer::NullBuffer,
    compute::interleave_record_batch,
    datatypes::{DataType, Int64Type},
};
use datafusion::{error::Result, physical_expr::PhysicalExpr};

use crate::{
    evaluate::{keys::evaluated, times::times},
    own_bytes::batch_bytes,
    state::{
        Snapshot, StateChunk,
        key_group::{hashes, of_hash},
        local_disk::LocalDisk,
        spilled::{ChunkWriter, SpilledChunk},
    },
};

/// A block is the operator's memory share divided by this. Blocks are small because a read touches every run.
const BLOCK_DIVISOR: usize = 32;
/// A read step is the memory share divided by this. Processing the rows needs at least as much again.
const STEP_DIVISOR: usize = 4;
/// The rest of a block is written back in this many pieces, so that the next watermark rewrites less.
const REST_PIECES: usize = 4;
const PIECE_ROWS_MIN: usize = 1024;
/// A spill is not divided into smaller runs than this, because every run slows reads down.
const PART_BYTES_MIN: usize = 1 << 20;

/// A row's position in the sort order: by time, then by key hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SortPosition {
    /// `i64::MIN` for a NULL time, which therefore sorts first.
    pub time_ms: i64,
    /// The hash of the partition key.
    pub hash: u64,
}

impl SortPosition {
    /// Returns the last position that has time `time_ms`.
    pub fn end_of(time_ms: i64) -> Self {
        Self { time_ms, hash: u64::MAX }
    }

    fn before(self) -> Self {
        match self.hash.checked_sub(1) {
            Some(hash) => Self { hash, ..self },
            None => Self::end_of(self.time_ms.saturating_sub(1)),
        }
    }

    fn after(self) -> Self {
        match self.hash.checked_add(1) {
            Some(hash) => Self { hash, ..self },
            None => Self { time_ms: self.time_ms.saturating_add(1), hash: 0 },
        }
    }
}

/// Defines how the sort position of a row is computed.
#[derive(Clone)]
pub struct Order {
    /// Index of the time column, in milliseconds.
    pub time: usize,
    /// The keys that partition rows among subtasks.
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
}

impl Order {
    /// Computes the sort position of each row.
    pub fn positions(&self, rows: &RecordBatch) -> Result<Vec<SortPosition>> {
        let (times, nulls) = milliseconds(rows.column(self.time))?;
        let time_of = |row: usize| match nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
            true => times[row],
            false => i64::MIN,
        };
        let hashes = hashes(&evaluated(&self.keys, rows)?, rows.num_rows())?;
        let positions = hashes.into_iter().enumerate();
        Ok(positions.map(|(row, hash)| SortPosition { time_ms: time_of(row), hash }).collect())
    }
}

fn milliseconds(column: &ArrayRef) -> Result<(&[i64], Option<NullBuffer>)> {
    let values: &[i64] = match column.data_type() {
        DataType::Int64 => column.as_primitive::<Int64Type>().values(),
        _ => times(column)?.values(),
    };
    Ok((values, column.nulls().cloned()))
}

/// The spilled runs of one state table, with an in-memory index of their blocks.
pub struct SortedRuns {
    disk: LocalDisk,
    order: Order,
    /// The id of the state table within its operator.
    table: u16,
    key_groups: u16,
    blocks: Vec<Block>,
}

/// A contiguous range of a run, stored as one checkpoint chunk.
struct Block {
    chunk: Arc<SpilledChunk>,
    /// Rows before this position have already been taken.
    first: SortPosition,
    last: SortPosition,
    bytes: usize,
}

/// Blocks that are on disk but not yet in the index. [`SortedRuns::replace`] adds them.
pub struct Written(Vec<Block>);

/// The rows that [`SortedRuns::take`] removed from disk.
#[derive(Default)]
pub struct Taken {
    /// The rows up to the requested position.
    pub rows: Vec<RecordBatch>,
    /// Later rows from the same blocks, each batch sorted by time. The caller must keep them.
    pub rest: Vec<RecordBatch>,
}

impl SortedRuns {
    /// Creates an empty set of runs for state table `table`.
    pub fn new(disk: &LocalDisk, order: Order, table: u16, key_groups: u16) -> Self {
        Self { disk: disk.clone(), order, table, key_groups, blocks: Vec::new() }
    }

    /// Returns the disk that holds the runs.
    pub fn disk(&self) -> &LocalDisk {
        &self.disk
    }

    /// Returns the target number of bytes to read back in one step.
    pub fn step_bytes(&self) -> usize {
        self.disk.share_bytes() / STEP_DIVISOR
    }

    fn block_bytes(&self) -> usize {
        self.disk.share_bytes() / BLOCK_DIVISOR
    }

    /// Spills rows. Each of `parts` becomes at least one sorted run of its own.
    pub fn spill(&mut self, parts: impl IntoIterator<Item = Result<Vec<RecordBatch>>>) -> Result<()> {
        let Written(blocks) = self.write(parts)?;
        self.blocks.extend(blocks);
        Ok(())
    }

    /// Writes runs without adding them to the index, for use with [`Self::replace`].
    pub fn write(&self, parts: impl IntoIterator<Item = Result<Vec<RecordBatch>>>) -> Result<Written> {
        let mut writer = ChunkWriter::create(&self.disk)?;
        let mut blocks = Vec::new();
        for part in parts {
            // Sorting takes memory, and the first spill can be far larger than the share.
            for run in in_parts(&part?, self.disk.share_bytes(), 0) {
                self.write_part(&run, &mut writer, &mut blocks)?;
            }
        }
        writer.finish()?;
        Ok(Written(blocks))
    }

    fn write_part(
        &self,
        batches: &[RecordBatch],
        writer: &mut ChunkWriter<'_>,
        blocks: &mut Vec<Block>,
    ) -> Result<()> {
        let mut sorted: Vec<(SortPosition, u32, u32)> =
            Vec::with_capacity(batches.iter().map(RecordBatch::num_rows).sum());
        for (at, batch) in batches.iter().enumerate() {
            let positions = self.order.positions(batch)?.into_iter().enumerate();
            sorted.extend(positions.map(|(row, position)| (position, at as u32, row as u32)));
        }
        sorted.sort_unstable();
        let bytes: usize = batches.iter().map(batch_bytes).sum();
        let rows_per_block = sorted.len().saturating_mul(self.block_bytes()) / bytes.max(1);
        let batches: Vec<&RecordBatch> = batches.iter().collect();
        for rows in sorted.chunks(rows_per_block.max(1)) {
            let at: Vec<(usize, usize)> =
                rows.iter().map(|(_, batch, row)| (*batch as usize, *row as usize)).collect();
            let groups = rows.iter().map(|(position, ..)| of_hash(position.hash, self.key_groups)).collect();
            let chunk = StateChunk::new(self.table, interleave_record_batch(&batches, &at)?, groups);
            let (first, last) = (rows[0].0, rows[rows.len() - 1].0);
            let bytes = batch_bytes(&chunk.rows);
            blocks.push(Block { chunk: Arc::new(writer.append(&chunk)?), first, last, bytes });
        }
        Ok(())
    }

    /// Stores a restored checkpoint chunk as a block, if it is sorted and at least half a block in size.
    /// Returns whether it did. A disk that is a last resort takes none.
    pub fn adopt(&mut self, chunk: &Arc<StateChunk>) -> Result<bool> {
        let Some((first, last)) = self.range_as_block(chunk)? else { return Ok(false) };
        let bytes = batch_bytes(&chunk.rows);
        let mut writer = ChunkWriter::create(&self.disk)?;
        let spilled = Arc::new(writer.append(chunk)?);
        writer.finish()?;
        self.blocks.push(Block { chunk: spilled, first, last, bytes });
        Ok(true)
    }

    /// Returns the first and last position of a chunk that [`Self::adopt`] accepts.
    pub fn range_as_block(&self, chunk: &StateChunk) -> Result<Option<(SortPosition, SortPosition)>> {
        if self.disk.is_last_resort() || batch_bytes(&chunk.rows) < self.block_bytes() / 2 {
            return Ok(None);
        }
        let positions = self.order.positions(&chunk.rows)?;
        Ok(positions.first().copied().zip(positions.last().copied()).filter(|_| positions.is_sorted()))
    }

    /// Returns the total size of the blocks that start at or before `upto`.
    pub fn bytes_to(&self, upto: SortPosition) -> usize {
        self.blocks.iter().filter(|block| block.first <= upto).map(|block| block.bytes).sum()
    }

    /// Returns the position, at most `upto`, at which the next read step must end to fit into memory. Returns
    /// `None` if no rows are due.
    pub fn reach(&self, upto: SortPosition) -> Option<SortPosition> {
        let due = self.blocks.iter().filter(|block| block.first <= upto);
        let due: Vec<(SortPosition, usize)> = due.map(|block| (block.first, block.bytes)).collect();
        let is_any = !due.is_empty();
        let next = split_points(due, self.step_bytes()).first().copied();
        is_any.then(|| next.map_or(upto, SortPosition::before))
    }

    /// Removes and returns the rows up to and including `upto`. If `upto` is a [`SortPosition::end_of`], the
    /// remainder of each partly read block is removed too, as [`Taken::rest`], unless newer rows for its
    /// positions stay on disk.
    pub fn take(&mut self, upto: SortPosition) -> Result<Taken> {
        let mut taken = Taken::default();
        let mut newer: Vec<Block> = Vec::new();
        while let Some(mut block) = self.blocks.pop() {
            if block.first > upto {
                newer.push(block);
                continue;
            }
            let rows = block.chunk.read()?.rows.clone();
            let positions = self.order.positions(&rows)?;
            let first = positions.partition_point(|position| *position < block.first);
            let end = positions.partition_point(|position| *position <= upto);
            if first < end {
                taken.rows.push(rows.slice(first, end - first));
            }
            if end == positions.len() {
                continue;
            }
            let rest = rows.slice(end, positions.len() - end);
            if upto != SortPosition::end_of(upto.time_ms) {
                block.bytes = block.bytes / positions.len() * rest.num_rows();
                block.first = upto.after();
                newer.push(block);
            } else if newer.iter().any(|newer| newer.first <= block.last && positions[end] <= newer.last) {
                newer.extend(self.write_in_pieces(&rest)?.0.into_iter().rev());
            } else {
                taken.rest.push(rest);
            }
        }
        self.blocks.extend(newer.into_iter().rev());
        taken.rows.reverse();
        taken.rest.reverse();
        Ok(taken)
    }

    fn write_in_pieces(&self, rows: &RecordBatch) -> Result<Written> {
        let count = rows.num_rows();
        let piece = count.div_ceil(REST_PIECES).max(PIECE_ROWS_MIN);
        self.write(
            (0..count).step_by(piece).map(|first| Ok(vec![rows.slice(first, piece.min(count - first))])),
        )
    }

    /// Divides the hash space into ranges whose rows within `times` fit into one read step. Returns no ranges
    /// if there are no such rows. All rows of a run must have the same time.
    pub fn hash_ranges(&self, times: &Range<i64>) -> Vec<RangeInclusive<u64>> {
        let starts = self.blocks_within(times).map(|block| (block.first.hash, block.bytes));
        let starts: Vec<(u64, usize)> = starts.collect();
        if starts.is_empty() {
            return Vec::new();
        }
        let points = split_points(starts, self.step_bytes());
        let firsts = std::iter::once(0).chain(points.iter().copied());
        let lasts = points.iter().map(|point| point - 1).chain([u64::MAX]);
        firsts.zip(lasts).map(|(first, last)| first..=last).collect()
    }

    /// Reads the rows within `times` and `hashes` one block at a time, without removing them.
    pub fn read(
        &self,
        times: &Range<i64>,
        hashes: RangeInclusive<u64>,
    ) -> impl Iterator<Item = Result<RecordBatch>> {
        let overlaps =
            |block: &&Block| block.first.hash <= *hashes.end() && block.last.hash >= *hashes.start();
        let mut blocks: Vec<&Block> = self.blocks_within(times).filter(overlaps).collect();
        blocks.sort_by_key(|block| block.first.time_ms);
        blocks.into_iter().map(move |block| {
            let rows = block.chunk.read()?.rows.clone();
            if hashes.contains(&block.first.hash) && hashes.contains(&block.last.hash) {
                return Ok(rows);
            }
            let positions = self.order.positions(&rows)?;
            let first = positions.partition_point(|position| position.hash < *hashes.start());
            let end = positions.partition_point(|position| position.hash <= *hashes.end());
            Ok(rows.slice(first, end - first))
        })
    }

    fn blocks_within(&self, times: &Range<i64>) -> impl Iterator<Item = &Block> {
        self.blocks.iter().filter(|block| times.contains(&block.first.time_ms))
    }

    /// Returns how many blocks of `time_ms` overlap at `hash`.
    pub fn depth(&self, time_ms: i64, hash: u64) -> usize {
        let times = time_ms..time_ms + 1;
        self.blocks_within(&times).filter(|block| block.first.hash <= hash && hash <= block.last.hash).count()
    }

    /// Replaces the rows of `time_ms` within `hashes`. Other rows in the affected blocks are rewritten.
    pub fn replace(
        &mut self,
        time_ms: i64,
        hashes: &RangeInclusive<u64>,
        replacement: Written,
    ) -> Result<()> {
        let is_touched = |block: &Block| {
            block.first.time_ms == time_ms
                && block.first.hash <= *hashes.end()
                && block.last.hash >= *hashes.start()
        };
        let Written(mut blocks) = replacement;
        for block in std::mem::take(&mut self.blocks) {
            if !is_touched(&block) {
                blocks.push(block);
            } else if !hashes.contains(&block.first.hash) || !hashes.contains(&block.last.hash) {
                let rows = block.chunk.read()?.rows.clone();
                let positions = self.order.positions(&rows)?;
                let first = positions.partition_point(|position| position.hash < *hashes.start());
                let end = positions.partition_point(|position| position.hash <= *hashes.end());
                let others = [rows.slice(0, first), rows.slice(end, rows.num_rows() - end)];
                blocks.extend(self.write(others.map(|rows| Ok(vec![rows])))?.0);
            }
        }
        self.blocks = blocks;
        Ok(())
    }

    /// Drops each block whose first time fails `is_needed`.
    pub fn retain(&mut self, is_needed: impl Fn(i64) -> bool) {
        self.blocks.retain(|block| is_needed(block.first.time_ms));
    }

    /// Adds all blocks to a snapshot without reading them.
    pub fn snapshot(&self, snapshot: &mut Snapshot) {
        let chunks = self.blocks.iter().map(|block| Arc::clone(&block.chunk) as Arc<_>);
        snapshot.on_disk.extend(chunks);
    }
}

/// Divides `batches` into consecutive parts with equally many rows, each about once to twice `bytes` in size.
/// That size includes `extra_row_bytes` for each row.
pub fn in_parts(batches: &[RecordBatch], bytes: usize, extra_row_bytes: usize) -> Vec<Vec<RecordBatch>> {
    let rows: usize = batches.iter().map(RecordBatch::num_rows).sum();
    let total = batches.iter().map(batch_bytes).sum::<usize>() + rows * extra_row_bytes;
    let part_rows = rows.div_ceil((total / bytes.max(PART_BYTES_MIN)).max(1));
    let (mut parts, mut room) = (Vec::<Vec<RecordBatch>>::new(), 0);
    for batch in batches {
        let mut first = 0;
        while first < batch.num_rows() {
            if room == 0 {
                parts.push(Vec::new());
                room = part_rows;
            }
            let rows = room.min(batch.num_rows() - first);
            parts.last_mut().expect("there is room only in a part").push(batch.slice(first, rows));
            (first, room) = (first + rows, room - rows);
        }
    }
    parts
}

/// Takes the start and size of each block, and returns split points that keep each part within `bytes_max`. A
/// part always includes all blocks at its first position, even if they exceed the limit.
fn split_points<P: Ord + Copy>(mut starts: Vec<(P, usize)>, bytes_max: usize) -> Vec<P> {
    starts.sort_unstable();
    let (mut points, mut part, mut bytes) = (Vec::new(), None, 0);
    for (start, block_bytes) in starts {
        if bytes + block_bytes > bytes_max && part.is_some_and(|part| start > part) {
            points.push(start);
            (part, bytes) = (None, 0);
        }
        part = part.or(Some(start));
        bytes += block_bytes;
    }
    points
}
