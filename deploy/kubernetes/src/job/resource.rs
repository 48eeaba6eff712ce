//! The fields of a `ThalwegJob`. `chart/crds/thalwegjobs.yaml` describes them to users, and has their schema.
//!
//! The status is a stored format: later builds must read what this one writes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_graph::JobId;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

pub(super) const GROUP: &str = "thalweg.io";
pub(super) const VERSION: &str = "v1alpha1";
pub(super) const KIND: &str = "ThalwegJob";
pub(super) const PLURAL: &str = "thalwegjobs";

/// Starts the name of each job that belongs to a resource.
const JOB_PREFIX: &str = "thalwegjob/";
/// Enough of a uid to tell a resource from earlier ones of its name.
const UID_CHARS: usize = 8;

/// One resource.
#[derive(Debug, Clone, Default)]
pub(super) struct ThalwegJob {
    pub name: String,
    pub uid: String,
    pub generation: i64,
    pub spec: Spec,
    pub status: Status,
}

/// What the user asks for.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Spec {
    pub cluster: String,
    pub script: String,
    pub parallelism: Option<u32>,
    pub configuration: BTreeMap<String, String>,
    pub suspend: bool,
    pub upgrade_mode: UpgradeMode,
    pub savepoint_path: Option<String>,
    pub restart_nonce: i64,
}

/// Whether a run goes on from the state of the one before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum UpgradeMode {
    #[default]
    Savepoint,
    Stateless,
}

/// What the controller has done and seen.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Status {
    pub state: State,
    pub observed_generation: i64,
    /// The run's job that is under way, or else the one with which it ended.
    pub job_id: Option<JobId>,
    pub error: Option<String>,
    /// What the job waits for.
    pub waiting: Option<String>,
    /// The savepoint or checkpoint that the last run with state left behind.
    pub savepoint: Option<String>,
    /// The `spec.savepointPath` that the state in `savepoint` descends from. It is not restored again.
    pub used_savepoint_path: Option<String>,
    pub check: Option<Check>,
    pub run: Option<Run>,
}

/// A resource's state in one word.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum State {
    #[default]
    Pending,
    Starting,
    Running,
    Restarting,
    Stopping,
    Suspended,
    Finished,
    Failed,
    Lost,
}

/// The JobManager's verdict on one generation of the spec.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Check {
    pub generation: i64,
    pub refusal: Option<String>,
}

/// One submission of the script.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Run {
    /// Counts from 1.
    pub number: u64,
    /// [`Spec::digest`] of the spec that it runs.
    pub digest: String,
    pub parallelism: Option<u32>,
    pub savepoint_path: Option<String>,
    /// Kept until `jobs` is known. The spec may change meanwhile, and only the same request finds its jobs.
    pub submission: Option<Submission>,
    pub jobs: Vec<JobId>,
    /// Set once the controller has decided to end the run.
    pub stop: Option<Stop>,
    /// Outlasts `stop`, so that no trigger id is used twice.
    pub failed_savepoints: u32,
    pub end: Option<End>,
}

/// A script as `POST /sql/jobs` takes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Submission {
    pub script: String,
    pub parallelism: Option<u32>,
    pub configuration: BTreeMap<String, String>,
}

/// The attempts to stop a run with a savepoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Stop {
    /// Why the last attempt failed.
    pub failure: Option<String>,
    /// Seconds since the Unix epoch.
    pub retry_at: i64,
}

/// How a run has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct End {
    pub outcome: Outcome,
    pub error: Option<String>,
}

/// The kinds of [`End`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Outcome {
    /// The controller has stopped it, so another run is due.
    Stopped,
    Finished,
    Failed,
    /// The cluster does not know its jobs, so nobody knows where its state is.
    Lost,
}

impl ThalwegJob {
    /// Returns the name of its jobs, by which they are found once it is deleted.
    pub fn job_name(&self) -> String {
        job_name(&self.name, &self.uid)
    }

    /// Returns the idempotency key of a run's submission.
    pub fn key(&self, run: &Run) -> String {
        format!("{JOB_PREFIX}{}/{}", self.uid, run.number)
    }

    /// Returns the trigger id of the present attempt to stop a run.
    pub fn trigger(&self, run: &Run) -> String {
        format!("{:032x}", xxh3_128(format!("{}/{}", self.key(run), run.failed_savepoints).as_bytes()))
    }
}

impl Spec {
    /// Hashes the fields whose change makes even a finished script run again. A later build must give the same
    /// hash, or it would restart every job.
    pub fn digest(&self) -> String {
        let fields = (&self.script, &self.configuration, &self.savepoint_path, self.restart_nonce);
        format!("{:016x}", xxh3_64(&serde_json::to_vec(&fields).unwrap_or_default()))
    }
}

impl Status {
    /// Returns whether the jobs are as the spec asks.
    pub fn is_ready(&self) -> bool {
        self.error.is_none() && matches!(self.state, State::Running | State::Suspended | State::Finished)
    }
}

/// Returns the name of the jobs of the resource with this name and uid.
pub(super) fn job_name(name: &str, uid: &str) -> String {
    format!("{JOB_PREFIX}{name}/{}", uid.get(..UID_CHARS).unwrap_or(uid))
}

/// Returns the name of the resource that a job with this name belongs to, if it belongs to one.
pub(super) fn owner_of(job_name: &str) -> Option<&str> {
    let (name, uid) = job_name.strip_prefix(JOB_PREFIX)?.split_once('/')?;
    (uid.len() == UID_CHARS && uid.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(name)
}
