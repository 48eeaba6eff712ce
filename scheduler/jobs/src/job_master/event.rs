//! The inputs and outputs of a job master. The dispatcher passes in an [`Event`] and executes the returned
//! [`Action`]s. The result of an asynchronous action comes back as another event.
//!
//! - The *quorum* is the JobManagers' Raft group. Whatever it records survives a leader change.
//! - A job's *generation* increases with each restart or rescale, and is the new tasks' attempt number.
//! - A *topology* is a large job graph without its plans and splits, which are loaded on demand.
//! - A *manifest* is a checkpoint's `_metadata` file.

use std::{collections::BTreeSet, sync::Arc};

use thalweg_graph::{
    Attempt, CheckpointId, Failure, JobGraph, JobStatus, TaskDescriptor, TaskReport, WorkerId,
    checkpoint::{Barrier, CompletedCheckpoint, Manifest, SubtaskSnapshot},
    exchange::ResultPartitionId,
    table::SinkOutput,
};
use thalweg_rpc::{RunningTask, TaskUpdate};
use thalweg_scheduler_core::{clock::Timestamp, graph_store::StoredGraph, view::RestoredCheckpoint};

use super::{RegionId, checkpoints::SavepointRequest};
use crate::resource_manager::{AllocationId, GrantedSlot, Location, SlotPreference};

/// An input to the job master.
#[derive(Debug, Clone)]
pub enum Event {
    Start,
    SlotsGranted {
        region: RegionId,
        /// All requested slots, or fewer if the request had `may_shrink` set.
        slots: Vec<GrantedSlot>,
    },
    /// A slot for a second attempt of a slow task. Answers [`Action::RequestSpareSlots`].
    SpareSlotGranted {
        slow: Attempt,
        slot: GrantedSlot,
    },
    /// The regions in these slots are to restart in others.
    Preempted(Vec<AllocationId>),
    /// A region's slot request timed out.
    SlotsRefused {
        region: RegionId,
        /// For example, `needs 4 slots, 2 are free on 1 worker`.
        reason: String,
    },
    /// A worker reports that a task changed its state.
    Task {
        worker: WorkerId,
        attempt: Attempt,
        update: TaskUpdate,
    },
    /// Metrics of running tasks, from a worker's heartbeat.
    Reports(Vec<TaskReport>),
    /// A worker is lost, with its tasks and result partitions.
    WorkerLost {
        worker: WorkerId,
        reason: String,
    },
    /// A worker registered after a broken connection or a leader change. Holds its tasks and result
    /// partitions of this job.
    WorkerReturned {
        location: Arc<Location>,
        running: Vec<RunningTask>,
        ended: Vec<(Attempt, TaskUpdate)>,
        partitions: BTreeSet<ResultPartitionId>,
    },
    /// All known workers have registered with the new leader, or the wait for them timed out.
    Reconciled,
    /// A write to the online backup that the job awaited has succeeded.
    BackedUp,
    /// The cluster no longer holds the lease of its online backup.
    LeaseExpired,
    /// The quorum recorded this generation, so its attempts may be deployed.
    RestartNoted(u32),
    /// The quorum replaced the job's graph with one of a different parallelism or schema.
    Rescaled {
        graph: Arc<JobGraph>,
        /// Set if `graph` is only a topology.
        stored: Option<StoredGraph>,
        /// The attempt number of the new graph's first tasks.
        generation: u32,
    },
    /// [`Action::Replan`] has failed.
    ReplanFailed(Failure),
    /// The result of [`Action::LoadGraph`].
    GraphLoaded {
        stored: StoredGraph,
        loaded: Result<Arc<JobGraph>, Failure>,
    },
    /// The quorum recorded [`Action::DecideEnd`], so the staged output may be discarded.
    EndDecided,
    Cancel,
    /// [`Action::Commit`] has succeeded, but its cleanup waits until the quorum has these outputs instead.
    CommitApplied(Vec<SinkOutput>),
    /// The result of [`Action::Commit`].
    Committed(Result<(), Failure>),
    /// [`Action::Abort`] is over, successfully or not.
    Aborted,
    /// A subtask acknowledges a checkpoint, or reports that its snapshot failed.
    Snapshot {
        attempt: Attempt,
        checkpoint: CheckpointId,
        snapshot: Result<Box<SubtaskSnapshot>, Failure>,
    },
    /// The result of [`Action::StoreCheckpoint`].
    CheckpointStored {
        checkpoint: CheckpointId,
        outcome: Result<(), Failure>,
    },
    /// The result of [`Action::CompleteCheckpoint`] or [`Action::CommitCheckpoint`].
    CheckpointCommitted {
        checkpoint: CheckpointId,
        outcome: Result<(), Failure>,
    },
    /// The result of the rollback for [`Action::FallBack`].
    OutputRolledBack(CheckpointId, Result<(), Failure>),
    /// The result of [`Action::RecoverOutput`].
    OutputRecovered(Result<(), Failure>),
    /// A subtask that polls a table reports its watermarks.
    PolledWatermark {
        attempt: Attempt,
        highest_ms: Option<i64>,
        polled_ms: Option<i64>,
    },
    /// A source reports its watermark for watermark alignment.
    SourceTime {
        attempt: Attempt,
        group: String,
        /// `None` if the group should not wait for this source.
        watermark_ms: Option<i64>,
        /// How far the source may run ahead of the slowest in its group.
        max_drift_ms: i64,
    },
    /// A client requested a savepoint or a manual checkpoint.
    Savepoint(SavepointRequest),
    /// The job master's deadline has passed.
    Tick,
}

