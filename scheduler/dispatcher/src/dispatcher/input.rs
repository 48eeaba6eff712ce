//! The messages to the driver, the dispatcher's event loop. They come from clients, workers, Raft and
//! background tasks.

use std::sync::Arc;

use thalweg_deploy::{
    fleet::Tenure,
    scaler::Policy,
    system::{ContainerSystem, LeadershipLost, Report},
};
use thalweg_graph::{
    CheckpointId, Failure, JobGraph, JobId, WorkerId, checkpoint::CompletedCheckpoint, table::SinkOutput,
};
use thalweg_rpc::{Registration, ToLeader, ToWorker};
use thalweg_scheduler_core::{graph_store::StoredGraph, planner::Script, view::JobEnd};
use thalweg_scheduler_quorum::quorum::{Leadership, ToState};
use thalweg_scheduler_schedules::schedules::{Delivery, LookId, ProbeResult, Start, Undelivered};
use tokio::sync::{mpsc, oneshot};

use super::{
    Error,
    caller::AccessState,
    cluster::SessionId,
    request::{Reply, Request, ScriptAccepted, ScriptRequest},
    schedule_runs::OpenedRun,
};

/// A message for the driver.
pub enum Input {
    Request(Request),
    /// Unlike a request, this is answered by followers too.
    AccessState(oneshot::Sender<AccessState>),
    /// A submitted script was parsed successfully.
    ScriptOpened {
        request: Box<ScriptRequest>,
        script: Box<dyn Script>,
        reply: Reply<ScriptAccepted>,
    },
    /// The result of parsing the script of a scheduled run.
    RunOpened {
        start: Box<Start>,
        opened: Result<OpenedRun, String>,
    },
    /// The result of `Effect::Deliver`.
    Attempted {
        delivery: Box<Delivery>,
        failure: Option<Undelivered>,
    },
    /// The answer to `Effect::Look`.
    Looked(LookId, ProbeResult),
    /// A job was replanned for a new parallelism or schema.
    Replanned {
        graph: Box<JobGraph>,
        /// The job's present graph, if it is in the graph store.
        stored: Option<Arc<JobGraph>>,
        reply: Reply<()>,
    },
    /// `Effect::Rescale` has failed.
    RescaleFailed(JobId, Error),
    /// `Effect::Replan` has failed.
    ReplanFailed(JobId, Error),
    /// A script's job ends without ever having run.
    EndUnplanned(JobId, JobEnd),
    /// Finishes the job of an `IF` with its result, or with `false` that of a statement which an `IF` leaves out.
    EndDecided(JobId, bool),
    Registered {
        session: SessionId,
        registration: Box<Registration>,
        outbox: Outbox,
    },
    WorkerMessage {
        session: SessionId,
        worker: WorkerId,
        message: ToLeader,
    },
    SessionEnded {
        session: SessionId,
        worker: WorkerId,
    },
    /// `Effect::Commit` has succeeded, which the quorum must record before the cleanup.
    CommitApplied(JobId, Vec<SinkOutput>),
    /// The result of `Effect::Commit` or `Effect::CleanUpCommit`.
    Committed(JobId, Result<(), Failure>),
    /// The result of `Effect::StoreCheckpoint`.
    CheckpointStored(JobId, CheckpointId, Result<(), Failure>),
    /// The result of `Effect::CommitCheckpoint`.
    CheckpointCommitted(JobId, CheckpointId, Result<(), Failure>),
    /// The result of `Effect::RollBackOutput`: the tables whose sinks cannot roll back.
    OutputRolledBack(JobId, CompletedCheckpoint, Result<(), Failure>),
    /// The result of `Effect::RecoverOutput`.
    OutputRecovered(JobId, Result<(), Failure>),
    /// The result of `Effect::LoadGraph`.
    GraphLoaded(JobId, StoredGraph, Result<Arc<JobGraph>, Failure>),
    /// `Effect::Abort` is over, successfully or not.
    Aborted(JobId),
    /// The client that was reading an unbounded query's rows disconnected.
    ResultAbandoned(JobId),
    ManageContainers(Arc<dyn ContainerSystem>, Policy),
    /// The container system's driver wants a report committed.
    ContainerReport {
        tenure: Tenure,
        report: Report,
        reply: oneshot::Sender<Result<(), LeadershipLost>>,
    },
    /// That driver says why asks are not being granted.
    ContainersWait(Tenure, Option<String>),
    /// That driver panicked or returned while its tenure lasted.
    ContainerDriverEnded,
    /// Effects that waited for the backup may be performed.
    BackedUp,
    /// The result of `Effect::AwaitBackup`.
    JobBackedUp(JobId),
    /// Raft wants to apply commands, or to take or install a snapshot.
    Quorum(ToState),
    /// The Raft leader, term or membership changed.
    Leadership(Leadership),
    Stop(oneshot::Sender<()>),
}

/// The driver's end of a worker session. Dropping it flushes the queued messages and closes the session.
pub struct Outbox {
    /// If this channel fills up, the driver closes the session.
    pub(crate) messages: mpsc::Sender<ToWorker>,
    /// Never used to send. The gateway notices when it is dropped.
    pub(crate) _open: oneshot::Sender<()>,
}
