//! The state that JobManagers replicate with Raft, and how committed commands change it. Applying a command
//! is deterministic, so every member reaches the same state.
//!
//! A job is *open* until it has ended. Its *generation* is the attempt number of its latest restart or
//! rescale. For a large job graph, the state holds only an *outline*: the graph without plans and splits.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use thalweg_deploy::{
    fleet::{self, Change, Fleet, Tenure},
    system::Deposed,
};
use thalweg_graph::{
    CheckpointId, Failure, JobGraph, JobId, JobStatus, Term, WorkerId, checkpoint::CompletedCheckpoint,
    options, table::SinkOutput,
};

use super::command::{Command, MemberId, PlannedLater, ScriptRecord};
use crate::{
    access::{TokenRecord, Tokens, token::TOKENS_MAX},
    clock::Timestamp,
    graph_store::StoredGraph,
    job_master::{SavepointOrder, removable_checkpoints},
    schedules::{self, Changed, RunId, Schedules},
    view::{JobEnd, RestoredCheckpoint},
};

/// A consequence of an applied command, for the leader to act on. Followers act only on `Led` and
/// `Forgotten`, apart from the cleanup in `dispatcher/cluster/late_manifests.rs`.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// The given member became the leader.
    Led(MemberId),
    /// These queries were accepted, so clients may wait for their results.
    Expect(Vec<JobId>),
    /// This generation of the job is recorded and may be deployed.
    Restarted(JobId, u32),
    /// Switch the job to this graph, starting at this generation.
    Rescale(Arc<JobGraph>, u32),
    /// The job's failure or cancellation is recorded, so its staged output may be discarded.
    EndDecided(JobId),
    TakeSavepoint(JobId, SavepointOrder),
    /// Delete a graph from the graph store.
    DropGraph(JobId, StoredGraph),
    /// Create a job master and start the job.
    Run(Arc<JobGraph>),
    Cancel(JobId),
    /// Commit the job's final output.
    Commit(JobId, Vec<SinkOutput>),
    /// Commit a checkpoint's output.
    CommitCheckpoint(JobId, CheckpointId, Vec<SinkOutput>),
    /// Roll back the output of a corrupt checkpoint.
    WithdrawOutput(JobId, CompletedCheckpoint),
    Ended(JobId),
    /// The ended job was evicted, because too many jobs ended after it.
    Forgotten(JobId),
    /// This schedule changed, so check what is due for it.
    LookAtSchedule(String),
    Fleet(fleet::Effect),
}

/// Why the state machine rejected a command. The state is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("there is no job `{0}`")]
    UnknownJob(JobId),
    #[error("job `{0}` exists already")]
    JobExists(JobId),
    /// The job has ended or is ending, possibly before it was planned.
    #[error("job `{0}` has ended")]
    JobEnded(JobId),
    /// A concurrent request with the same idempotency key was accepted first.
    #[error("the idempotency key `{0}` was used")]
    KeyUsed(String),
    #[error("there is a token `{0}` already: revoke it, or choose another name")]
    TokenExists(String),
    #[error("there is no token `{0}`")]
    UnknownToken(String),
    #[error("there are {0} tokens, which is the limit: revoke some")]
    TooManyTokens(usize),
    #[error(transparent)]
    Schedule(#[from] schedules::Refusal),
    #[error("another leader has taken over the containers")]
    Deposed,
}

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
    /// The graph or its outline. `None` before planning and after the job has ended.
    pub graph: Option<Arc<JobGraph>>,
    /// Set if `graph` is only an outline.
    #[serde(default)]
    pub stored: Option<StoredGraph>,
    /// Whether cancellation was requested.
    pub cancel_wished: bool,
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
    /// A corrupt checkpoint whose output may not be rolled back yet.
    #[serde(default)]
    pub withdrawing: Option<CompletedCheckpoint>,
    pub end: Option<(JobEnd, Timestamp)>,
    /// The checkpoint directory to delete after the job has ended. Stored so that a new leader can repeat an
    /// interrupted cleanup.
    #[serde(default)]
    pub removable: Option<String>,
}

