//! The job masters' deadlines, ordered by time. This avoids polling thousands of jobs for the next one.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_graph::JobId;

use crate::clock::Timestamp;

/// Holds at most one deadline per job.
#[derive(Debug, Default)]
pub(super) struct Alarms {
    of_job: BTreeMap<JobId, Timestamp>,
    in_order: BTreeSet<(Timestamp, JobId)>,
}

impl Alarms {
    /// Replaces the job's deadline. `None` clears it.
    pub(super) fn set(&mut self, job: JobId, at: Option<Timestamp>) {
        let before = match at {
            Some(at) => self.of_job.insert(job, at),
            None => self.of_job.remove(&job),
        };
        if before == at {
            return;
        }
        if let Some(before) = before {
            self.in_order.remove(&(before, job));
        }
        self.in_order.extend(at.map(|at| (at, job)));
    }

    /// Returns the earliest deadline of any job.
    pub(super) fn next(&self) -> Option<Timestamp> {
        self.in_order.first().map(|(at, _)| *at)
    }

    /// Returns the jobs whose deadline has passed, without clearing it.
    pub(super) fn due(&self, now: Timestamp) -> Vec<JobId> {
        self.in_order.iter().take_while(|(at, _)| *at <= now).map(|(_, job)| *job).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_job_has_its_newest_time() {
        let mut alarms = Alarms::default();
        let at = |ms| Some(Timestamp(ms));
        alarms.set(JobId(1), at(30));
        alarms.set(JobId(2), at(20));
        alarms.set(JobId(3), at(10));
        alarms.set(JobId(3), at(40));
        alarms.set(JobId(3), at(40));
        assert_eq!((alarms.next(), alarms.due(Timestamp(30))), (at(20), vec![JobId(2), JobId(1)]));
        alarms.set(JobId(2), None);
        alarms.set(JobId(2), None);
        assert_eq!((alarms.next(), alarms.due(Timestamp(29))), (at(30), vec![]));
    }
}
