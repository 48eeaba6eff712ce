//! Finds the files that a job has committed, by their names.

use std::collections::BTreeSet;

use thalweg_connector_core::{
    error::{Error, Result},
    storage::{listing::list_files, registry::FileSystems},
};
use thalweg_graph::JobId;

use super::staging::file_prefix;

/// Counts the files of `job` in the tables at `paths`, of which one may lie inside another.
pub async fn count_files(file_systems: &FileSystems, job: JobId, paths: &[String]) -> Result<u64> {
    let (prefix, mut found) = (file_prefix(job), BTreeSet::new());
    for path in paths {
        let table = file_systems.locate(path)?;
        let files = match list_files(&table).await {
            Err(Error::NotFound { .. }) => continue,
            files => files?,
        };
        let own = files.iter().filter(|file| file.name().starts_with(&prefix));
        found.extend(own.map(|file| table.file_system.url(&file.path)));
    }
    Ok(found.len() as u64)
}