/// A savepoint request and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavepointRecord {
    /// A sequence number among the job's savepoint requests.
    pub number: u64,
    pub order: SavepointOrder,
    /// The savepoint's directory or the error message. `None` while the request is pending.
    pub outcome: Option<Result<String, String>>,
}

/// Savepoint requests kept per job. Only finished ones are evicted.
const SAVEPOINTS_MAX: usize = 64;

/// The submission that used an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRecord {
    /// A hash of the request, to detect reuse of the key for another script.
    pub fingerprint: u64,
    pub jobs: Vec<PlannedLater>,
}

/// A script that the quorum has accepted, with its jobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedScript {
    pub script: Box<ScriptRecord>,
    /// In the order in which they run.
    pub jobs: Vec<PlannedLater>,
}

/// The state that every member of the quorum holds a copy of.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct State {
    term: Term,
    workers: BTreeSet<WorkerId>,
    jobs: BTreeMap<JobId, JobRecord>,
    jobs_accepted: u64,
    keys: BTreeMap<String, KeyRecord>,
    /// Scripts with at least one open job, keyed by the id of their first job.
    scripts: BTreeMap<JobId, AcceptedScript>,
    ended: VecDeque<JobId>,
    /// Shared with the REST server, which authenticates callers against it.
    #[serde(default)]
    tokens: Arc<Tokens>,
    #[serde(default)]
    schedules: Schedules,
    #[serde(default, skip_serializing_if = "Fleet::is_unused")]
    fleet: Fleet,
}

impl State {
    /// Applies a command that was committed in `term`, and returns its effects.
    pub fn apply(&mut self, command: Command, term: Term) -> Result<Vec<Effect>, Refusal> {
        match command {
            Command::Lead { member } => {
                self.term = term;
                Ok(vec![Effect::Led(member)])
            }
            Command::WorkerCame { worker } => {
                self.workers.insert(worker);
                Ok(Vec::new())
            }
            Command::WorkerLeft { worker } => {
                self.workers.remove(&worker);
                Ok(Vec::new())
            }
            Command::AcceptScript { key, script, jobs, at } => self.accept_script(key, script, jobs, at),
            Command::SubmitJob { graph, at } => self.submit(graph, None, at),
            Command::SubmitLargeJob { outline, stored, at } => self.submit(outline, Some(stored), at),
            Command::CancelJob { job } => self.cancel(job),
            Command::RestartJob { job, generation, restarts, restored } => {
                let record = self.open_job_mut(job)?;
                record.generation = record.generation.max(generation);
                record.restarts = record.restarts.max(restarts);
                record.last_restored = restored.or(record.last_restored.take());
                Ok(vec![Effect::Restarted(job, generation)])
            }
            Command::RescaleJob { graph } => self.rescale(graph, None),
            Command::RescaleLargeJob { outline, stored } => self.rescale(outline, Some(stored)),
            Command::DecideCommit { job, sinks } => {
                self.open_job_mut(job)?.commit = Some(sinks.clone());
                Ok(vec![Effect::Commit(job, sinks)])
            }
            Command::DecideEnd { job, status, failure } => {
                self.open_job_mut(job)?.ending = Some(JobEnd { status, failure });
                Ok(vec![Effect::EndDecided(job)])
            }
            Command::CompleteCheckpoint { job, completed, sinks, trigger } => {
                self.complete_checkpoint(job, completed, sinks, trigger)
            }
            Command::OrderSavepoint { job, order } => {
                self.open_job_mut(job)?.order_savepoint(&order);
                Ok(vec![Effect::TakeSavepoint(job, order)])
            }
            Command::RefuseSavepoint { job, trigger, why } => {
                if let Some(savepoint) = self.open_job_mut(job)?.savepoints.get_mut(&trigger) {
                    savepoint.outcome = Some(Err(why));
                }
                Ok(Vec::new())
            }
            Command::FallBack { job, damaged, restored } => {
                let record = self.open_job_mut(job)?;
                record.checkpoints.retain(|kept| kept.checkpoint != damaged.checkpoint);
                record.restored = Some(restored);
                // A new leader must not commit this output again.
                record.open_commits.remove(&damaged.checkpoint);
                record.withdrawing = Some(damaged.clone());
                Ok(vec![Effect::WithdrawOutput(job, damaged)])
            }
            Command::OutputWithdrawn { job, checkpoint } => {
                let record = self.open_job_mut(job)?;
                record.withdrawing.take_if(|withdrawing| withdrawing.checkpoint == checkpoint);
                Ok(Vec::new())
            }
            Command::CheckpointVisible { job, checkpoint } => {
                self.open_job_mut(job)?.open_commits.remove(&checkpoint);
                Ok(Vec::new())
            }
            Command::EndJob { job, end, at, ended_max } => self.end(job, end, at, ended_max as usize),
            Command::CreateToken { token } => self.create_token(token),
            Command::RevokeToken { name } => match Arc::make_mut(&mut self.tokens).remove(&name) {
                Some(_) => Ok(Vec::new()),
                None => Err(Refusal::UnknownToken(name)),
            },
            Command::Schedule(command) => {
                let changed = self.schedules.apply(command)?;
                Ok(self.schedule_changed(changed))
            }
            Command::StartRun { run, attempt, script, jobs, at } => {
                self.start_run(run, attempt, script, jobs, at)
            }
            Command::Fleet { tenure, change } => self.change_fleet(tenure, change),
        }
    }

