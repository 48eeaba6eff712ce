//! Reads a table in a streaming job.
//!
//! A split's position is the ranges of keys that are left. A restored job takes its splits from the checkpoint
//! and not from its plan, so it repeats no row and skips none, even if rows or regions have changed.

use arrow::array::RecordBatch;
use async_trait::async_trait;
use bytes::Bytes;
use futures::{TryStreamExt as _, stream::BoxStream};
use thalweg_connector_core::{
    Environment,
    batch_limit::BatchLimit,
    error::Result,
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_database::table::positions_of;
use thalweg_hbase_client::{KeyRange, cell::ROW_BYTES_MAX};

use crate::{
    key_ranges,
    scan::{self, Scan},
};

/// Reads one subtask's splits, one after another.
pub struct RangeReader {
    scan: Scan,
    /// Each split's name and what is left of it.
    splits: Vec<(String, Vec<KeyRange>)>,
    announced: usize,
    current: usize,
    limit: BatchLimit,
    batches: Option<BoxStream<'static, Result<(RecordBatch, Bytes)>>>,
}

impl RangeReader {
    pub fn new(env: &Environment, request: &OpenReader<'_>) -> Result<Self> {
        let assigned: Vec<_> = match request.restored.filter(|restored| !restored.is_empty()) {
            Some(restored) => positions_of(request.subtask, restored)
                .into_iter()
                .map(|at| (&at.split, &at.position))
                .collect(),
            None => request.splits.iter().map(|split| (&split.display, &split.descriptor)).collect(),
        };
        let splits = assigned.into_iter().map(|(name, ranges)| Ok((name.clone(), scan::decoded(ranges)?)));
        Ok(Self {
            scan: Scan::new(env, request.scan, request.schema.clone(), request.batch_rows)?,
            splits: splits.collect::<Result<_>>()?,
            announced: 0,
            current: 0,
            limit: BatchLimit::default(),
            batches: None,
        })
    }
}

#[async_trait]
impl SourceReader for RangeReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        // All splits begin first, so that the watermark waits for those that are still unread.
        if let Some((name, _)) = self.splits.get(self.announced) {
            let event = SourceEvent::Begin { split: self.announced as u32, name: name.clone() };
            self.announced += 1;
            return Ok(Some(event));
        }
        let split = self.current as u32;
        let Some((_, unread)) = self.splits.get_mut(self.current) else { return Ok(None) };
        let batches = self.batches.get_or_insert_with(|| self.scan.keyed_batches(unread, self.limit.clone()));
        if let Some((batch, last_row)) = batches.try_next().await? {
            *unread = ranges_after(unread, &last_row);
            return Ok(Some(SourceEvent::Rows { split, batch }));
        }
        (*unread, self.batches) = (Vec::new(), None);
        self.current += 1;
        Ok(Some(SourceEvent::End { split }))
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.limit.set(rows);
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |(name, unread): &(String, Vec<KeyRange>)| SplitPosition {
            split: name.clone(),
            position: scan::encoded(unread.clone()),
        };
        Ok(self.splits.iter().map(position).collect())
    }
}

fn ranges_after(ranges: &[KeyRange], row: &[u8]) -> Vec<KeyRange> {
    let mut next = key_ranges::after(row);
    // HBase refuses a start that is longer than a key can be.
    if next.len() > ROW_BYTES_MAX {
        let Some(last) = row.iter().rposition(|byte| *byte < u8::MAX) else { return Vec::new() };
        next.truncate(last + 1);
        next[last] += 1;
    }
    key_ranges::within(ranges, &KeyRange::new(&next, &[]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_has_the_keys_after_the_last_row() {
        let position = |ranges: &[KeyRange], row: &[u8]| {
            scan::decoded(&scan::encoded(ranges_after(ranges, row))).unwrap()
        };
        let ranges = [KeyRange::new(b"", b"c"), KeyRange::new(b"x", b"x\0")];
        assert_eq!(position(&ranges, b"b"), [KeyRange::new(b"b\0", b"c"), ranges[1].clone()]);
        assert!(position(&ranges, b"x").is_empty());
        let longest = [&b"a"[..], &[u8::MAX; ROW_BYTES_MAX - 1]].concat();
        assert_eq!(position(&ranges, &longest)[0], KeyRange::new(b"b", b"c"));
        assert_eq!(scan::decoded(&scan::encoded(vec![KeyRange::default()])).unwrap(), [KeyRange::default()]);
    }
}
