//! Decides the next step for one resource, from its spec, its status and what the JobManager reports.
//!
//! Each change of the spec ends the run and starts another, which goes on from the state that the first has
//! left. There is no clock and no I/O here.

use thalweg_graph::{JobStatus, Options, options};

use super::{
    resource::{Check, End, Outcome, Run, State, Status, Stop, Submission, ThalwegJob, UpgradeMode},
    step::{Action, ActionResult, Job, ObservedState, Savepoint},
};

/// The pause after a savepoint has failed.
const STOP_RETRY_S: i64 = 10;
const CANCELLED: &str = "the job was cancelled; change `restartNonce` to go on from its last checkpoint";
const LOST: &str = "the cluster does not know the job, perhaps because it was created anew; set `savepointPath` \
                    to the job's newest checkpoint, or `upgradeMode` to `stateless` to start without state";

/// Returns the new status, and the action to take once that is stored.
pub(super) fn decide(resource: &ThalwegJob, seen: &ObservedState) -> (Status, Option<Action>) {
    let status = Status { error: None, waiting: None, ..resource.status.clone() };
    let mut decision = Decision { resource, seen, status };
    let action = match resource.status.run.clone() {
        Some(mut run) if run.end.is_none() => {
            let action = decision.attend(&mut run);
            let has_ended = run.end.is_some();
            decision.status.run = Some(run);
            if has_ended { decision.rest_or_start() } else { action }
        }
        _ => decision.rest_or_start(),
    };
    // Until the spec is checked, the status must not pass for an answer to it.
    if !matches!(action, Some(Action::Check(_))) {
        decision.status.observed_generation = resource.generation;
    }
    (decision.status, action)
}

/// Returns the status after the JobManager has answered an action.
pub(super) fn absorb(resource: &ThalwegJob, action: &Action, answer: ActionResult, now: i64) -> Status {
    let mut status = resource.status.clone();
    match (action, answer, &mut status.run) {
        (Action::Check(_), answer, _) => {
            status.check = Some(Check { generation: resource.generation, refusal: answer.err() });
        }
        (Action::Submit { .. }, answer, Some(run)) => {
            run.submission = None;
            match answer {
                Ok(jobs) => run.jobs = jobs,
                Err(refusal) => run.end = Some(End { outcome: Outcome::Failed, error: Some(refusal) }),
            }
        }
        (Action::Stop { .. }, Err(refusal), Some(run)) => postpone(run, &refusal, now),
        _ => {}
    }
    status
}

struct Decision<'a> {
    resource: &'a ThalwegJob,
    seen: &'a ObservedState,
    status: Status,
}

