//! Finds the files that a job has committed, by their names.

use std::collections::BTreeSet;

use thalweg_connector_core::{
    error::{Error, Result},
    storage::{listing::list_files, registry::FileSystems},
};
use thalweg_graph::JobId;

use super::staging::file_prefix;
use crate::job_folders::inside;

/// Counts the files of `job` in the tables at `paths`, of which one may lie inside another. Returns `None` if
/// one is a Delta table, whose listing does not show which files have its rows.
pub async fn count_files(file_systems: &FileSystems, job: JobId, paths: &[String]) -> Result<Option<u64>> {
    let prefix = file_prefix(job);
    let mut found = BTreeSet::new();
    for path in paths {
        let table = file_systems.locate(path)?;
        if table.file_system.status(&inside(&table.path, "_delta_log")).await?.is_some() {
            return Ok(None);
        }
        let files = match list_files(&table).await {
            Err(Error::NotFound { .. }) => continue,
            files => files?,
        };
        let own = files.iter().filter(|file| file.name().starts_with(&prefix));
        found.extend(own.map(|file| table.file_system.url(&file.path)));
    }
    Ok(Some(found.len() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_files_of_a_delta_table_are_not_counted_as_lost() {
        let folder = tempfile::tempdir().unwrap();
        let paths = [folder.path().display().to_string()];
        let file_systems = FileSystems::default();
        std::fs::write(folder.path().join("part-00000.parquet"), "rows").unwrap();
        assert_eq!(count_files(&file_systems, JobId(7), &paths).await.unwrap(), Some(0));
        std::fs::create_dir(folder.path().join("_delta_log")).unwrap();
        assert_eq!(count_files(&file_systems, JobId(7), &paths).await.unwrap(), None);
    }
}