    fn change_fleet(&mut self, tenure: Tenure, change: Change) -> Result<Vec<Effect>, Refusal> {
        let effects = self.fleet.apply(tenure, change).map_err(|Deposed| Refusal::Deposed)?;
        for effect in &effects {
            // In the same entry, so that no later leader waits for the worker.
            if let fleet::Effect::Retired { grant, .. } = effect {
                self.workers.remove(&grant.container.worker());
            }
        }
        Ok(effects.into_iter().map(Effect::Fleet).collect())
    }

    fn schedule_changed(&mut self, Changed { schedule, cancel }: Changed) -> Vec<Effect> {
        // An unknown job has ended and been evicted, so the error is ignored.
        let cancelled = cancel.into_iter().flat_map(|job| self.cancel(job).unwrap_or_default());
        cancelled.chain([Effect::LookAtSchedule(schedule)]).collect()
    }

    /// Accepts a run's jobs and marks its attempt as started in one step, so that no leader can start it
    /// twice.
    fn start_run(
        &mut self,
        run: RunId,
        attempt: u32,
        script: Box<ScriptRecord>,
        jobs: Vec<PlannedLater>,
        at: Timestamp,
    ) -> Result<Vec<Effect>, Refusal> {
        self.schedules.check_awaited(&run, attempt)?;
        let ids: Vec<_> = jobs.iter().map(|script_job| script_job.job).collect();
        let mut effects = self.accept_script(None, script, jobs, at)?;
        let changed = self.schedules.accepted(run, ids.into_iter(), at);
        effects.extend(changed.map(|changed| Effect::LookAtSchedule(changed.schedule)));
        Ok(effects)
    }

    fn create_token(&mut self, token: TokenRecord) -> Result<Vec<Effect>, Refusal> {
        if self.tokens.contains_key(&token.name) {
            return Err(Refusal::TokenExists(token.name));
        }
        if self.tokens.len() >= TOKENS_MAX {
            return Err(Refusal::TooManyTokens(TOKENS_MAX));
        }
        Arc::make_mut(&mut self.tokens).insert(token.name.clone(), token);
        Ok(Vec::new())
    }

