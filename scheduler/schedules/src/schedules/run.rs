//! The replicated state of one *run*, which executes a schedule's script for one scheduled time.
//!
//! A run may first *wait*: for upstream schedules, then for data, then for its turn. Once it is *released*,
//! it has one *attempt* plus one per retry, and each attempt submits the script's jobs.

use std::{collections::VecDeque, sync::Arc};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thalweg_graph::{JobId, JobStatus, parameters::Parameters};
use thalweg_scheduler_core::clock::Timestamp;

use super::arrivals::Arrival;

/// Failure messages and reasons are truncated to this length.
const FAILURE_CHARS: usize = 500;

/// Identifies a run of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RunId {
    pub schedule: String,
    /// Unique across all schedules.
    pub number: u64,
}

/// The event that started a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Cause {
    /// A scheduled time became due.
    Schedule,
    /// A missed time is being caught up.
    CatchUp,
    /// A user triggered the run manually.
    Trigger,
    /// A user requested a range of past times.
    Backfill,
    /// New data arrived for a schedule that has no times.
    Arrival,
    /// A user requested that a failed run be repeated.
    Rerun,
}

/// The lifecycle state of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
#[schemars(inline)]
pub enum RunStatus {
    /// The current attempt has no jobs yet, because the run waits or is in its retry delay.
    Waiting,
    /// Its jobs are queued or running.
    Running,
    /// All its jobs have finished successfully.
    Finished,
    /// The last allowed attempt failed, the run exceeded its deadline, or it waited in vain.
    Failed,
    /// A user cancelled the run, or a later run replaced it.
    Canceled,
    /// The run never started because of the overlap policy, a timeout or a skipped upstream.
    Skipped,
}

/// The replicated state of one run. A snapshot holds up to millions of them, so empty fields are left out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRecord {
    /// The scheduled time, which can be long before the actual start.
    pub time: Timestamp,
    pub cause: Cause,
    /// The idempotency key of the trigger or backfill request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// When the run was created. `waitAtMost` counts from here.
    pub began: Timestamp,
    /// The current attempt, starting at 0.
    pub attempt: u32,
    /// When the run was created or last failed. The retry delay counts from here.
    pub since: Timestamp,
    /// The jobs of the current attempt, each with its final status once it has ended.
    pub jobs: Vec<(JobId, Option<JobStatus>)>,
    /// Set while the jobs are being cancelled: the status that the run will end with, and the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopping: Option<(RunStatus, String)>,
    /// The latest failure, or the reason why the run was skipped or cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The final status and end time, or `None` while the run is open.
    pub end: Option<(RunStatus, Timestamp)>,
    /// The data that started the run, or the failed run that it repeats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrival: Option<Arc<Arrival>>,
    /// The values that its trigger has given, or the trigger of the run that it repeats.
    #[serde(default, skip_serializing_if = "Parameters::is_empty")]
    pub parameters: Parameters,
    /// Set until the run is released or ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Box<Wait>>,
    /// When the run stopped waiting, if it had to wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released: Option<Timestamp>,
    /// Number of leading jobs that a rerun leaves out, because they finished in the failed run.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub skipped_statements: u32,
    /// Dropped when the run ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) progress: Option<Box<Progress>>,
}

/// What a run waits for. The stages come in this order, and a run skips those that do not apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Stage {
    /// The schedules in `after`.
    Upstream,
    /// The conditions in `when`.
    Data,
    /// The end of another run or of a pause.
    Turn,
}

/// The state of a run that has not been released.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    pub stage: Stage,
    /// What the leader last found missing in this stage.
    pub reason: Option<String>,
}

/// Identifies a statement that makes a job, with the definitions that it uses, after substitution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint(u64);

/// What a rerun compares of a statement that makes a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum StatementRecord {
    Plain(Fingerprint),
    WithFiles { definition: Fingerprint, files: WrittenFiles },
}

