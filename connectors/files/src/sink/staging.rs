//! The paths of staged files:
//!
//! ```text
//! <table>/.staging-<job>/v<vertex>/<subtask>_<attempt>-<partition>/
//!     part-<job>-<vertex>-<partition>-<attempt>-<n>.<format>
//! ```
//!
//! Here `partition` is the index of a partition of the query plan, not a partition of the table.

use thalweg_graph::{Attempt, JobId};

use crate::job_folders;

/// Returns one sink's staging directory. A job may have several sinks for the same table.
pub fn of_sink(table_path: &str, attempt: Attempt) -> String {
    format!("{}/v{}", job_folders::staging(table_path, attempt.job), attempt.subtask.vertex.0)
}

/// Returns the staging directory of an attempt's writer for one plan partition.
pub fn of_writer(table_path: &str, attempt: Attempt, partition: u32) -> String {
    let sink = of_sink(table_path, attempt);
    format!("{sink}/{}_{}-{partition}", attempt.subtask.index, attempt.number)
}

/// Returns whether a writer directory's name belongs to this attempt or to an earlier one of its subtask.
pub fn is_of(folder: &str, attempt: Attempt) -> bool {
    let numbers = folder.split_once('-').and_then(|(attempt, _)| attempt.split_once('_'));
    let numbers =
        numbers.and_then(|(index, number)| Some((index.parse().ok()?, number.parse::<u32>().ok()?)));
    numbers
        .is_some_and(|(index, number): (u32, u32)| index == attempt.subtask.index && number <= attempt.number)
}

/// Returns the name of a writer's `n`-th file.
///
/// The name includes the attempt, because a restarted streaming job counts from 0 again while the files that
/// earlier attempts committed stay in the table.
pub fn file_name(attempt: Attempt, partition: u32, n: u32, extension: &str) -> String {
    let (vertex, number) = (attempt.subtask.vertex.0, attempt.number);
    format!("{}{vertex}-{partition}-{number}-{n}.{extension}", file_prefix(attempt.job))
}

/// Returns how the names of all files of a job begin.
pub fn file_prefix(job: JobId) -> String {
    format!("part-{}-", &job.to_string()[..16])
}
