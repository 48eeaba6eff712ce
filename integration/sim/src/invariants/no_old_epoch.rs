//! No task of an old epoch survives.
//!
//! A worker never starts a task from an older epoch than one it has seen, nor an older attempt of a subtask
//! after a newer one. No task is left running once all jobs have ended.

use std::collections::BTreeMap;

use thalweg_graph::{Attempt, JobEpoch, JobId, SubtaskId, WorkerId};

use super::Invariant;
use crate::event::Event;

/// Tracks each worker's newest epochs, newest attempts and running tasks.
#[derive(Default)]
pub struct NoOldEpoch {
    epochs: BTreeMap<(WorkerId, JobId), JobEpoch>,
    newest: BTreeMap<(WorkerId, JobId, SubtaskId), u32>,
    running: BTreeMap<(WorkerId, Attempt), JobEpoch>,
}

impl Invariant for NoOldEpoch {
    fn name(&self) -> &'static str {
        "no task of an old epoch survives"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        match event {
            Event::TaskStarted { worker, attempt, epoch, .. } => {
                let newest = self.epochs.entry((worker.clone(), attempt.job)).or_insert(*epoch);
                if *epoch < *newest {
                    return Err(format!("{worker} begins {attempt} of epoch {} after {}", epoch.0, newest.0));
                }
                *newest = *epoch;
                let key = (worker.clone(), attempt.job, attempt.subtask);
                if let Some(newest) = self.newest.insert(key, attempt.number)
                    && newest >= attempt.number
                {
                    return Err(format!("{worker} begins {attempt} after attempt {newest}"));
                }
                self.running.insert((worker.clone(), *attempt), *epoch);
            }
            Event::TaskEnded { worker, attempt, .. } => {
                self.running.remove(&(worker.clone(), *attempt));
            }
            Event::WorkerGone { worker } => self.running.retain(|(owner, _), _| owner != worker),
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self) -> Result<(), String> {
        match self.running.keys().next() {
            None => Ok(()),
            Some((worker, attempt)) => Err(format!("{worker} still runs {attempt}, whose job has ended")),
        }
    }
}
