//! The `blackhole` connector: a sink that discards its rows. An optional rate limit simulates a slow sink.

use std::time::Duration;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use thalweg_graph::{CheckpointId, table::Committable};
use tokio::time::{Instant, sleep_until};

use crate::{
    error::Result,
    options::{Known, TableOptions, Takes, known},
    writer::{SinkOutcome, SinkWriter},
};

/// The options that a `blackhole` table accepts.
pub const OPTIONS: &[Known] =
    &[known("connector", Takes::Text), known("sink.rows-per-second", Takes::Number)];

/// A sink writer that discards every row.
#[derive(Debug)]
pub struct Blackhole {
    /// Rows per second for this subtask. `None` means unlimited.
    rate: Option<u64>,
    /// When the rate limit admits the next batch.
    next_write_at: Instant,
}

impl Blackhole {
    /// Creates the writer. A `sink.rows-per-second` of 0 means unlimited.
    pub fn new(options: TableOptions<'_>) -> Self {
        Self {
            rate: options.value("sink.rows-per-second").filter(|rate| *rate > 0),
            next_write_at: Instant::now(),
        }
    }
}

#[async_trait]
impl SinkWriter for Blackhole {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let Some(rate) = self.rate else { return Ok(()) };
        let delay = Duration::from_secs_f64(batch.num_rows() as f64 / rate as f64);
        self.next_write_at = self.next_write_at.max(Instant::now()) + delay;
        sleep_until(self.next_write_at).await;
        Ok(())
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        Ok(None)
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        Ok(SinkOutcome::default())
    }

    async fn abort(self: Box<Self>) {}
}