/// The files that a job has committed. Their names contain its id.
///
/// The result of an `IF` has this form too, which every stored format has: no job, no paths, and the count 0 or 1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenFiles {
    /// A text, because an untagged enum cannot hold a number of 128 bits.
    pub job: String,
    /// The paths of the tables. Empty if a listing does not show whose rows they have, as in Iceberg or Delta.
    pub paths: Vec<String>,
    /// 0 if the job wrote no files, or if the tables have keys, so that a second insert replaces the first's rows.
    pub count: u64,
    /// Whether the job has added rows that no key and no counted file identifies, as to Kafka or a database.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_rows: bool,
}

/// How far a run has come in its script, counting only the statements that make jobs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    /// What the failed run had finished, if this is its rerun. An attempt leaves out those that are still valid.
    pub(super) inherited: Vec<StatementRecord>,
    /// The leading statements that the latest attempt has finished or left out.
    pub(super) finished: Vec<StatementRecord>,
    /// The other statements of that attempt.
    pub(super) remaining: VecDeque<StatementRecord>,
}

impl Cause {
    /// Returns whether the schedule itself started the run. Pauses apply only to those.
    pub fn is_regular(self) -> bool {
        matches!(self, Cause::Schedule | Cause::CatchUp | Cause::Arrival)
    }
}

impl RunStatus {
    /// The final statuses of a run.
    pub const ENDS: [RunStatus; 4] =
        [RunStatus::Finished, RunStatus::Failed, RunStatus::Canceled, RunStatus::Skipped];

    /// Returns the name used in REST responses and metric labels.
    pub const fn name(self) -> &'static str {
        match self {
            RunStatus::Waiting => "WAITING",
            RunStatus::Running => "RUNNING",
            RunStatus::Finished => "FINISHED",
            RunStatus::Failed => "FAILED",
            RunStatus::Canceled => "CANCELED",
            RunStatus::Skipped => "SKIPPED",
        }
    }
}

impl RunRecord {
    /// Creates a run that is ready for its first attempt.
    pub(super) fn new(time: Timestamp, cause: Cause, at: Timestamp) -> Self {
        Self {
            time,
            cause,
            key: None,
            began: at,
            attempt: 0,
            since: at,
            jobs: Vec::new(),
            stopping: None,
            failure: None,
            end: None,
            arrival: None,
            parameters: Parameters::default(),
            wait: None,
            released: None,
            skipped_statements: 0,
            progress: None,
        }
    }

    /// Returns the final status if the run has ended, or else `Waiting` or `Running`.
    pub fn status(&self) -> RunStatus {
        match &self.end {
            Some((status, _)) => *status,
            None if self.jobs.is_empty() => RunStatus::Waiting,
            None => RunStatus::Running,
        }
    }

    /// Returns what the run waits for, or `None` if it was released or has ended.
    pub fn waits_for(&self) -> Option<Stage> {
        self.wait.as_ref().map(|wait| wait.stage)
    }

    /// Returns whether the run's upstreams have succeeded and its conditions are not known to hold.
    pub fn awaits_data(&self) -> bool {
        self.waits_for() == Some(Stage::Data)
    }

    /// Returns why the run still waits, once the leader has looked.
    pub fn reason(&self) -> Option<&str> {
        self.wait.as_ref()?.reason.as_deref()
    }

    /// Returns whether the run is released, and `attempt` is its current attempt and has no jobs yet.
    pub(super) fn awaits(&self, attempt: u32) -> bool {
        self.end.is_none() && self.wait.is_none() && self.jobs.is_empty() && self.attempt == attempt
    }

    /// Returns when the jobs of an attempt have last failed or were cancelled, unless a later one has succeeded.
    pub(super) fn last_failure(&self, now: Timestamp) -> Option<Timestamp> {
        match self.end {
            Some((RunStatus::Finished, _)) => None,
            Some((_, ended)) if !self.jobs.is_empty() => Some(ended),
            None if self.stopping.is_some() => Some(now),
            _ => (self.attempt > 0).then_some(self.since),
        }
    }

