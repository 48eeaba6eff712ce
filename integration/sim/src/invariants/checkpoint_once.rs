//! A checkpoint completes once or is dropped.
//!
//! A checkpoint id always refers to the same manifest, only stored checkpoints complete, and a worker is
//! never notified of an older checkpoint after a newer one.

use std::collections::BTreeMap;

use thalweg_graph::{CheckpointId, JobId, WorkerId};

use super::Invariant;
use crate::event::Event;

/// Tracks manifest fingerprints and the newest completed checkpoint per worker and job.
#[derive(Default)]
pub struct CheckpointOnce {
    stored: BTreeMap<(JobId, CheckpointId), u64>,
    completed: BTreeMap<(WorkerId, JobId), CheckpointId>,
}

impl Invariant for CheckpointOnce {
    fn name(&self) -> &'static str {
        "a checkpoint completes once or is dropped"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        match event {
            Event::Stored { job, checkpoint, manifest, .. } => {
                let first = *self.stored.entry((*job, *checkpoint)).or_insert(*manifest);
                if first != *manifest {
                    return Err(format!("checkpoint {checkpoint} of {job} has two different manifests"));
                }
            }
            Event::Completed { worker, job, checkpoint } => {
                if !self.stored.contains_key(&(*job, *checkpoint)) {
                    return Err(format!("checkpoint {checkpoint} of {job} is complete and was not stored"));
                }
                let newest = self.completed.entry((worker.clone(), *job)).or_insert(*checkpoint);
                if *checkpoint < *newest {
                    return Err(format!("checkpoint {checkpoint} of {job} completes after {newest}"));
                }
                *newest = *checkpoint;
            }
            _ => {}
        }
        Ok(())
    }
}
