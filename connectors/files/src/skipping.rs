//! Accounts for what a scan leaves out of a file: counts it, logs it, and writes its dead letters.

use arrow::array::RecordBatch;
use datafusion::physical_plan::metrics::Count;
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use thalweg_connector_core::error::Result;
use thalweg_formats::malformed::{Decoded, Malformed};

use crate::dead_letters::DeadLetters;

/// Reads one split of a table that tolerates malformed input.
pub struct Skipping {
    url: String,
    /// `None` after a fault that ends the file.
    decoded: Option<BoxStream<'static, Result<Decoded>>>,
    letters: Option<DeadLetters>,
    /// Counts for the whole scan. The rest of a file counts as one.
    skipped: Count,
    rows: u64,
    records_skipped: u64,
    first_reason: Option<String>,
}

impl Skipping {
    /// Wraps the decoder of the file at `url`.
    pub fn new(
        url: String,
        decoded: BoxStream<'static, Result<Decoded>>,
        letters: Option<DeadLetters>,
        skipped: Count,
    ) -> Self {
        Self {
            url,
            decoded: Some(decoded),
            letters,
            skipped,
            rows: 0,
            records_skipped: 0,
            first_reason: None,
        }
    }

    /// Returns the good rows. The stream ends only after all letters are written, so no checkpoint can count
    /// a file as read before that.
    pub fn into_rows(self) -> BoxStream<'static, Result<RecordBatch>> {
        let next = |mut split: Self| async move { Ok(split.next().await?.map(|batch| (batch, split))) };
        stream::try_unfold(self, next).boxed()
    }

    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        while let Some(decoded) = &mut self.decoded {
            match decoded.next().await {
                Some(Ok(Decoded::Rows(batch))) => {
                    self.rows += batch.num_rows() as u64;
                    return Ok(Some(batch));
                }
                Some(Ok(Decoded::Malformed(malformed))) => self.skip(malformed).await?,
                Some(Err(error)) => {
                    self.decoded = None;
                    let reason = error.into_fault()?;
                    self.skip(Malformed { line: self.rows + 1, reason, record: None }).await?;
                }
                None => self.decoded = None,
            }
        }
        if let Some(letters) = self.letters.take() {
            letters.finish().await?;
        }
        Ok(None)
    }

    async fn skip(&mut self, malformed: Malformed) -> Result<()> {
        let (url, reason) = (&self.url, &malformed.reason);
        self.skipped.add(1);
        match (&malformed.record, self.rows) {
            (Some(_), _) => {
                self.records_skipped += 1;
                self.first_reason.get_or_insert_with(|| reason.clone());
            }
            (None, 0) => tracing::warn!("skipped `{url}`: {reason}"),
            (None, rows) => tracing::warn!("skipped the rest of `{url}` after {rows} rows: {reason}"),
        }
        match &mut self.letters {
            Some(letters) => letters.push(malformed).await,
            None => Ok(()),
        }
    }
}

/// Logs once for all records of the split, also if a `LIMIT` or a failure ends the scan within it.
impl Drop for Skipping {
    fn drop(&mut self) {
        let Some(reason) = &self.first_reason else { return };
        match (&self.url, self.records_skipped) {
            (url, 1) => tracing::warn!("skipped a malformed record of `{url}`: {reason}"),
            (url, count) => {
                tracing::warn!("skipped {count} malformed records of `{url}`; the first: {reason}")
            }
        }
    }
}
