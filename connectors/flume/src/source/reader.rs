//! The Flume source reader: emits the rows of each batch, and acknowledges it when its checkpoint completes.
//!
//! A position counts the batches that this attempt has emitted in full. So a completed checkpoint also acknowledges
//! the batches of aborted checkpoints and of savepoints before it.

use std::{collections::VecDeque, time::Duration};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use bytes::{BufMut as _, Bytes};
use datafusion::physical_plan::metrics::Count;
use thalweg_connector_core::{
    error::{Error, Result},
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_graph::table::TablePath;
use tokio::sync::oneshot;

use super::{
    listener::{Batch, Listener},
    rows::RowDecoder,
    unacknowledged::{self, EventHash, Unacknowledged},
};
use crate::{
    error::FlumeError,
    options::{Acknowledge, FLUME_TIMEOUT, FlumeOptions, SourceOptions},
};

/// The first byte of a position. The count of batches and the hashes of unacknowledged events follow.
const POSITION_VERSION: u8 = 1;
/// Each reader logs only this many malformed events individually.
const MALFORMED_LOGGED_MAX: usize = 10;

/// Reads the events that arrive at one port, as one split.
pub struct FlumeReader {
    table: TablePath,
    options: SourceOptions,
    split: String,
    listener: Listener,
    rows: RowDecoder,
    batch_rows: usize,
    has_begun: bool,
    /// The batch being emitted, with the hashes of its events so far.
    current: Option<(Batch, Vec<EventHash>)>,
    emitted_batches: u64,
    /// The emitted batches that wait for a checkpoint, oldest first.
    pending: VecDeque<Pending>,
    unacknowledged: Unacknowledged,
    skipped: Count,
}

struct Pending {
    /// Counted from one.
    number: u64,
    hashes: Vec<EventHash>,
    reply: oneshot::Sender<()>,
}

impl FlumeReader {
    /// Opens the subtask's port.
    pub async fn open(request: OpenReader<'_>) -> Result<Self> {
        let (table, index) = (&request.scan.table, request.subtask.index);
        let FlumeOptions { format, ports } = FlumeOptions::of(table)?;
        let options = SourceOptions::of(table, format)?;
        let port = ports
            .get(index as usize)
            .ok_or_else(|| Error::Internal(format!("subtask {index} has no port")))?;
        let (split, mut unacknowledged) = (format!("listener-{index}"), Unacknowledged::default());
        for position in request.restored.into_iter().flatten().filter(|position| position.split == split) {
            unacknowledged.add(&decode_position(position)?.1);
        }
        Ok(Self {
            rows: RowDecoder::new(request.scan, format, &request.schema)?,
            listener: Listener::open(&table.path, &options, *port).await?,
            table: table.path.clone(),
            options,
            split,
            batch_rows: request.batch_rows.max(1),
            has_begun: false,
            current: None,
            emitted_batches: 0,
            pending: VecDeque::new(),
            unacknowledged,
            skipped: Count::new(),
        })
    }

    /// Decodes the next events of a batch. `hashes` are those of the events before them.
    fn advance(&mut self, batch: Batch, mut hashes: Vec<EventHash>) -> Result<Option<RecordBatch>> {
        let (mut events, mut numbers) = (Vec::new(), Vec::new());
        for event in batch.events[hashes.len()..].iter().take(self.batch_rows) {
            let hash = unacknowledged::hash(event);
            hashes.push(hash);
            if !self.unacknowledged.remove(hash) {
                events.push(event);
                numbers.push(hashes.len());
            }
        }
        let (rows, malformed) = self.rows.decode(&events)?;
        for malformed in malformed {
            let (table, peer, format) = (self.table.clone(), batch.peer, self.rows.format());
            let (event, reason) = (numbers[malformed.record], malformed.reason);
            if !self.options.skips_malformed {
                return Err(FlumeError::MalformedEvent { table, peer, event, format, reason }.into());
            }
            self.skipped.add(1);
            if self.skipped.value() <= MALFORMED_LOGGED_MAX {
                tracing::warn!(%table, %peer, reason, "skipped a malformed {format} event (see `scan.malformed-records`)");
            }
        }
        if hashes.len() < batch.events.len() {
            self.current = Some((batch, hashes));
            return Ok(rows);
        }
        self.emitted_batches += 1;
        self.pending.push_back(Pending { number: self.emitted_batches, hashes, reply: batch.reply });
        if self.options.acknowledge == Acknowledge::Receipt {
            self.acknowledge(self.emitted_batches);
        }
        Ok(rows)
    }

    fn acknowledge(&mut self, last: u64) {
        while let Some(Pending { hashes, reply, .. }) =
            self.pending.pop_front_if(|batch| batch.number <= last)
        {
            if reply.send(()).is_err() {
                self.note_abandoned(&hashes);
            }
        }
        self.unacknowledged.expire();
    }

    /// Finds the batches whose agents have hung up, before they arrive again.
    fn collect_abandoned(&mut self) {
        for batch in std::mem::take(&mut self.pending) {
            match batch.reply.is_closed() {
                true => self.note_abandoned(&batch.hashes),
                false => self.pending.push_back(batch),
            }
        }
    }

    fn note_abandoned(&mut self, hashes: &[EventHash]) {
        tracing::warn!(
            "table {}: an agent hung up before its {} events were acknowledged; unless it was stopped, raise its \
             `request-timeout` and `connect-timeout` above the time between completed checkpoints",
            self.table,
            hashes.len()
        );
        self.unacknowledged.add(hashes);
    }
}

#[async_trait]
impl SourceReader for FlumeReader {
    fn start(&mut self, checkpoint_interval: Option<Duration>) -> Result<()> {
        match (self.options.acknowledge, checkpoint_interval) {
            (Acknowledge::Checkpoint, None) => {
                return Err(Error::Invalid(format!(
                    "table {} acknowledges events once a checkpoint holds them, but this job takes no checkpoints; \
                     set `execution.checkpointing.interval` for an INSERT, or set `scan.acknowledge` to `receipt` \
                     and accept that the events that the job has read are gone from the agent",
                    self.table
                )));
            }
            (Acknowledge::Checkpoint, Some(interval)) if interval >= FLUME_TIMEOUT / 2 => tracing::warn!(
                "table {}: each sink of an agent can send one batch in {interval:?}, the checkpoint interval, and by \
                 default waits {FLUME_TIMEOUT:?} for the answer; shorten the interval, or raise the sink's \
                 `batch-size`, `request-timeout` and `connect-timeout`",
                self.table
            ),
            _ => {}
        }
        Ok(())
    }

    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        if !std::mem::replace(&mut self.has_begun, true) {
            return Ok(Some(SourceEvent::Begin { split: 0, name: self.listener.address.to_string() }));
        }
        loop {
            let (batch, hashes) = match self.current.take() {
                Some(current) => current,
                None => {
                    let batch = self.listener.batches.recv().await;
                    let batch = batch.ok_or_else(|| Error::Internal("the listener has ended".to_owned()))?;
                    if batch.reply.is_closed() {
                        continue;
                    }
                    self.collect_abandoned();
                    (batch, Vec::new())
                }
            };
            if let Some(batch) = self.advance(batch, hashes)? {
                return Ok(Some(SourceEvent::Rows { split: 0, batch }));
            }
        }
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.batch_rows = rows;
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        // This checkpoint will acknowledge neither a batch whose agent is gone nor one that is half emitted.
        let abandoned =
            self.pending.iter().filter(|batch| batch.reply.is_closed()).flat_map(|batch| &batch.hashes);
        let begun = self.current.iter().flat_map(|(_, hashes)| hashes);
        let hashes = begun.chain(abandoned).copied().chain(self.unacknowledged.hashes());
        let mut position = vec![POSITION_VERSION];
        position.put_u64_le(self.emitted_batches);
        hashes.take(unacknowledged::EVENTS_MAX).for_each(|hash| position.put_u128_le(hash));
        Ok(vec![SplitPosition { split: self.split.clone(), position: Bytes::from(position) }])
    }

    fn skipped(&self) -> Option<Count> {
        Some(self.skipped.clone())
    }

    async fn checkpoint_completed(&mut self, positions: &[SplitPosition]) -> Result<()> {
        for position in positions {
            self.acknowledge(decode_position(position)?.0);
        }
        Ok(())
    }

    /// The task ends before its savepoint is complete, so the job that resumes gets the pending batches again.
    fn stop(&mut self) {
        let hashes: Vec<_> = self.pending.drain(..).flat_map(|batch| batch.hashes).collect();
        self.unacknowledged.add(&hashes);
    }
}

fn decode_position(position: &SplitPosition) -> Result<(u64, Vec<EventHash>)> {
    let fields = position.position.strip_prefix(&[POSITION_VERSION]).and_then(<[u8]>::split_first_chunk);
    match fields.map(|(batches, hashes)| (batches, hashes.as_chunks())) {
        Some((batches, (hashes, []))) => {
            Ok((u64::from_le_bytes(*batches), hashes.iter().copied().map(EventHash::from_le_bytes).collect()))
        }
        _ => Err(Error::Internal(format!("the position of split `{}` cannot be read", position.split))),
    }
}
