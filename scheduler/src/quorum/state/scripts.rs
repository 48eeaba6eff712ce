//! Accepts scripts and scheduled runs, and keeps each script and idempotency key while its jobs need it.

use serde::{Deserialize, Serialize};
use thalweg_graph::JobId;

use super::{Effect, Refusal, State};
use crate::{
    clock::Timestamp,
    quorum::command::{ScriptRecord, UnplannedJob},
    schedules::RunId,
};

/// The submission that used an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRecord {
    /// A hash of the request, to detect reuse of the key for another script.
    pub fingerprint: u64,
    pub jobs: Vec<UnplannedJob>,
}

/// A script that the quorum has accepted, with its jobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedScript {
    pub script: Box<ScriptRecord>,
    /// In the order in which they run.
    pub jobs: Vec<UnplannedJob>,
}

impl State {
    pub(super) fn accept_script(
        &mut self,
        key: Option<(String, u64)>,
        script: Box<ScriptRecord>,
        jobs: Vec<UnplannedJob>,
        at: Timestamp,
    ) -> Result<Vec<Effect>, Refusal> {
        if let Some(job) = jobs.iter().find(|job| self.jobs.contains_key(&job.job)) {
            return Err(Refusal::JobExists(job.job));
        }
        if let Some((key, _)) = key.as_ref().filter(|(key, _)| self.keys.contains_key(key)) {
            return Err(Refusal::KeyUsed(key.clone()));
        }
        let first = jobs.first().map(|job| job.job);
        for UnplannedJob { job, name, statement, is_query, .. } in jobs.clone() {
            let record = self.insert(job, name, statement, is_query, at);
            record.script = first;
            record.key = key.as_ref().map(|(key, _)| key.clone());
        }
        if let Some((key, fingerprint)) = key {
            self.keys.insert(key, KeyRecord { fingerprint, jobs: jobs.clone() });
        }
        let queries = jobs.iter().filter(|job| job.is_query).map(|job| job.job).collect();
        if let Some(first) = first {
            self.catalogs.open_script(first);
            self.scripts.insert(first, AcceptedScript { script, jobs });
        }
        Ok(vec![Effect::Expect(queries)])
    }

    /// Accepts a run's jobs and marks its attempt as started in one step, so that no leader can start it
    /// twice.
    pub(super) fn start_run(
        &mut self,
        run: RunId,
        attempt: u32,
        script: Box<ScriptRecord>,
        jobs: Vec<UnplannedJob>,
        at: Timestamp,
    ) -> Result<Vec<Effect>, Refusal> {
        self.schedules.check_awaited(&run, attempt)?;
        let skipped = script.skipped;
        let mut effects = self.accept_script(None, script, jobs.clone(), at)?;
        self.schedules.note_statements(&run, skipped, jobs.iter().map(|job| job.statement.as_str()));
        let changed = self.schedules.accepted(run, jobs.iter().map(|job| job.job), at);
        effects.extend(self.schedule_changed(changed.unwrap_or_default()));
        Ok(effects)
    }

    /// Drops the script whose first job is `first`, if all its jobs have ended.
    pub(super) fn drop_script(&mut self, first: Option<JobId>) {
        let jobs = &self.jobs;
        let has_ended =
            |script_job: &UnplannedJob| jobs.get(&script_job.job).is_none_or(|record| record.end.is_some());
        let is_over = |accepted: &AcceptedScript| accepted.jobs.iter().all(has_ended);
        match first {
            Some(first) if self.scripts.get(&first).is_some_and(is_over) => {
                self.scripts.remove(&first);
                self.catalogs.close_script(first);
            }
            Some(_) => {}
            // The job has no script, or an older build accepted it without recording the link.
            None => self.scripts.retain(|_, accepted| !is_over(accepted)),
        }
    }

    /// Drops an idempotency key once all its jobs have been evicted.
    pub(super) fn drop_key(&mut self, key: Option<String>) {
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
}
