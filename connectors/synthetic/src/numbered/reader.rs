//! Reads splits of a generated source, with checkpointed positions for streaming jobs and without for batch
//! jobs.

use std::future::pending;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use async_trait::async_trait;
use datafusion::{
    execution::{SendableRecordBatchStream, TaskContext},
    physical_plan::stream::RecordBatchStreamAdapter,
};
use futures::stream;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    source::{FetchInterval, OpenReader, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_graph::source::Split;
use thalweg_plan::exec::ConnectorScan;

use super::{MakeRows, Numbering, cursor::SplitCursor, indices_of, rate_limiter::RateLimiter};

/// The most row numbers that one batch covers. It keeps event time advancing evenly when a filter drops most
/// rows.
const NUMBERS_MAX: u64 = 1 << 16;

/// The checkpointed state of one split, stored as JSON.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Position {
    /// The next row number to generate.
    next: u64,
    /// The block size. It is stored because the table's rate may change between runs, while the splits must
    /// not.
    block: u64,
}

/// Reads a subtask's splits in row order. The task sees a single split with ascending event time.
pub struct NumberedReader<M> {
    rows: M,
    cursor: SplitCursor,
    rate_limiter: Option<RateLimiter>,
    stays: bool,
    batch_rows: usize,
    table: String,
    stage: Stage,
}

enum Stage {
    New,
    Reading,
    Finished,
}

impl<M: MakeRows> NumberedReader<M> {
    /// Opens the request's splits, at their restored positions if there are any.
    pub fn open(request: &OpenReader<'_>, numbering: Numbering, rows: M) -> Result<Self> {
        let table = request.scan.table.path.table.clone();
        let indices = indices_of(request.splits)?;
        let restored = request.restored.unwrap_or_default();
        let restored = restored.iter().map(decode).collect::<Result<Vec<_>>>()?;
        let block = restored.first().map_or(numbering.block(), |(_, position)| position.block);
        let next = |index: u32| {
            let name = name(&table, index);
            let known = restored.iter().find(|(split, _)| *split == name);
            (known.map_or(SplitCursor::start(index, block), |(_, position)| position.next), index)
        };
        let cursor = SplitCursor::new(indices.into_iter().map(next), block, numbering.limit());
        let rate_limiter =
            numbering.rate.map(|rate| RateLimiter::new(rate, cursor.next().unwrap_or_default()));
        let (stays, batch_rows) = (numbering.stays, request.batch_rows);
        Ok(Self { rows, cursor, rate_limiter, stays, batch_rows, table, stage: Stage::New })
    }
}

fn name(table: &str, index: u32) -> String {
    format!("{table}-{index}")
}

fn decode(position: &SplitPosition) -> Result<(&str, Position)> {
    let decoded: Position = serde_json::from_slice(&position.position)
        .map_err(|error| Error::Internal(format!("the position of split `{}`: {error}", position.split)))?;
    match decoded.block {
        0 => Err(Error::Internal(format!("the position of split `{}` has empty blocks", position.split))),
        _ => Ok((&position.split, decoded)),
    }
}

#[async_trait]
impl<M: MakeRows> SourceReader for NumberedReader<M> {
    fn set_fetch_interval(&mut self, interval: FetchInterval) {
        if let Some(rate_limiter) = &mut self.rate_limiter {
            rate_limiter.interval = Some(interval);
        }
    }

