//! The batches that a buffer has in memory. A watermark visits only those that have due rows.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arrow::{
    array::{Array as _, BooleanArray, RecordBatch, TimestampMillisecondArray},
    compute::{concat_batches, filter_record_batch, not},
};
use datafusion::error::Result;

use crate::{
    evaluate::times::{sorted_by_time, times},
    own_bytes::batch_bytes,
    state::StateChunk,
};

/// Batches are merged up to this size. A slow stream would otherwise give every few rows a chunk of their own.
const MERGED_ROWS_MAX: usize = 2048;
const MERGED_BYTES_MAX: usize = 256 << 10;

pub(super) struct BufferedBatch {
    pub rows: RecordBatch,
    /// The chunk from an earlier snapshot, reused so that the rows are stored only once.
    pub chunk: Option<Arc<StateChunk>>,
    bytes: usize,
    first_ms: i64,
    last_ms: i64,
    /// Whether the rows are sorted by time, and no time is NULL.
    is_sorted: bool,
    /// Whether an earlier watermark has taken some of the batch.
    is_rest: bool,
}

impl BufferedBatch {
    /// Returns `None` for an empty batch. A row with a NULL time is due immediately.
    pub fn of(rows: RecordBatch, time: usize) -> Result<Option<Self>> {
        let times = times(rows.column(time))?;
        let mut range = None;
        let mut is_sorted = times.null_count() == 0;
        for time in (0..times.len()).map(|row| time_of(times, row)) {
            let (first, last) = range.unwrap_or((time, time));
            is_sorted &= last <= time;
            range = Some((first.min(time), last.max(time)));
        }
        let bytes = batch_bytes(&rows);
        Ok(range.map(|(first_ms, last_ms)| Self {
            rows,
            chunk: None,
            bytes,
            first_ms,
            last_ms,
            is_sorted,
            is_rest: false,
        }))
    }

    /// Splits the batch into the rows at or before `until_ms` and any later ones.
    fn split(self, until_ms: i64, time: usize) -> Result<(RecordBatch, Option<Self>)> {
        if self.last_ms <= until_ms {
            return Ok((self.rows, None));
        }
        let times = times(self.rows.column(time))?;
        let count = times.len();
        if self.is_sorted {
            let due = times.values().partition_point(|time| *time <= until_ms);
            let rows = self.rows.slice(due, count - due);
            let bytes = self.bytes * (count - due) / count;
            let rest = Self { rows, chunk: None, bytes, first_ms: times.value(due), ..self };
            return Ok((self.rows.slice(0, due), Some(rest)));
        }
        let due: BooleanArray = (0..count).map(|row| Some(time_of(times, row) <= until_ms)).collect();
        let mut rest = filter_record_batch(&self.rows, &not(&due)?)?;
        if self.is_rest {
            // The batch spans many watermarks, each of which would copy it.
            rest = sorted_by_time(&rest, time)?;
        }
        let rest = Self::of(rest, time)?.map(|rest| Self { is_rest: true, ..rest });
        Ok((filter_record_batch(&self.rows, &due)?, rest))
    }

    /// Only batches of similar size are merged, so that each row is copied O(log n) times.
    fn merges_with(&self, newer: &Self) -> bool {
        self.rows.num_rows() < 2 * newer.rows.num_rows()
            && self.rows.num_rows() + newer.rows.num_rows() <= MERGED_ROWS_MAX
            && self.bytes + newer.bytes <= MERGED_BYTES_MAX
            && self.rows.schema_ref() == newer.rows.schema_ref()
    }

    fn merged(&self, newer: &Self) -> Result<Self> {
        Ok(Self {
            rows: concat_batches(self.rows.schema_ref(), [&self.rows, &newer.rows])?,
            chunk: None,
            bytes: self.bytes + newer.bytes,
            first_ms: self.first_ms.min(newer.first_ms),
            last_ms: self.last_ms.max(newer.last_ms),
            is_sorted: self.is_sorted && newer.is_sorted && self.last_ms <= newer.first_ms,
            is_rest: false,
        })
    }
}

fn time_of(times: &TimestampMillisecondArray, row: usize) -> i64 {
    if times.is_valid(row) { times.value(row) } else { i64::MIN }
}

#[derive(Default)]
pub(super) struct BufferedBatches {
    /// By their position in the order of arrival.
    pub by_position: BTreeMap<i64, BufferedBatch>,
    /// The earliest time and the position of each part.
    by_time: BTreeSet<(i64, i64)>,
    pub bytes: usize,
}

impl BufferedBatches {
    pub fn is_empty(&self) -> bool {
        self.by_position.is_empty()
    }

    /// Returns the earliest time, or `i64::MAX` if there are no rows.
    pub fn first_ms(&self) -> i64 {
        self.by_time.first().map_or(i64::MAX, |(first_ms, _)| *first_ms)
    }

    pub fn push_newest(&mut self, mut part: BufferedBatch) -> Result<()> {
        while let Some((&position, last)) = self.by_position.last_key_value()
            && last.merges_with(&part)
        {
            part = last.merged(&part)?;
            self.remove(position);
        }
        self.insert(self.by_position.last_key_value().map_or(0, |(last, _)| last + 1), part);
        Ok(())
    }

    pub fn push_oldest(&mut self, part: BufferedBatch) {
        self.insert(self.by_position.first_key_value().map_or(0, |(first, _)| first - 1), part);
    }

    /// Returns the size of the batches that have rows at or before `until_ms`.
    pub fn due_bytes(&self, until_ms: i64) -> usize {
        self.due(until_ms).map(|position| self.by_position[&position].bytes).sum()
    }

    /// Removes and returns the rows whose column `time` is at or before `until_ms`, oldest batch first.
    pub fn take_until(&mut self, until_ms: i64, time: usize) -> Result<Vec<RecordBatch>> {
        let mut positions: Vec<i64> = self.due(until_ms).collect();
        positions.sort_unstable();
        let mut taken = Vec::with_capacity(positions.len());
        for position in positions {
            let (due, rest) = self.remove(position).split(until_ms, time)?;
            taken.push(due);
            if let Some(rest) = rest {
                self.insert(position, rest);
            }
        }
        Ok(taken)
    }

    fn due(&self, until_ms: i64) -> impl Iterator<Item = i64> {
        self.by_time.range(..=(until_ms, i64::MAX)).map(|(_, position)| *position)
    }

    fn insert(&mut self, position: i64, part: BufferedBatch) {
        self.bytes += part.bytes;
        self.by_time.insert((part.first_ms, position));
        self.by_position.insert(position, part);
    }

    fn remove(&mut self, position: i64) -> BufferedBatch {
        let part = self.by_position.remove(&position).expect("the position is that of a part");
        self.bytes -= part.bytes;
        self.by_time.remove(&(part.first_ms, position));
        part
    }
}