    /// Returns the statements that a rerun of this run need not repeat.
    pub(super) fn finished_statements(&self) -> Vec<StatementRecord> {
        match self.progress.as_deref() {
            Some(Progress { inherited, finished, .. }) => {
                // A rerun that fails early must not forget the later output, which the next rerun checks again.
                let is_same = finished.iter().zip(inherited).all(|(a, b)| a.definition() == b.definition());
                let later =
                    inherited.iter().skip(finished.len()).take_while(|it| is_same && it.files().is_some());
                finished.iter().chain(later).cloned().collect()
            }
            None => {
                let finished = self.jobs.iter().take_while(|(_, end)| *end == Some(JobStatus::Finished));
                vec![
                    StatementRecord::Plain(Fingerprint::UNKNOWN);
                    self.skipped_statements as usize + finished.count()
                ]
            }
        }
    }

    /// Records the statements of the current attempt, which leaves out the first `skipped` inherited ones.
    pub(super) fn begin_statements(&mut self, skipped: u32, statements: VecDeque<StatementRecord>) {
        let progress = self.progress.get_or_insert_default();
        progress.finished = progress.inherited.iter().take(skipped as usize).cloned().collect();
        progress.remaining = statements;
        self.skipped_statements = skipped;
    }

    /// Records the end of a job. Returns the attempt's outcome once all its jobs have ended.
    pub(super) fn job_ended(
        &mut self,
        job: JobId,
        status: JobStatus,
        failure: Option<String>,
        files: Option<WrittenFiles>,
    ) -> Option<RunStatus> {
        let is_ok_so_far = self.jobs.iter().all(|(_, end)| end.is_none_or(|end| end == JobStatus::Finished));
        if is_ok_so_far && status != JobStatus::Finished {
            self.failure = failure.as_deref().map(truncated);
        }
        self.jobs.iter_mut().find(|(id, _)| *id == job)?.1 = Some(status);
        // A job runs only after all earlier ones have finished, so those that finish are a prefix.
        if let Some(progress) = self.progress.as_mut().filter(|_| status == JobStatus::Finished) {
            progress.finished.extend(progress.remaining.pop_front().map(|statement| statement.with(files)));
        }
        if self.jobs.iter().any(|(_, end)| end.is_none()) {
            return None;
        }
        // Jobs run in sequence, so the first unsuccessful one determines the outcome.
        let first = self.jobs.iter().filter_map(|(_, end)| *end).find(|end| *end != JobStatus::Finished);
        Some(match first {
            None => RunStatus::Finished,
            Some(JobStatus::Canceled) => RunStatus::Canceled,
            Some(_) => RunStatus::Failed,
        })
    }
}

impl WrittenFiles {
    /// Records the result of an `IF`, or with `false` that an `IF` has left a statement out.
    pub fn of_decision(holds: bool) -> Self {
        Self { job: JobId(0).to_string(), paths: Vec::new(), count: u64::from(holds), has_other_rows: false }
    }
}

impl StatementRecord {
    /// Returns what [`WrittenFiles::of_decision`] has recorded.
    pub(super) fn decision(&self) -> Option<bool> {
        self.files().filter(|files| files.job == JobId(0).to_string()).map(|files| files.count > 0)
    }

    pub(super) fn definition(&self) -> Fingerprint {
        let (Self::Plain(definition) | Self::WithFiles { definition, .. }) = self;
        *definition
    }

    /// Returns the files that the statement's job has committed, if they are known.
    pub fn files(&self) -> Option<&WrittenFiles> {
        match self {
            Self::Plain(_) => None,
            Self::WithFiles { files, .. } => Some(files),
        }
    }

    pub(super) fn with(self, files: Option<WrittenFiles>) -> Self {
        match files {
            Some(files) => Self::WithFiles { definition: self.definition(), files },
            None => self,
        }
    }
}

impl Fingerprint {
    /// Stands for a statement that finished under a build that kept no fingerprints. It matches any text.
    pub(super) const UNKNOWN: Fingerprint = Fingerprint(0);

    /// Hashes a statement. The hash is stored, so it must be the same in every build.
    pub fn of(statement: &str) -> Fingerprint {
        Fingerprint(xxhash_rust::xxh3::xxh3_64(statement.as_bytes()))
    }
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

pub(super) fn truncated(failure: &str) -> String {
    match failure.char_indices().nth(FAILURE_CHARS) {
        Some((end, _)) => format!("{}...", &failure[..end]),
        None => failure.to_owned(),
    }
}
