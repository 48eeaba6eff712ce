//! Keeps a producer's buffer small until the brokers have proved fast, because a checkpoint waits for all of it.

use thalweg_connector_core::{error::Result, throughput::FlushLimit};
use tokio::time::Instant;

/// Flushes after a number of rows that doubles with each quick flush.
#[derive(Default)]
pub struct SlowStart {
    limit: FlushLimit,
    rows: usize,
}

impl SlowStart {
    /// Counts written rows, and runs `flush` if they reach the limit.
    pub async fn written<T>(&mut self, rows: usize, flush: impl Future<Output = Result<T>>) -> Result<()> {
        self.rows += rows;
        if self.rows >= self.limit.rows() {
            let start = Instant::now();
            flush.await?;
            self.limit.record(std::mem::take(&mut self.rows), start.elapsed());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn quick_flushes_become_rare() {
        let mut slow_start = SlowStart::default();
        let mut flushed = Vec::new();
        for batch in 0..10_000 {
            let flush = async {
                flushed.push(batch);
                Ok(())
            };
            slow_start.written(100, flush).await.unwrap();
        }
        assert!(flushed[0] == 0 && flushed.len() < 30, "{flushed:?}");
    }
}