    fn accept_script(
        &mut self,
        key: Option<(String, u64)>,
        script: Box<ScriptRecord>,
        jobs: Vec<PlannedLater>,
        at: Timestamp,
    ) -> Result<Vec<Effect>, Refusal> {
        if let Some(job) = jobs.iter().find(|job| self.jobs.contains_key(&job.job)) {
            return Err(Refusal::JobExists(job.job));
        }
        if let Some((key, _)) = key.as_ref().filter(|(key, _)| self.keys.contains_key(key)) {
            return Err(Refusal::KeyUsed(key.clone()));
        }
        let first = jobs.first().map(|job| job.job);
        for PlannedLater { job, name, statement, is_query, .. } in jobs.clone() {
            let record = self.insert(job, name, statement, is_query, at);
            record.script = first;
            record.key = key.as_ref().map(|(key, _)| key.clone());
        }
        if let Some((key, fingerprint)) = key {
            self.keys.insert(key, KeyRecord { fingerprint, jobs: jobs.clone() });
        }
        let queries = jobs.iter().filter(|job| job.is_query).map(|job| job.job).collect();
        if let Some(first) = first {
            self.scripts.insert(first, AcceptedScript { script, jobs });
        }
        Ok(vec![Effect::Expect(queries)])
    }

    fn insert(
        &mut self,
        job: JobId,
        name: String,
        statement: String,
        is_query: bool,
        submitted: Timestamp,
    ) -> &mut JobRecord {
        self.jobs_accepted += 1;
        let record = JobRecord {
            number: self.jobs_accepted,
            name,
            statement,
            is_query,
            submitted,
            script: None,
            key: None,
            graph: None,
            stored: None,
            cancel_wished: false,
            generation: 0,
            graph_since: 0,
            restarts: 0,
            last_restored: None,
            ending: None,
            commit: None,
            checkpoints: VecDeque::new(),
            complete_upto: None,
            restored: None,
            savepoints: BTreeMap::new(),
            open_commits: BTreeMap::new(),
            withdrawing: None,
            end: None,
            removable: None,
        };
        self.jobs.entry(job).insert_entry(record).into_mut()
    }

    fn submit(
        &mut self,
        graph: Arc<JobGraph>,
        stored: Option<StoredGraph>,
        at: Timestamp,
    ) -> Result<Vec<Effect>, Refusal> {
        let job = graph.job;
        let record = match self.jobs.get_mut(&job) {
            None => {
                let (name, statement) = (graph.name.clone(), graph.statement.clone());
                self.insert(job, name, statement, graph.result_columns.is_some(), at)
            }
            Some(record) if record.graph.is_some() => return Err(Refusal::JobExists(job)),
            // The job was cancelled or failed while it was being planned.
            Some(record) if record.end.is_some() || record.cancel_wished => {
                return Err(Refusal::JobEnded(job));
            }
            Some(record) => record,
        };
        record.name = graph.name.clone();
        record.graph = Some(graph.clone());
        record.stored = stored;
        Ok(vec![Effect::Run(graph)])
    }

    fn rescale(&mut self, graph: Arc<JobGraph>, stored: Option<StoredGraph>) -> Result<Vec<Effect>, Refusal> {
        let job = graph.job;
        let record = self.open_job_mut(job)?;
        if record.commit.is_some() || record.ending.is_some() || record.cancel_wished {
            return Err(Refusal::JobEnded(job));
        }
        // No attempt has this number yet, because a generation is recorded here before it is deployed.
        record.generation += 1;
        record.graph_since = record.generation;
        record.graph = Some(graph.clone());
        let before = std::mem::replace(&mut record.stored, stored);
        let mut effects = vec![Effect::Rescale(graph, record.generation)];
        effects.extend(before.map(|before| Effect::DropGraph(job, before)));
        Ok(effects)
    }

    fn cancel(&mut self, job: JobId) -> Result<Vec<Effect>, Refusal> {
        let record = self.jobs.get_mut(&job).ok_or(Refusal::UnknownJob(job))?;
        if record.end.is_some() || record.cancel_wished {
            return Ok(Vec::new());
        }
        record.cancel_wished = true;
        Ok(vec![Effect::Cancel(job)])
    }

