//! What the quorum remembers of one job and of its savepoint requests.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use thalweg_graph::{
    CheckpointId, Failure, JobGraph, JobId, JobStatus, RuntimeMode,
    checkpoint::{AfterBarrier, CompletedCheckpoint},
    table::SinkOutput,
};
use thalweg_scheduler_core::{
    clock::Timestamp,
    graph_store::StoredGraph,
    view::{JobEnd, Ownership, RestoredCheckpoint},
};
use thalweg_scheduler_jobs::job_master::{SavepointRequest, removable_checkpoints};

/// The replicated state of one job.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct JobRecord {
    /// A sequence number, in the order in which jobs were accepted.
    pub number: u64,
    pub name: String,
    pub statement: String,
    /// Whether the job returns rows to the client.
    pub is_query: bool,
    pub submitted: Timestamp,
    /// The job's script, identified by the id of its first job.
    #[serde(default)]
    pub script: Option<JobId>,
    /// The script's idempotency key.
    #[serde(default)]
    pub key: Option<String>,
    /// How many leaders have begun to plan the script up to this job, and have not finished. Only a leader
    /// that resumes the script records it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plannings: Option<u32>,
    /// The graph or its topology. `None` before planning and after the job has ended.
    pub graph: Option<Arc<JobGraph>>,
    /// Set if `graph` is only a topology.
    #[serde(default)]
    pub stored: Option<StoredGraph>,
    /// Whether cancellation was requested.
    #[serde(rename = "cancel_wished")]
    pub cancel_requested: bool,
    /// The highest attempt number that may be deployed. Increases with every restart or rescale.
    pub generation: u32,
    /// The generation of the last rescale. Lower attempt numbers belong to a replaced graph.
    #[serde(default)]
    pub graph_since: u32,
    /// Restarts counted against the restart strategy so far.
    #[serde(default)]
    pub restarts: u32,
    /// The checkpoint that the last restart restored from.
    #[serde(default)]
    pub last_restored: Option<RestoredCheckpoint>,
    /// The decided failure or cancellation, from `DecideEnd` until `EndJob`.
    pub ending: Option<JobEnd>,
    /// The final output to commit, from `DecideCommit` until `EndJob`.
    pub commit: Option<Vec<SinkOutput>>,
    /// The retained checkpoints, oldest first, without savepoints.
    pub checkpoints: VecDeque<CompletedCheckpoint>,
    /// The latest completed checkpoint or savepoint.
    pub complete_upto: Option<CheckpointId>,
    /// The manifest URL that the next restart restores from.
    pub restored: Option<String>,
    /// All pending savepoint requests and the latest finished ones, by trigger id.
    #[serde(default)]
    pub savepoints: BTreeMap<String, SavepointRecord>,
    /// The output of completed checkpoints that may not be committed yet.
    pub open_commits: BTreeMap<CheckpointId, Vec<SinkOutput>>,
    /// The output of the checkpoints and savepoints since the oldest retained checkpoint. It lets the job fall
    /// back from one whose manifest is unreadable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub committed: BTreeMap<CheckpointId, Vec<SinkOutput>>,
    /// A corrupt checkpoint whose output may not be rolled back yet.
    #[serde(default, rename = "withdrawing")]
    pub rolling_back: Option<CompletedCheckpoint>,
    pub end: Option<(JobEnd, Timestamp)>,
    /// The checkpoint directory to delete after the job has ended. Stored so that a new leader can repeat an
    /// interrupted cleanup.
    #[serde(default)]
    pub removable: Option<String>,
    /// When the job got its first slot, if its queue limits its run time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Timestamp>,
    /// Set at the job's end, when its graph and script are dropped. An older member may drop it.
    #[serde(default, skip_serializing_if = "Ownership::is_unknown")]
    pub(super) final_ownership: Ownership,
    /// Whether the job was never planned because its SQL is invalid, and belongs to no schedule.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rejected: bool,
}

/// A savepoint request and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavepointRecord {
    /// A sequence number among the job's savepoint requests.
    pub number: u64,
    #[serde(rename = "order")]
    pub request: SavepointRequest,
    /// The savepoint's directory or the error message. `None` while the request is pending.
    pub outcome: Option<Result<String, String>>,
}