/// Work that the dispatcher must do for the job master.
#[derive(Debug, Clone)]
pub enum Action {
    /// Load the full graph, because the master has only its topology. Answered by `GraphLoaded`.
    LoadGraph(StoredGraph),
    /// Request all slots of a region or a stream, in place of any earlier request. Answered by
    /// `SlotsGranted` or `SlotsRefused`.
    RequestSlots {
        region: RegionId,
        /// The preferred hosts of each requested slot.
        preferences: Vec<SlotPreference>,
        /// Whether to accept fewer slots if the cluster is too small. A slot then runs several subtasks of
        /// one vertex.
        may_shrink: bool,
    },
    /// Request one slot for each slow attempt, of those that are free now and that no job waits for. Answered
    /// by `SpareSlotGranted` for each that is found.
    RequestSpareSlots {
        slow: Vec<Attempt>,
        /// The workers that run slow tasks.
        avoided: BTreeSet<WorkerId>,
    },
    /// A region of `width` subtasks runs in fewer slots. Answered by `Preempted` if enough workers are idle.
    RequestGrowth {
        slots: Vec<AllocationId>,
        width: u32,
    },
    /// Plan the job's statement again. Answered by `Rescaled` or `ReplanFailed`.
    Replan,
    /// Cancel the region's pending slot request.
    CancelRequest(RegionId),
    ReleaseSlot(AllocationId),
    /// Mark a slot that a previous leader granted to this job as occupied.
    AdoptSlot {
        worker: WorkerId,
        allocation: AllocationId,
    },
    /// Record in the quorum when the job's limited run time began.
    NoteStart(Timestamp),
    /// Record a new generation in the quorum before deploying it, so that two leaders never use the same
    /// attempt number. Answered by `RestartNoted`.
    NoteRestart {
        /// The attempt number of the restarted tasks.
        generation: u32,
        /// Restarts counted against the restart strategy so far.
        restarts: u32,
        /// The checkpoint that the job last restored from.
        restored: Option<RestoredCheckpoint>,
    },
    /// Record in the quorum that the job fails or is cancelled, before discarding its staged output.
    /// Otherwise a former leader could discard output that its successor commits. Answered by `EndDecided`.
    DecideEnd {
        /// Either `Failed` or `Canceled`.
        status: JobStatus,
        failure: Option<Failure>,
    },
    /// Record in the quorum that a savepoint request failed.
    RefuseSavepoint {
        trigger: String,
        why: String,
    },
    /// Repeat the commit of a checkpoint that a previous leader completed. Answered by `CheckpointCommitted`.
    CommitCheckpoint {
        checkpoint: CheckpointId,
        sinks: Vec<SinkOutput>,
    },
    Deploy {
        worker: WorkerId,
        tasks: Vec<Arc<TaskDescriptor>>,
    },
    CancelTask {
        worker: WorkerId,
        attempt: Attempt,
    },
    /// Delete blocking result partitions whose consumers have all finished.
    ReleasePartitions {
        worker: WorkerId,
        partitions: Vec<ResultPartitionId>,
    },
    /// Publish the rows that this attempt sent as the job's result.
    PublishResult(Attempt),
    /// Discard the rows that this attempt sent.
    DropResult(Attempt),
    /// Tell source tasks to inject a barrier.
    TriggerCheckpoint {
        worker: WorkerId,
        attempts: Vec<Attempt>,
        barrier: Barrier,
    },
    /// Send a subtask that polls a table the watermarks of all the table's subtasks.
    ShareWatermark {
        worker: WorkerId,
        attempt: Attempt,
        highest_ms: Option<i64>,
        polled_ms: Option<i64>,
    },
    /// Send a source the highest watermark that it may reach.
    AlignSource {
        worker: WorkerId,
        attempt: Attempt,
        allowed_ms: i64,
    },
    /// Notify source and sink tasks that a checkpoint is committed.
    NotifyCheckpoint {
        worker: WorkerId,
        attempts: Vec<Attempt>,
        checkpoint: CheckpointId,
    },
    /// Write a checkpoint's manifest. Answered by `CheckpointStored`.
    StoreCheckpoint {
        url: String,
        manifest: Box<Manifest>,
    },
    /// Record a completed checkpoint in the quorum, then commit its output. Answered by
    /// `CheckpointCommitted`.
    CompleteCheckpoint {
        completed: CompletedCheckpoint,
        sinks: Vec<SinkOutput>,
        /// The trigger id, if a client requested this checkpoint.
        trigger: Option<String>,
    },
    /// Fall back from a corrupt checkpoint to the previous one. Answered by `OutputRolledBack`.
    ///
    /// For example, if checkpoint 3 is unreadable, the quorum records 2 as the restore point. The output
    /// committed with 3 is then rolled back, because the job will produce those rows again.
    FallBack {
        damaged: CompletedCheckpoint,
        /// The manifest URL of the previous checkpoint.
        restored: String,
    },
    /// Commit the output of the checkpoint that the job starts from, in case its original job did not.
    /// Answered by `OutputRecovered`.
    RecoverOutput {
        /// The URL of the manifest or its directory.
        manifest: String,
        /// This job's sinks, which supply the credentials that a manifest omits.
        sinks: Vec<SinkOutput>,
    },
    /// Delete a checkpoint that newer ones have subsumed.
    RemoveCheckpoint {
        manifest: String,
        /// Manifest URLs of the retained checkpoints. Files shared with them must stay.
        kept: Vec<String>,
    },
    /// Delete the job's whole checkpoint directory.
    RemoveCheckpoints {
        folder: String,
    },
    /// Record the final commit in the quorum, then perform it. Answered by `Committed` or `CommitApplied`.
    Commit(Vec<SinkOutput>),
    /// Discard the staged output. Answered by `Aborted`.
    Abort(Vec<SinkOutput>),
    /// The job reached a terminal status. This is the master's last action.
    Ended {
        status: JobStatus,
        failure: Option<Failure>,
        /// Workers that may still hold data of the job.
        workers: BTreeSet<WorkerId>,
    },
}