    fn complete_checkpoint(
        &mut self,
        job: JobId,
        completed: CompletedCheckpoint,
        sinks: Vec<SinkOutput>,
        trigger: Option<String>,
    ) -> Result<Vec<Effect>, Refusal> {
        let record = self.open_job_mut(job)?;
        if let Some(savepoint) = trigger.and_then(|trigger| record.savepoints.get_mut(&trigger)) {
            savepoint.outcome = Some(Ok(completed.folder().to_owned()));
        }
        let checkpoint = completed.checkpoint;
        record.open_commits.insert(checkpoint, sinks.clone());
        record.complete_upto = record.complete_upto.max(Some(checkpoint));
        record.restored = Some(completed.manifest.clone());
        if !completed.savepoint {
            record.checkpoints.push_back(completed);
            let options = record.graph.as_ref().map(|graph| &graph.options);
            let kept = options.and_then(|options| options.get(&options::CHECKPOINTS_RETAINED).ok());
            while record.checkpoints.len() > kept.unwrap_or(1).max(1) as usize {
                record.checkpoints.pop_front();
            }
        }
        Ok(vec![Effect::CommitCheckpoint(job, checkpoint, sinks)])
    }

    fn end(
        &mut self,
        job: JobId,
        end: JobEnd,
        at: Timestamp,
        ended_max: usize,
    ) -> Result<Vec<Effect>, Refusal> {
        let record = self.open_job_mut(job)?;
        let graph = record.graph.take();
        record.removable = graph.and_then(|graph| removable_checkpoints(&graph, end.status));
        record.end = Some((end.clone(), at));
        record.commit = None;
        record.ending = None;
        record.open_commits.clear();
        let (script, graph) = (record.script, record.stored.take());
        self.ended.push_back(job);
        self.drop_script(script);
        let mut effects = vec![Effect::Ended(job)];
        let of_run = self.schedules.job_ended(job, &end, at);
        effects.extend(of_run.map(|changed| Effect::LookAtSchedule(changed.schedule)));
        effects.extend(graph.map(|graph| Effect::DropGraph(job, graph)));
        while self.ended.len() > ended_max {
            let oldest =
                self.ended.pop_front().expect("the queue is longer than `ended_max`, so it is not empty");
            let forgotten = self.jobs.remove(&oldest);
            self.drop_key(forgotten.and_then(|record| record.key));
            effects.push(Effect::Forgotten(oldest));
        }
        Ok(effects)
    }

    /// Drops the script whose first job is `first`, if all its jobs have ended.
    fn drop_script(&mut self, first: Option<JobId>) {
        let jobs = &self.jobs;
        let has_ended =
            |script_job: &PlannedLater| jobs.get(&script_job.job).is_none_or(|record| record.end.is_some());
        let is_over = |accepted: &AcceptedScript| accepted.jobs.iter().all(has_ended);
        match first {
            Some(first) if self.scripts.get(&first).is_some_and(is_over) => drop(self.scripts.remove(&first)),
            Some(_) => {}
            // The job has no script, or an older build accepted it without recording the link.
            None => self.scripts.retain(|_, accepted| !is_over(accepted)),
        }
    }

    /// Drops an idempotency key once all its jobs have been evicted.
    fn drop_key(&mut self, key: Option<String>) {
        let jobs = &self.jobs;
        let is_used = |key: &KeyRecord| key.jobs.iter().any(|job| jobs.contains_key(&job.job));
        match key {
            Some(key) if self.keys.get(&key).is_some_and(|key| !is_used(key)) => drop(self.keys.remove(&key)),
            Some(_) => {}
            // An older build may not have recorded the job's key. More keys than jobs means that some are
            // stale.
            None if self.keys.len() > jobs.len() => self.keys.retain(|_, key| is_used(key)),
            None => {}
        }
    }