/// Savepoint requests kept per job. Only finished ones are evicted.
const SAVEPOINTS_MAX: usize = 64;

impl JobRecord {
    /// Returns whether the job changes a table, as far as that is known yet.
    pub fn writes(&self) -> bool {
        !self.is_query || self.graph.as_ref().is_some_and(|graph| graph.tables_written().next().is_some())
    }

    /// Returns the checkpoint directory of an open streaming job, if it has one.
    pub fn checkpoint_folder(&self) -> Option<String> {
        let graph = self.graph.as_ref().filter(|graph| graph.mode == RuntimeMode::Streaming)?;
        // A job that finishes retains nothing.
        removable_checkpoints(graph, JobStatus::Finished)
    }

    /// Returns what has been committed since the newest retained checkpoint, newest first.
    pub fn output_since_checkpoint(&self) -> Vec<SinkOutput> {
        let newest = self.checkpoints.back().map(|kept| kept.checkpoint);
        let since = self.committed.iter().rev().take_while(|(checkpoint, _)| Some(**checkpoint) > newest);
        since.flat_map(|(_, sinks)| sinks.clone()).collect()
    }

    pub(super) fn request_savepoint(&mut self, request: &SavepointRequest) {
        let number = self.savepoints.values().map(|savepoint| savepoint.number + 1).max().unwrap_or(0);
        let record = SavepointRecord { number, request: request.clone(), outcome: None };
        self.savepoints.insert(request.trigger.clone(), record);
        let ended = self.savepoints.iter().filter(|(_, savepoint)| savepoint.outcome.is_some());
        let oldest = ended.min_by_key(|(_, savepoint)| savepoint.number).map(|(trigger, _)| trigger.clone());
        if self.savepoints.len() > SAVEPOINTS_MAX
            && let Some(oldest) = oldest
        {
            self.savepoints.remove(&oldest);
        }
    }

    /// Returns the pending savepoint requests, oldest first.
    pub fn open_savepoints(&self) -> Vec<SavepointRequest> {
        let mut open: Vec<_> =
            self.savepoints.values().filter(|savepoint| savepoint.outcome.is_none()).collect();
        open.sort_by_key(|savepoint| savepoint.number);
        open.into_iter().map(|savepoint| savepoint.request.clone()).collect()
    }

    /// Returns the request that led to the latest completed checkpoint or savepoint, if any did.
    pub fn fulfilled_order(&self) -> Option<SavepointRequest> {
        let folder = self.restored.as_ref()?.strip_suffix("/_metadata")?.to_owned();
        let outcome = Some(Ok(folder.clone()));
        let request =
            self.savepoints.values().find(|savepoint| savepoint.outcome == outcome)?.request.clone();
        // A leader that inherits a request writes to another directory than the one that was ordered.
        Some(SavepointRequest { folder: request.folder.and(Some(folder)), ..request })
    }

    /// Returns the directory from which another job would go on where this one is, or has ended. There is none
    /// before its first checkpoint or savepoint, and none if it has finished other than by a `stop`.
    ///
    /// `status` is the one that clients see. A job deletes its checkpoints before its end is recorded.
    pub fn restore_point(&self, status: JobStatus) -> Option<String> {
        if status == JobStatus::Finished {
            let stops =
                self.savepoints.values().filter(|savepoint| savepoint.request.then != AfterBarrier::GoOn);
            return stops.filter_map(|stop| stop.outcome.clone()?.ok()).next();
        }
        Some(self.restored.as_ref()?.trim_end_matches("/_metadata").to_owned())
    }

    /// Returns `Initializing`, `Created` or the terminal status. Only the job master knows the statuses in
    /// between.
    pub fn status(&self) -> JobStatus {
        match &self.end {
            Some((end, _)) => end.status,
            None if self.graph.is_none() => JobStatus::Initializing,
            None => JobStatus::Created,
        }
    }

    /// Returns the cause, if the job ended with a failure.
    pub fn failure(&self) -> Option<&Failure> {
        self.end.as_ref().and_then(|(end, _)| end.failure.as_ref())
    }
}