impl Decision<'_> {
    /// Follows a run that has not ended, and stops it if the spec asks for another or for none.
    fn attend(&mut self, run: &mut Run) -> Option<Action> {
        if run.submission.is_some() {
            return self.submit(run);
        }
        let Some(job) = self.seen.jobs.iter().find(|job| !job.status.is_terminal()) else {
            run.end = Some(self.conclude(run));
            return None;
        };
        self.show(job);
        if let Savepoint::Failed(why) = &self.seen.savepoint {
            postpone(run, why, self.seen.now);
        }
        let spec = &self.resource.spec;
        let is_outdated = run.digest != spec.digest() || run.parallelism != spec.parallelism;
        // A running job is not given up for a script that cannot start.
        let must_stop = if spec.suspend || !is_outdated { Some(spec.suspend) } else { self.verdict() };
        let Some(must_stop) = must_stop else { return Some(Action::Check(self.submission())) };
        if !must_stop && (run.stop.is_none() || self.is_untouched(job)) {
            run.stop = None;
            return None;
        }
        self.status.state = State::Stopping;
        run.stop.get_or_insert_default();
        self.stop(run, job)
    }

    fn show(&mut self, job: &Job) {
        self.status.job_id = Some(job.id);
        self.status.waiting = job.waiting.as_ref().map(|waiting| format!("the job {waiting}"));
        self.status.state = match job.status {
            JobStatus::Running => State::Running,
            JobStatus::Initializing | JobStatus::Created => State::Starting,
            JobStatus::Failing | JobStatus::Cancelling => State::Stopping,
            _ => State::Restarting,
        };
    }

    /// Returns whether no attempt to stop the run has had an effect, so that it can simply go on.
    fn is_untouched(&self, job: &Job) -> bool {
        job.status == JobStatus::Running
            && !matches!(self.seen.savepoint, Savepoint::Requested)
            && self.seen.jobs.iter().all(|job| job.status != JobStatus::Canceled)
    }

    /// Returns the next action that brings a run to its end. `job` is the one under way.
    fn stop(&mut self, run: &mut Run, job: &Job) -> Option<Action> {
        // A job that is stopped counts as finished, so the script would go on with its next statement.
        let last = self.seen.jobs.iter().rfind(|job| !job.status.is_terminal());
        if let Some(later) = last.filter(|last| last.id != job.id) {
            return Some(Action::Cancel(later.id));
        }
        let spec = &self.resource.spec;
        match job.status {
            JobStatus::Running if job.is_stream && spec.upgrade_mode == UpgradeMode::Savepoint => {}
            // A job that does not run cannot take a savepoint, and has no state beyond its restore point.
            JobStatus::Running | JobStatus::Initializing | JobStatus::Created | JobStatus::Restarting => {
                return Some(Action::Cancel(job.id));
            }
            _ => return None,
        }
        let stop = run.stop.as_ref()?;
        self.status.error.clone_from(&stop.failure);
        let is_due = matches!(self.seen.savepoint, Savepoint::NotRequested) && self.seen.now >= stop.retry_at;
        // The new spec's directory counts, so that a wrong one in the running job can be corrected.
        let directory =
            Options(spec.configuration.clone()).with_current_names().0.remove(options::SAVEPOINT_DIR.name);
        is_due.then(|| Action::Stop { job: job.id, trigger: self.resource.trigger(run), directory })
    }

    /// Notes the state that a run has left, and returns how it has ended.
    fn conclude(&mut self, run: &Run) -> End {
        let jobs = &self.seen.jobs;
        let Some(last) = jobs.iter().find(|job| job.status != JobStatus::Finished).or(jobs.last()) else {
            self.status.used_savepoint_path.clone_from(&run.savepoint_path);
            return End { outcome: Outcome::Lost, error: Some(LOST.to_owned()) };
        };
        self.status.job_id = Some(last.id);
        let left = jobs.iter().rev().find_map(|job| job.restore_point.clone());
        let is_complete = last.status == JobStatus::Finished && left.is_none();
        // A run that has taken no checkpoint leaves the state as it found it, unless it has used it up.
        if left.is_some() || (is_complete && jobs.iter().any(|job| job.is_stream)) {
            self.status.savepoint = left;
            self.status.used_savepoint_path.clone_from(&run.savepoint_path);
        }
        let (outcome, error) = match last.status {
            _ if run.stop.is_some() && !is_complete => (Outcome::Stopped, None),
            JobStatus::Finished => (Outcome::Finished, None),
            JobStatus::Canceled => (Outcome::Failed, Some(CANCELLED.to_owned())),
            _ => (Outcome::Failed, Some(last.failure.clone().unwrap_or_else(|| "the job failed".to_owned()))),
        };
        End { outcome, error }
    }

    /// Starts a run if one is due while none is open.
    fn rest_or_start(&mut self) -> Option<Action> {
        let is_due = self.show_end();
        if self.resource.spec.suspend || !is_due {
            return None;
        }
        let state = std::mem::replace(&mut self.status.state, State::Pending);
        self.status.error = None;
        match self.verdict() {
            None => return Some(Action::Check(self.submission())),
            Some(false) => {
                self.status.state = if state == State::Lost { State::Lost } else { State::Failed };
                return None;
            }
            Some(true) => {}
        }
        if self.seen.has_predecessor {
            self.status.waiting = Some("the job of a deleted resource of this name is ending".to_owned());
            return None;
        }
        let spec = &self.resource.spec;
        let run = Run {
            number: self.status.run.as_ref().map_or(0, |run| run.number) + 1,
            digest: spec.digest(),
            parallelism: spec.parallelism,
            savepoint_path: spec.savepoint_path.clone(),
            submission: Some(self.submission()),
            ..Run::default()
        };
        let action = self.submit(&run);
        self.status.run = Some(run);
        action
    }

    /// Shows how the last run has ended, and returns whether the spec asks for another.
    fn show_end(&mut self) -> bool {
        let spec = &self.resource.spec;
        let has_new_start =
            spec.upgrade_mode == UpgradeMode::Stateless || self.new_savepoint_path().is_some();
        let Some(Run { end: Some(end), digest, parallelism, .. }) = &mut self.status.run else {
            self.status.state = State::Suspended;
            return true;
        };
        // To suspend and resume is a way to try again.
        if spec.suspend && end.outcome == Outcome::Failed {
            *end = End { outcome: Outcome::Stopped, error: None };
        }
        let is_changed = *digest != spec.digest();
        let (state, is_due) = match end.outcome {
            Outcome::Stopped => (State::Suspended, true),
            Outcome::Finished => (State::Finished, is_changed),
            Outcome::Failed => (State::Failed, is_changed || *parallelism != spec.parallelism),
            // The savepoint in the status is older than the lost job's output, which would be written again.
            Outcome::Lost => (State::Lost, has_new_start),
        };
        self.status.error.clone_from(&end.error);
        self.status.state = state;
        is_due
    }

    fn submit(&mut self, run: &Run) -> Option<Action> {
        self.status.state = State::Starting;
        self.status.job_id = None;
        let (name, key) = (self.resource.job_name(), self.resource.key(run));
        Some(Action::Submit { submission: run.submission.clone()?, name, key })
    }

    /// Returns whether the spec can be submitted, and shows why not. `None` means that it must be checked.
    fn verdict(&mut self) -> Option<bool> {
        let spec = &self.resource.spec;
        let is_set =
            |option: &&str| spec.script.contains(*option) || spec.configuration.contains_key(*option);
        let set = [options::RECOVERY_PATH.name, "execution.savepoint.path"].into_iter().find(is_set);
        self.status.error = if let Some(option) = set {
            Some(format!("`{option}` would make every change start from the same state; use `savepointPath`"))
        } else {
            let check = self.status.check.as_ref();
            check.filter(|check| check.generation == self.resource.generation)?.refusal.clone()
        };
        Some(self.status.error.is_none())
    }

    fn submission(&self) -> Submission {
        let spec = &self.resource.spec;
        let mut configuration = spec.configuration.clone();
        // The state must also survive a job that cannot take a savepoint, or that somebody cancels.
        let retention = configuration.entry(options::CHECKPOINT_RETENTION.name.to_owned());
        retention.or_insert_with(|| "RETAIN_ON_CANCELLATION".to_owned());
        let inherited =
            self.status.savepoint.as_ref().filter(|_| spec.upgrade_mode == UpgradeMode::Savepoint);
        if let Some(path) = self.new_savepoint_path().or(inherited) {
            configuration.insert(options::RECOVERY_PATH.name.to_owned(), path.clone());
        }
        Submission { script: spec.script.clone(), parallelism: spec.parallelism, configuration }
    }

    fn new_savepoint_path(&self) -> Option<&String> {
        let path = &self.resource.spec.savepoint_path;
        path.as_ref().filter(|_| *path != self.status.used_savepoint_path)
    }
}

fn postpone(run: &mut Run, why: &str, now: i64) {
    run.failed_savepoints += 1;
    let failure = Some(format!("cannot take a savepoint, so the job goes on unchanged: {why}"));
    run.stop = Some(Stop { failure, retry_at: now + STOP_RETRY_S });
}