    fn open_job_mut(&mut self, job: JobId) -> Result<&mut JobRecord, Refusal> {
        let record = self.jobs.get_mut(&job).ok_or(Refusal::UnknownJob(job))?;
        if record.end.is_some() { Err(Refusal::JobEnded(job)) } else { Ok(record) }
    }

    /// Returns the term of the last applied `Lead` command.
    pub fn term(&self) -> Term {
        self.term
    }

    /// Returns the access tokens, by name.
    pub fn tokens(&self) -> &Arc<Tokens> {
        &self.tokens
    }

    /// Returns the schedules and their runs.
    pub fn schedules(&self) -> &Schedules {
        &self.schedules
    }

    /// Returns the cluster's containers.
    pub fn fleet(&self) -> &Fleet {
        &self.fleet
    }

    /// Returns the workers that have registered and not left.
    pub fn workers(&self) -> &BTreeSet<WorkerId> {
        &self.workers
    }

    /// Iterates over the scripts that have an open job.
    pub fn scripts(&self) -> impl Iterator<Item = &AcceptedScript> {
        self.scripts.values()
    }

    /// Iterates over all open jobs and the ended jobs that are still kept.
    pub fn jobs(&self) -> impl Iterator<Item = (JobId, &JobRecord)> {
        self.jobs.iter().map(|(job, record)| (*job, record))
    }

    /// Returns the number of jobs that have not ended.
    pub fn open_jobs(&self) -> usize {
        self.jobs.len() - self.ended.len()
    }

    /// Returns a job's record, or `None` if it is unknown or was evicted.
    pub fn job(&self, job: JobId) -> Option<&JobRecord> {
        self.jobs.get(&job)
    }

    /// Returns the submission that used this idempotency key, if any.
    pub fn key(&self, key: &str) -> Option<&KeyRecord> {
        self.keys.get(key)
    }
}

impl JobRecord {
    fn order_savepoint(&mut self, order: &SavepointOrder) {
        let number = self.savepoints.values().map(|savepoint| savepoint.number + 1).max().unwrap_or(0);
        let record = SavepointRecord { number, order: order.clone(), outcome: None };
        self.savepoints.insert(order.trigger.clone(), record);
        let ended = self.savepoints.iter().filter(|(_, savepoint)| savepoint.outcome.is_some());
        let oldest = ended.min_by_key(|(_, savepoint)| savepoint.number).map(|(trigger, _)| trigger.clone());
        if self.savepoints.len() > SAVEPOINTS_MAX
            && let Some(oldest) = oldest
        {
            self.savepoints.remove(&oldest);
        }
    }