    fn has_caught_up(&self) -> bool {
        self.rate_limiter.as_ref().is_some_and(RateLimiter::is_paused)
    }

    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        // Rows are always ready, so yield explicitly to avoid starving other tasks.
        tokio::task::consume_budget().await;
        match self.stage {
            Stage::New if self.cursor.positions().next().is_none() => return Ok(None),
            Stage::New => {
                self.stage = Stage::Reading;
                return Ok(Some(SourceEvent::Begin { split: 0, name: self.table.clone() }));
            }
            Stage::Reading => {}
            Stage::Finished => return Ok(None),
        }
        let count = self.rows.numbers_for(self.batch_rows).clamp(1, NUMBERS_MAX);
        while let Some(next) = self.cursor.next() {
            let mut bound = u64::MAX;
            if let Some(rate_limiter) = &mut self.rate_limiter {
                rate_limiter.wait(next).await;
                bound = rate_limiter.due().max(next + 1);
            }
            let batch = self.rows.rows(&self.cursor.take(count, bound))?;
            if let Some(rate_limiter) = &mut self.rate_limiter
                && self.cursor.next().is_none_or(|next| next >= bound)
            {
                rate_limiter.pause();
            }
            if batch.num_rows() > 0 {
                return Ok(Some(SourceEvent::Rows { split: 0, batch }));
            }
            tokio::task::consume_budget().await;
        }
        if self.stays {
            pending::<()>().await;
        }
        self.stage = Stage::Finished;
        Ok(Some(SourceEvent::End { split: 0 }))
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.batch_rows = rows;
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |(next, index)| {
            let position = serde_json::to_vec(&Position { next, block: self.cursor.block() });
            let position = position.map_err(|error| Error::Internal(error.to_string()))?.into();
            Ok(SplitPosition { split: name(&self.table, index), position })
        };
        self.cursor.positions().map(position).collect()
    }

    /// Returns the rows that are due under the table's rate. Without a rate, no row is ever due.
    fn backlog_rows(&self) -> Option<u64> {
        let numbers = self.cursor.count_below(self.rate_limiter?.due());
        Some(numbers * 1_000 / self.rows.numbers_for(1_000).max(1))
    }
}

/// Reads all rows of the given splits for a batch job, ignoring the rate limit.
pub fn batches(
    scan: &ConnectorScan,
    splits: &[Split],
    schema: SchemaRef,
    context: &TaskContext,
    numbering: Numbering,
    mut rows: impl MakeRows,
) -> Result<SendableRecordBatchStream> {
    let block = numbering.block();
    let starts = indices_of(splits)?.into_iter().map(|index| (SplitCursor::start(index, block), index));
    let mut cursor = SplitCursor::new(starts, block, numbering.limit());
    let count = rows.numbers_for(context.session_config().batch_size()).max(1);
    let mut left = scan.limit.unwrap_or(usize::MAX);
    let batches = std::iter::from_fn(move || {
        while left > 0 && cursor.next().is_some() {
            match rows.rows(&cursor.take(count, u64::MAX)) {
                Ok(batch) if batch.num_rows() == 0 => {}
                Ok(batch) => {
                    let wanted = batch.num_rows().min(left);
                    left -= wanted;
                    return Some(Ok(batch.slice(0, wanted)));
                }
                Err(error) => {
                    left = 0;
                    return Some(Err(error.into()));
                }
            }
        }
        None
    });
    let batches: Box<dyn Iterator<Item = datafusion::error::Result<RecordBatch>> + Send> = Box::new(batches);
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, stream::iter(batches))))
}

#[cfg(test)]
mod tests {
    use std::{ops::Range, sync::Arc, time::Duration};

    use arrow::array::{ArrayRef, UInt64Array};
    use tokio::time::Instant;

    use super::*;
    use crate::numbered::cursor::SPLITS;

    struct Numbers;

    impl MakeRows for Numbers {
        fn rows(&mut self, numbers: &[Range<u64>]) -> Result<RecordBatch> {
            let column = UInt64Array::from(Vec::from_iter(numbers.iter().flat_map(Range::clone)));
            Ok(RecordBatch::try_from_iter([("n", Arc::new(column) as ArrayRef)]).unwrap())
        }
    }

    #[tokio::test]
    async fn a_reader_that_has_caught_up_emits_one_batch_in_each_interval() {
        let start = Instant::now();
        let mut reader = NumberedReader {
            rows: Numbers,
            cursor: SplitCursor::new(
                (0..SPLITS).map(|index| (SplitCursor::start(index, 100), index)),
                100,
                60_000,
            ),
            rate_limiter: Some(RateLimiter::new(1_000_000, 0)),
            stays: false,
            batch_rows: 60_000,
            table: "t".to_owned(),
            stage: Stage::Reading,
        };
        reader.set_fetch_interval(FetchInterval::new(Duration::from_millis(30)).unwrap());
        let mut sizes = Vec::new();
        while let Some(SourceEvent::Rows { batch, .. }) = reader.next().await.unwrap() {
            assert!(reader.has_caught_up());
            sizes.push(batch.num_rows());
        }
        assert_eq!(sizes.iter().sum::<usize>(), 60_000);
        assert!(sizes.len() <= 4 && start.elapsed() >= Duration::from_millis(59), "{sizes:?}");
    }
}
