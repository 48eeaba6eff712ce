//! An operation: one statement from its arrival until its rows are read.
//!
//! One task does all of it. It runs the statement, publishes the [`Outcome`], and passes the rows on as an Arrow
//! IPC stream, a few chunks ahead of the reader. If it is interrupted, it cancels the job.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use arrow::{array::RecordBatch, datatypes::SchemaRef, ipc::writer::StreamWriter};
use axum::http::StatusCode;
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream, stream::BoxStream};
use parking_lot::Mutex;
use thalweg_graph::{JobId, options};
use thalweg_scheduler::rest::Attachments;
use tokio::{
    sync::{OwnedSemaphorePermit, mpsc, watch},
    time::{sleep, timeout},
};
use tokio_util::sync::{CancellationToken, DropGuard};
use uuid::Uuid;

use crate::{
    cluster::Cluster,
    error::{self, Error, Result, internal},
    threads,
};

/// A chunk of a job's result has at most 256 KiB.
const CHUNKS_AHEAD: usize = 4;

/// What a statement has led to. Every kind has rows.
#[derive(Debug, Clone)]
pub struct Outcome {
    pub kind: Kind,
    /// The columns, without the weights of an updating result.
    pub schema: SchemaRef,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// DDL, `SET` and the like. The one row has `OK` or a warning.
    Done,
    /// Rows that needed no job.
    Listing,
    /// A job that writes. The one row has its id, and `rows_written` is 0 unless the job was awaited.
    Insert { job: JobId, rows_written: u64 },
    /// A job whose rows may be updates if it `is_streaming`, and come while it runs if it `is_live`.
    Query { job: JobId, is_streaming: bool, is_live: bool },
}

/// An outcome with its rows, unless they come from a job.
pub type Answer = (Outcome, Vec<RecordBatch>);

pub struct Operation {
    pub handle: Uuid,
    /// What a protocol keeps until the operation is closed.
    pub attachments: Attachments,
    state: watch::Sender<State>,
    chunks: Mutex<Option<mpsc::Receiver<Bytes>>>,
    job: Mutex<Option<StartedJob>>,
    /// A child of `closed`.
    canceled: CancellationToken,
    closed: CancellationToken,
}

#[derive(Default)]
struct State {
    /// A query's outcome gives way to the error of its job.
    outcome: Option<Result<Outcome>>,
    has_ended: bool,
}

#[derive(Clone, Copy)]
pub struct StartedJob {
    pub job: JobId,
    pub is_query: bool,
}

/// Why an operation has failed.
enum Stop {
    Failed(Error),
    /// The job may still run.
    Interrupted(Error),
}

impl Operation {
    /// Starts the future that `work` returns. Cancelling `closed` closes the operation.
    pub fn start(
        cluster: Arc<Cluster>,
        closed: CancellationToken,
        time_limit: Option<Duration>,
        work: impl FnOnce(Arc<Self>) -> BoxFuture<'static, Result<Answer>>,
    ) -> Result<Arc<Self>> {
        let permit = cluster.admit_statement()?;
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let operation = Arc::new(Self {
            handle: Uuid::new_v4(),
            attachments: Attachments::default(),
            state: watch::Sender::default(),
            chunks: Mutex::new(Some(chunks)),
            job: Mutex::default(),
            canceled: closed.child_token(),
            closed,
        });
        let work = work(operation.clone());
        threads::spawn(operation.clone().supervise(cluster, work, sender, permit, time_limit));
        Ok(operation)
    }

    /// Returns the outcome, or `None` if there is none yet.
    pub fn outcome_now(&self) -> Option<Result<Outcome>> {
        self.state.borrow().outcome.clone()
    }

    /// Waits until the statement has run, or its query has been submitted.
    pub async fn outcome(&self) -> Result<Outcome> {
        self.wait_for(|state| state.outcome.is_some()).await;
        self.outcome_now().unwrap_or_else(|| Err(error::canceled()))
    }