    /// Returns the pending savepoint requests, oldest first.
    pub fn open_savepoints(&self) -> Vec<SavepointOrder> {
        let mut open: Vec<_> =
            self.savepoints.values().filter(|savepoint| savepoint.outcome.is_none()).collect();
        open.sort_by_key(|savepoint| savepoint.number);
        open.into_iter().map(|savepoint| savepoint.order.clone()).collect()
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{Role, TokenDigest};

    const TERM: Term = Term(1);

    fn script_job(job: u128) -> PlannedLater {
        let (name, statement) = ("j".to_owned(), "INSERT".to_owned());
        PlannedLater { job: JobId(job), name, statement, line: 1, is_query: false }
    }

    fn accept(state: &mut State, key: &str, job: u128) -> Result<Vec<Effect>, Refusal> {
        let (key, jobs) = (Some((key.to_owned(), 7)), vec![script_job(job)]);
        let script = ScriptRecord { text: "INSERT".to_owned(), name: None, options: Default::default() };
        state.apply(Command::AcceptScript { key, script: Box::new(script), jobs, at: Timestamp(1) }, TERM)
    }

    fn end(state: &mut State, job: u128, ended_max: u32) -> Result<Vec<Effect>, Refusal> {
        let end = JobEnd { status: JobStatus::Canceled, failure: None };
        state.apply(Command::EndJob { job: JobId(job), end, at: Timestamp(2), ended_max }, TERM)
    }

    #[test]
    fn old_jobs_are_forgotten_with_their_keys_and_scripts() {
        let mut state = State::default();
        accept(&mut state, "a", 1).unwrap();
        accept(&mut state, "b", 2).unwrap();
        assert_eq!(state.scripts().count(), 2);
        assert_eq!(end(&mut state, 1, 1), Ok(vec![Effect::Ended(JobId(1))]));
        assert!(state.key("a").is_some());
        assert_eq!(state.scripts().count(), 1, "a finished script is dropped");
        assert_eq!(end(&mut state, 2, 1), Ok(vec![Effect::Ended(JobId(2)), Effect::Forgotten(JobId(1))]));
        assert!(state.job(JobId(1)).is_none() && state.key("a").is_none());
        assert_eq!(state.key("b").map(|key| key.fingerprint), Some(7));
    }

    #[test]
    fn token_names_are_unique_and_their_number_is_limited() {
        let mut state = State::default();
        let token = |name: &str| TokenRecord {
            name: name.to_owned(),
            digest: TokenDigest::of(name),
            role: Role::Read,
            created: Timestamp(1),
            expires: None,
            by: "loopback".to_owned(),
        };
        let create =
            |state: &mut State, name: &str| state.apply(Command::CreateToken { token: token(name) }, TERM);
        let revoke =
            |state: &mut State, name: &str| state.apply(Command::RevokeToken { name: name.to_owned() }, TERM);
        assert_eq!(create(&mut state, "a"), Ok(Vec::new()));
        assert_eq!(create(&mut state, "a"), Err(Refusal::TokenExists("a".to_owned())));
        assert_eq!(revoke(&mut state, "a"), Ok(Vec::new()));
        assert_eq!(revoke(&mut state, "a"), Err(Refusal::UnknownToken("a".to_owned())));
        for number in 0..TOKENS_MAX {
            assert_eq!(create(&mut state, &number.to_string()), Ok(Vec::new()));
        }
        assert_eq!(create(&mut state, "one more"), Err(Refusal::TooManyTokens(TOKENS_MAX)));
    }

    #[test]
    fn rescaling_starts_a_generation_and_is_rejected_once_the_job_is_ending() {
        let mut state = State::default();
        let plan = |parallelism| Arc::new(crate::testing::graph(1, &[parallelism], &[], &[]));
        state.apply(Command::SubmitJob { graph: plan(2), at: Timestamp(1) }, TERM).unwrap();
        let restart = Command::RestartJob { job: JobId(1), generation: 1, restarts: 1, restored: None };
        state.apply(restart, TERM).unwrap();
        let effects = state.apply(Command::RescaleJob { graph: plan(3) }, TERM);
        assert_eq!(effects, Ok(vec![Effect::Rescale(plan(3), 2)]));
        let record = state.job(JobId(1)).unwrap();
        assert_eq!((record.generation, record.graph_since, record.restarts), (2, 2, 1));
        let decide = Command::DecideEnd { job: JobId(1), status: JobStatus::Canceled, failure: None };
        state.apply(decide, TERM).unwrap();
        let refused = state.apply(Command::RescaleJob { graph: plan(4) }, TERM);
        assert_eq!(refused, Err(Refusal::JobEnded(JobId(1))));
    }

    #[test]
    fn an_ended_job_never_changes_again() {
        let mut state = State::default();
        accept(&mut state, "a", 1).unwrap();
        end(&mut state, 1, 9).unwrap();
        assert_eq!(end(&mut state, 1, 9), Err(Refusal::JobEnded(JobId(1))));
        assert_eq!(state.apply(Command::CancelJob { job: JobId(1) }, TERM), Ok(vec![]));
        assert_eq!(state.job(JobId(1)).map(JobRecord::status), Some(JobStatus::Canceled));
    }
}
