//! Implements [`SourceReader`] for a log. A task of its own reads the log, so that `next` is cancel safe.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    source::{FetchInterval, OpenChangeLog, SourceEvent, SourceReader, SplitPosition},
};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
};
use tracing::Instrument as _;

use super::{
    capture::LogTask,
    output::{CaptureMessage, MessageSender},
    snapshot::SnapshotProgress,
    state::ReaderState,
    tables::DeclaredTable,
};

/// Reads all of a job's tables in one log.
pub struct LogReader {
    /// Taken when the task starts.
    capture: Option<LogTask>,
    task: JoinSet<Error>,
    messages: mpsc::Receiver<CaptureMessage>,
    /// The message whose rows have been returned only in part.
    rest: Option<CaptureMessage>,
    splits: Vec<TableSplit>,
    queued: VecDeque<SourceEvent>,
    /// The state after the last whole transaction that was returned.
    state: Option<ReaderState>,
    is_within_transaction: bool,
    has_caught_up: bool,
    batch_rows: Arc<AtomicUsize>,
    confirmed: watch::Sender<u64>,
    takes_checkpoints: bool,
}

struct TableSplit {
    /// The id of the declared table.
    id: String,
    is_in_snapshot: bool,
    idle_timeout: Option<Duration>,
    last_rows: Instant,
}

impl LogReader {
    pub fn new(env: &Environment, request: &OpenChangeLog<'_>) -> Result<Self> {
        let declared = DeclaredTable::all_of(env, &request.tables)?;
        let options = Vec::from_iter(declared.iter().map(|table| &table.options));
        let settings = options[0].log_settings(&options, request.job, false);
        let (sender, messages) = mpsc::channel(1);
        let (confirmed, confirmations) = watch::channel(0);
        let batch_rows = Arc::new(AtomicUsize::new(request.batch_rows.max(1)));
        let splits =
            Vec::from_iter(request.tables.iter().zip(&declared).map(|(table, declared)| TableSplit {
                id: declared.id.clone(),
                is_in_snapshot: false,
                idle_timeout: table.idle_timeout,
                last_rows: Instant::now(),
            }));
        let begins = (0..)
            .zip(&request.tables)
            .map(|(split, table)| SourceEvent::Begin { split, name: table.scan.table.path.table.clone() });
        Ok(Self {
            capture: Some(LogTask {
                declared,
                settings,
                confirmed: confirmations,
                batch_rows: Arc::clone(&batch_rows),
                fetch_interval: None,
                metrics: request.metrics.clone(),
                output: MessageSender { sender, held: None },
            }),
            task: JoinSet::new(),
            messages,
            rest: None,
            splits,
            queued: begins.collect(),
            state: ReaderState::decode(request.restored.unwrap_or_default())?,
            is_within_transaction: false,
            has_caught_up: false,
            batch_rows,
            confirmed,
            takes_checkpoints: false,
        })
    }

    /// Takes as many rows of a message as the job wants, and its state once they are its last.
    fn take(&mut self, mut message: CaptureMessage) -> Option<(u32, RecordBatch)> {
        let rows_max = self.batch_rows.load(Relaxed);
        if let Some((table, batch)) = &mut message.rows
            && batch.num_rows() > rows_max
        {
            let first = (*table, batch.slice(0, rows_max));
            *batch = batch.slice(rows_max, batch.num_rows() - rows_max);
            self.rest = Some(message);
            self.is_within_transaction = true;
            self.has_caught_up = false;
            return Some(first);
        }
        self.is_within_transaction = message.state.is_none();
        self.has_caught_up = message.has_caught_up;
        if let Some(state) = message.state {
            // Such a job starts again without state, so nothing needs the log.
            if !self.takes_checkpoints {
                self.confirmed.send_replace(state.log.offset);
            }
            self.queue_snapshot_events(&state);
            self.state = Some(state);
        }
        message.rows
    }

    /// The events follow the rows that came with `state`. A snapshot begins with a state that has none.
    fn queue_snapshot_events(&mut self, state: &ReaderState) {
        let unread = state.tables.values().filter(|table| table.progress != SnapshotProgress::Done);
        let unread = BTreeSet::from_iter(unread.map(|table| &table.declared));
        for (split, table) in (0..).zip(&mut self.splits) {
            let is_running = unread.contains(&table.id);
            if std::mem::replace(&mut table.is_in_snapshot, is_running) != is_running {
                self.queued.push_back(SourceEvent::Snapshot { split, is_running });
            }
        }
    }
}

#[async_trait]
impl SourceReader for LogReader {
    fn start(&mut self, checkpoint_interval: Option<Duration>) -> Result<()> {
        self.takes_checkpoints = checkpoint_interval.is_some();
        Ok(())
    }

    fn set_fetch_interval(&mut self, interval: FetchInterval) {
        if let Some(capture) = &mut self.capture {
            capture.fetch_interval = Some(interval);
        }
    }

    fn may_be_idle(&self, split: u32, _timeout: Duration) -> bool {
        let split = &self.splits[split as usize];
        self.has_caught_up && split.idle_timeout.is_some_and(|timeout| split.last_rows.elapsed() >= timeout)
    }

    fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    fn is_within_transaction(&self) -> bool {
        self.is_within_transaction
    }

    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        if let Some(mut capture) = self.capture.take() {
            capture.settings.takes_checkpoints = self.takes_checkpoints;
            self.task.spawn(capture.run(self.state.clone()).in_current_span());
        }
        loop {
            if let Some(event) = self.queued.pop_front() {
                return Ok(Some(event));
            }
            let message = match self.rest.take() {
                Some(rest) => Some(rest),
                None => self.messages.recv().await,
            };
            let Some(message) = message else {
                return Err(match self.task.join_next().await {
                    Some(Ok(error)) => error,
                    ended => Error::Internal(format!("reading the log has stopped: {ended:?}")),
                });
            };
            if let Some((split, batch)) = self.take(message) {
                self.splits[split as usize].last_rows = Instant::now();
                return Ok(Some(SourceEvent::Rows { split, batch }));
            }
        }
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.batch_rows.store(rows.max(1), Relaxed);
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        self.state.iter().map(ReaderState::encode).collect()
    }

    async fn checkpoint_completed(&mut self, positions: &[SplitPosition]) -> Result<()> {
        if let Some(state) = ReaderState::decode(positions)? {
            self.confirmed.send_modify(|confirmed| *confirmed = state.log.offset.max(*confirmed));
        }
        Ok(())
    }
}
