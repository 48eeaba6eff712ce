//! Every acknowledged job is still known at the end of the run, and has finished unless the client cancelled
//! it, or two leaders were lost while they planned it.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_graph::JobId;

use super::Invariant;
use crate::event::{Event, JobOperation};

/// Tracks acknowledged jobs until the client reports their final status.
#[derive(Default)]
pub struct NoSubmissionLost {
    /// The final status of each acknowledged job, once the client has fetched it.
    found: BTreeMap<JobId, Option<String>>,
    /// The jobs of each submission.
    submissions: Vec<Vec<JobId>>,
    /// The jobs that the client tried to cancel, and the later jobs of their scripts, which then never run.
    may_fail: BTreeSet<JobId>,
}

impl Invariant for NoSubmissionLost {
    fn name(&self) -> &'static str {
        "no acknowledged submission is lost"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        match event {
            Event::Accepted { jobs, .. } => {
                for job in jobs {
                    self.found.entry(*job).or_default();
                }
                self.submissions.push(jobs.clone());
            }
            Event::OperationRequested { job, operation: JobOperation::Cancel } => {
                let with = self.submissions.iter().find(|jobs| jobs.contains(job));
                self.may_fail.extend(with.into_iter().flatten());
            }
            Event::FinalStatus { job, status: None } => {
                return Err(format!("{job} was acknowledged and is unknown"));
            }
            Event::FinalStatus { job, status } => drop(self.found.insert(*job, status.clone())),
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self) -> Result<(), String> {
        let may_fail = |job: &JobId| self.may_fail.contains(job);
        let is_expected = |job: &JobId, status: &Option<String>| match status.as_deref() {
            Some("FINISHED" | "FAILED WITH ITS LEADERS") => true,
            Some("CANCELED" | "FAILED") => may_fail(job),
            _ => false,
        };
        let mut wrong = self.found.iter().filter(|(job, status)| !is_expected(job, status));
        match wrong.next() {
            None => Ok(()),
            Some((job, None)) => {
                Err(format!("{job} was acknowledged but its final status was never fetched"))
            }
            Some((job, Some(status))) => Err(format!("{job} was acknowledged and ended as {status}")),
        }
    }
}
