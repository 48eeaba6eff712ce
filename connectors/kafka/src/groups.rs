//! Divides the poller's responses into groups of records, each of which the reader decodes into one batch.

use std::collections::VecDeque;

use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use thalweg_connector_core::{
    batch_limit::{BatchLimit, UNDIVIDED_ROWS_MAX},
    error::Result,
};
use tokio::sync::mpsc;

use crate::{
    log::{Decompressor, RecordGroup},
    offsets::Range,
    poller::{PollerMessage, SplitLog},
    rows::SchemaLoader,
    topics::TopicId,
};

/// What the reader handles next. A lag is the number of offsets that follow, in all partitions.
pub enum ReaderInput {
    Discovered(Vec<Range>),
    Lag(Option<u64>),
    /// `next` is the offset after the records, and after any markers or aborted records that follow them.
    Group {
        split: usize,
        topic_id: Option<TopicId>,
        records: RecordGroup,
        next: i64,
        lag: Option<u64>,
    },
}

struct RecordGrouper {
    responses: mpsc::Receiver<Result<PollerMessage>>,
    loader: SchemaLoader,
    records_max: usize,
    limit: BatchLimit,
    decompressor: Decompressor,
    logs: VecDeque<SplitLog>,
    /// The offsets after `logs`.
    lag: Option<u64>,
}

/// Yields each group once the schemas of its records are loaded. A stream keeps its place when a barrier
/// cancels the wait, so a slow registry holds up no checkpoint and is not asked anew after each.
pub fn of(
    responses: mpsc::Receiver<Result<PollerMessage>>,
    loader: SchemaLoader,
    records_max: usize,
    limit: BatchLimit,
) -> BoxStream<'static, Result<ReaderInput>> {
    let decompressor = Decompressor::default();
    let groups = RecordGrouper {
        responses,
        loader,
        records_max,
        limit,
        decompressor,
        logs: VecDeque::new(),
        lag: None,
    };
    stream::try_unfold(
        groups,
        |mut groups| async move { Ok(groups.next().await?.map(|input| (input, groups))) },
    )
    .boxed()
}

impl RecordGrouper {
    async fn next(&mut self) -> Result<Option<ReaderInput>> {
        if self.logs.is_empty() {
            match self.responses.recv().await.transpose()? {
                None => return Ok(None),
                Some(PollerMessage::Discovered(ranges)) => return Ok(Some(ReaderInput::Discovered(ranges))),
                Some(PollerMessage::Logs { logs, lag }) => {
                    self.logs = logs.into();
                    self.lag = lag;
                }
            }
        }
        let Some(SplitLog { split, topic_id, mut log }) = self.logs.pop_front() else {
            return Ok(Some(ReaderInput::Lag(self.lag)));
        };
        let limit =
            if log.offsets_left() <= UNDIVIDED_ROWS_MAX as u64 { usize::MAX } else { self.limit.get() };
        let records = log.take(self.records_max.min(limit), &mut self.decompressor)?;
        let next = log.offsets.start;
        if !log.offsets.is_empty() {
            // The partitions take turns, so that none becomes idle or holds back the watermark.
            self.logs.push_back(SplitLog { split, topic_id, log });
        }
        self.loader.load(&records).await?;
        let lag = self
            .lag
            .map(|lag| self.logs.iter().map(|left| left.log.offsets_left()).fold(lag, u64::saturating_add));
        Ok(Some(ReaderInput::Group { split, topic_id, records, next, lag }))
    }
}
