//! Holds the undo logs of upsert sinks whose jobs have no checkpoint directory, so that they outlast a worker.
//!
//! They are not replicated. A restarted sink learns whether its log is complete, and warns if not.

use std::collections::{BTreeMap, btree_map::Entry};

use bytes::Bytes;
use thalweg_graph::JobId;
use thalweg_rpc::message::{UNDO_LOG_BYTES_MAX, UndoLogOperation, UndoLogResponse};

/// The limit on the logs of all jobs: an eighth of a JobManager's default memory.
const TOTAL_BYTES_MAX: usize = 2 * UNDO_LOG_BYTES_MAX;

#[derive(Default)]
pub(super) struct UndoLogs {
    jobs: BTreeMap<JobId, JobLogs>,
    bytes: usize,
}

#[derive(Default)]
struct JobLogs {
    /// By sink and name.
    files: BTreeMap<(u64, String), Bytes>,
    bytes: usize,
    is_complete: bool,
}

impl UndoLogs {
    /// Notes a job that no earlier leader has run. Only such a job's logs can be complete.
    pub(super) fn job_submitted(&mut self, job: JobId) {
        self.jobs.entry(job).or_insert_with(|| JobLogs { is_complete: true, ..JobLogs::default() });
    }

    pub(super) fn job_ended(&mut self, job: JobId) {
        self.bytes -= self.jobs.remove(&job).map_or(0, |logs| logs.bytes);
    }

    pub(super) fn apply(&mut self, job: JobId, sink: u64, operation: UndoLogOperation) -> UndoLogResponse {
        let logs = self.jobs.entry(job).or_default();
        let other_bytes = self.bytes - logs.bytes;
        let mut response = UndoLogResponse::default();
        match operation {
            UndoLogOperation::List => {
                let keys = logs.files.keys().filter(|(owner, _)| *owner == sink);
                response.names = keys.map(|(_, name)| name.clone()).collect();
            }
            UndoLogOperation::Read { name } => {
                response.contents = logs.files.get(&(sink, name)).cloned().unwrap_or_default();
            }
            UndoLogOperation::Create { name, contents } => {
                let bytes = logs.bytes + name.len() + contents.len();
                let fits = bytes <= UNDO_LOG_BYTES_MAX && other_bytes + bytes <= TOTAL_BYTES_MAX;
                match logs.files.entry((sink, name)) {
                    Entry::Occupied(_) => {}
                    Entry::Vacant(file) if fits => {
                        file.insert(contents);
                        logs.bytes = bytes;
                    }
                    Entry::Vacant(_) => logs.is_complete = false,
                }
            }
            UndoLogOperation::Delete { names } => {
                for name in names {
                    let file = logs.files.remove_entry(&(sink, name));
                    logs.bytes -= file.map_or(0, |((_, name), contents)| name.len() + contents.len());
                }
            }
        }
        self.bytes = other_bytes + logs.bytes;
        response.is_complete = logs.is_complete;
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a file of which a job may have one, and all jobs two. Returns whether the log is complete.
    fn create(logs: &mut UndoLogs, job: JobId, name: &str) -> bool {
        let contents = Bytes::from(vec![0; UNDO_LOG_BYTES_MAX / 4 * 3]);
        logs.apply(job, 0, UndoLogOperation::Create { name: name.to_owned(), contents }).is_complete
    }

    #[test]
    fn a_file_beyond_the_jobs_limit_leaves_the_log_incomplete() {
        let mut logs = UndoLogs::default();
        let job = JobId(1);
        logs.job_submitted(job);
        assert!(create(&mut logs, job, "a"));
        assert!(create(&mut logs, job, "a"), "a repeated request takes no room");
        logs.apply(job, 0, UndoLogOperation::Delete { names: vec!["a".to_owned()] });
        assert!(create(&mut logs, job, "b"));
        assert!(!create(&mut logs, job, "c"));
        let listed = logs.apply(job, 0, UndoLogOperation::List);
        assert_eq!((listed.names, listed.is_complete), (vec!["b".to_owned()], false));
        assert!(logs.apply(job, 1, UndoLogOperation::List).names.is_empty());
    }

    #[test]
    fn jobs_share_a_limit_until_they_end() {
        let mut logs = UndoLogs::default();
        (1..=4).for_each(|job| logs.job_submitted(JobId(job)));
        assert_eq!([1, 2, 3].map(|job| create(&mut logs, JobId(job), "a")), [true, true, false]);
        logs.job_ended(JobId(1));
        assert!(create(&mut logs, JobId(4), "a"));
    }

    #[test]
    fn the_log_of_an_earlier_leaders_job_is_incomplete() {
        assert!(!create(&mut UndoLogs::default(), JobId(1), "a"));
    }
}