    /// Returns the rows as an Arrow IPC stream, to the first caller only. Dropping it cancels a query.
    pub fn chunks(&self) -> Result<BoxStream<'static, Result<Bytes>>> {
        let taken = || Error::new(StatusCode::CONFLICT, "result-taken", "the rows have been read already");
        let chunks = self.chunks.lock().take().ok_or_else(taken)?;
        let next = |(mut chunks, state): (mpsc::Receiver<Bytes>, watch::Receiver<State>)| async move {
            let chunk = chunks.recv().await;
            let outcome = state.borrow().outcome.clone();
            outcome.transpose().map(|_| chunk.map(|chunk| (chunk, (chunks, state))))
        };
        Ok(stream::try_unfold((chunks, self.state.subscribe()), next).boxed())
    }

    /// Notes the job that is about to be submitted.
    pub fn note_job(&self, job: StartedJob) {
        *self.job.lock() = Some(job);
    }

    /// Stops the statement and cancels its job, unless the operation has ended.
    pub async fn cancel(&self) {
        self.canceled.cancel();
        self.wait_for(|state| state.has_ended).await;
    }

    /// Returns a guard that cancels the operation unless it is disarmed.
    pub fn cancel_on_drop(&self) -> DropGuard {
        self.canceled.clone().drop_guard()
    }

    /// Stops the statement and frees its rows. A query's job is cancelled, and a job that writes goes on.
    pub async fn close(&self) {
        self.closed.cancel();
        self.cancel().await;
    }

    /// Returns whether the statement has failed, or has run and has handed over the rows of its job.
    pub fn has_ended(&self) -> bool {
        self.state.borrow().has_ended
    }

    pub fn closed(&self) -> &CancellationToken {
        &self.closed
    }

    async fn wait_for(&self, holds: impl Fn(&State) -> bool) {
        // This cannot fail, because the sender is a field.
        let _ = self.state.subscribe().wait_for(holds).await;
    }

    async fn supervise(
        self: Arc<Self>,
        cluster: Arc<Cluster>,
        work: BoxFuture<'static, Result<Answer>>,
        sender: mpsc::Sender<Bytes>,
        permit: OwnedSemaphorePermit,
        time_limit: Option<Duration>,
    ) {
        let time_limit = time_limit.unwrap_or(Duration::MAX);
        let ended = tokio::select! {
            biased;
            () = self.canceled.cancelled() => Err(Stop::Interrupted(error::canceled())),
            () = sender.closed() => Err(Stop::Interrupted(error::canceled())),
            () = sleep(time_limit) => Err(Stop::Interrupted(timed_out(time_limit))),
            ended = AssertUnwindSafe(self.run(&cluster, work, &sender)).catch_unwind() => {
                ended.unwrap_or_else(|_| Err(Stop::Interrupted(internal("the statement has caused a panic"))))
            }
        };
        let is_interrupted = matches!(ended, Err(Stop::Interrupted(_)));
        let is_closed = self.closed.is_cancelled();
        // In this order, a client that sees the end can start its next statement, and sees any error.
        drop(permit);
        let outcome = ended.map_err(|(Stop::Failed(error) | Stop::Interrupted(error))| error);
        self.state.send_replace(State { outcome: Some(outcome), has_ended: true });
        drop(sender);

        let started = *self.job.lock();
        if let Some(StartedJob { job, is_query }) = started {
            if is_interrupted
                && (is_query || !is_closed)
                && let Err(error) = cluster.dispatcher.cancel(job).await
            {
                tracing::debug!(%job, %error, "cannot cancel the job of a gateway statement");
            }
            cluster.dispatcher.discard_result(job);
        }
        // The client may still ask for the status, or for the last page again.
        let _ = timeout(cluster.limits.unread_timeout, self.closed.cancelled()).await;
        self.closed.cancel();
        self.attachments.clear();
        self.chunks.lock().take();
    }

    async fn run(
        &self,
        cluster: &Cluster,
        work: BoxFuture<'static, Result<Answer>>,
        sender: &mpsc::Sender<Bytes>,
    ) -> std::result::Result<Outcome, Stop> {
        let (outcome, batches) = work.await.map_err(Stop::Failed)?;
        let Kind::Query { job, .. } = outcome.kind else {
            // The channel is empty, so this fails only if nobody wants the rows.
            let _ = sender.try_send(encoded(&outcome.schema, &batches).map_err(Stop::Failed)?);
            return Ok(outcome);
        };
        self.state.send_modify(|state| state.outcome = Some(Ok(outcome.clone())));
        let unread_timeout = cluster.limits.unread_timeout;
        let unread = || Stop::Interrupted(unread(unread_timeout));
        let mut chunks = cluster.dispatcher.result(job).await.map_err(|error| Stop::Failed(error.into()))?;
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|error| Stop::Failed(error::of_result(error)))?;
            sender.send_timeout(chunk, unread_timeout).await.map_err(|_| unread())?;
        }
        // The statement counts as running until its last chunk is read.
        drop(timeout(unread_timeout, sender.reserve_many(CHUNKS_AHEAD)).await.map_err(|_| unread())?);
        Ok(outcome)
    }
}

fn encoded(schema: &SchemaRef, batches: &[RecordBatch]) -> Result<Bytes> {
    let mut writer = StreamWriter::try_new(Vec::new(), schema).map_err(internal)?;
    batches.iter().try_for_each(|batch| writer.write(batch)).map_err(internal)?;
    writer.into_inner().map(Bytes::from).map_err(internal)
}

fn timed_out(limit: Duration) -> Error {
    let text = format!("the statement was cancelled after its timeout of {} ms", limit.as_millis());
    Error::new(StatusCode::CONFLICT, error::TIMED_OUT, text)
}

fn unread(limit: Duration) -> Error {
    let (seconds, option) = (limit.as_secs_f64(), options::RESULT_TTL.name);
    let text =
        format!("nobody has read the rows for {seconds} s, the limit of `{option}`: run the query again");
    Error::new(StatusCode::GONE, "result-gone", text)
}
