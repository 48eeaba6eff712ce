//! Finds the stored rows whose key hashes and times match those of a batch, a bounded number at a time.
//!
//! Rows that have an index are looked up there. Other blocks and pages from disk are scanned: their rows are
//! looked up in an index of the batch.

use std::collections::VecDeque;

use arrow::{
    array::{RecordBatch, UInt32Array},
    compute::{filter_record_batch, take_record_batch},
};
use datafusion::error::Result;

use super::{
    spilled::PageKey,
    stored::StoredSide,
    time_index::{HashedRows, IndexCursor, RowRetention, TimeBounds, TimeIndex, overlap},
};
use crate::evaluate::times::times;

/// A search in a side that does not change meanwhile.
pub(super) struct PairSearch {
    pub incoming: HashedRows,
    /// Of an incoming time minus a stored time.
    bounds: TimeBounds,
    parts: VecDeque<UnsearchedRows>,
    /// Empty unless a part is scanned.
    incoming_index: TimeIndex,
}

/// Stored rows that have yet to be searched.
enum UnsearchedRows {
    Indexed(IndexCursor),
    Block(usize),
    Pages { table: usize, pages: Vec<PageKey> },
    Loaded(HashedRows, IndexCursor),
}

impl PairSearch {
    pub fn new(incoming: HashedRows, bounds: TimeBounds, stored: &StoredSide) -> Self {
        let times = bounds.matching(&incoming.span);
        let mut parts = VecDeque::new();
        let mut sorted = Vec::new();
        for (table, rows) in stored.spilled.iter().enumerate().filter(|(_, rows)| overlap(&rows.span, &times))
        {
            if sorted.is_empty() {
                sorted.extend(incoming.hashes.iter().copied().zip(incoming.times.iter().copied()));
                sorted.sort_unstable();
            }
            parts.extend(
                rows.reads(&sorted, bounds).into_iter().map(|pages| UnsearchedRows::Pages { table, pages }),
            );
        }
        if stored.index.is_none() {
            let blocks = (0..stored.blocks.len()).filter(|at| overlap(&stored.blocks[*at].span, &times));
            parts.extend(blocks.map(UnsearchedRows::Block));
        }
        let mut incoming_index = TimeIndex::default();
        if !parts.is_empty() {
            incoming_index.insert(&incoming, 0);
        }
        parts.push_back(UnsearchedRows::Indexed(IndexCursor::default()));
        Self { incoming, bounds, parts, incoming_index }
    }

    pub fn is_done(&self) -> bool {
        self.parts.is_empty()
    }

    /// Returns the next pairs of a position in the batch and a stored row, if there are any.
    pub fn next_pairs(&mut self, stored: &StoredSide) -> Result<Option<(UInt32Array, RecordBatch)>> {
        while let Some(part) = self.parts.pop_front() {
            match part {
                UnsearchedRows::Indexed(mut cursor) => {
                    let Some(index) = &stored.index else { continue };
                    let (positions, ids) =
                        index.find(&self.incoming, self.bounds, stored.retention, &mut cursor);
                    if cursor.row < self.incoming.hashes.len() {
                        self.parts.push_front(UnsearchedRows::Indexed(cursor));
                    }
                    if !ids.is_empty() {
                        return Ok(Some((positions.into(), stored.take(&ids)?)));
                    }
                }
                UnsearchedRows::Block(at) => {
                    let block = &stored.blocks[at];
                    self.load(block.rows.clone(), block.first_id.., stored)?;
                }
                UnsearchedRows::Pages { table, pages } => {
                    let (rows, ids) = stored.spilled[table].read(&pages)?;
                    self.load(rows, ids.values().iter().copied(), stored)?;
                }
                UnsearchedRows::Loaded(loaded, mut cursor) => {
                    let (rows, positions) = self.incoming_index.find(
                        &loaded,
                        self.bounds.swapped(),
                        RowRetention::ALL,
                        &mut cursor,
                    );
                    if rows.is_empty() {
                        continue;
                    }
                    let rows = take_record_batch(&loaded.rows, &UInt32Array::from(rows))?;
                    if cursor.row < loaded.hashes.len() {
                        self.parts.push_front(UnsearchedRows::Loaded(loaded, cursor));
                    }
                    return Ok(Some((
                        UInt32Array::from_iter_values(positions.iter().map(|at| *at as u32)),
                        rows,
                    )));
                }
            }
        }
        Ok(None)
    }

    /// Makes `rows` the next part to scan.
    fn load(
        &mut self,
        mut rows: RecordBatch,
        ids: impl Iterator<Item = u64>,
        stored: &StoredSide,
    ) -> Result<()> {
        // Only rows behind the watermark could match expired ones.
        if *self.bounds.matching(&self.incoming.span).start() <= stored.retention.expired_ms {
            let times = times(rows.column(stored.order.time))?.values().iter();
            let kept: Vec<bool> =
                times.zip(ids).map(|(time, id)| stored.retention.keeps(*time, id)).collect();
            rows = filter_record_batch(&rows, &kept.into())?;
        }
        if rows.num_rows() > 0 {
            self.parts.push_front(UnsearchedRows::Loaded(
                HashedRows::of(rows, &stored.order)?,
                IndexCursor::default(),
            ));
        }
        Ok(())
    }
}
