//! A submission runs once: the same idempotency key always yields the same jobs.

use std::collections::BTreeMap;

use thalweg_graph::JobId;

use super::Invariant;
use crate::event::Event;

/// Tracks which jobs belong to which idempotency key.
#[derive(Default)]
pub struct RunsOnce {
    by_key: BTreeMap<String, Vec<JobId>>,
    by_job: BTreeMap<JobId, String>,
}

impl Invariant for RunsOnce {
    fn name(&self) -> &'static str {
        "no job runs twice"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        let Event::Accepted { key, jobs } = event else { return Ok(()) };
        let known = self.by_key.entry(key.clone()).or_insert_with(|| jobs.clone());
        if known != jobs {
            return Err(format!("`{key}` was accepted as {known:?} and as {jobs:?}"));
        }
        for job in jobs {
            let first = self.by_job.entry(*job).or_insert_with(|| key.clone());
            if first != key {
                return Err(format!("{job} belongs to both `{first}` and `{key}`"));
            }
        }
        Ok(())
    }
}
