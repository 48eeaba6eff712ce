//! Writes success files for complete partitions when a checkpoint is committed.
//!
//! One writer may announce a partition as complete while others lag behind. The committer records such an
//! announcement as an empty marker file in the staging directory, because that writer may finish and never
//! repeat it.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{committable::Progress, manifest::folder_of, partition_commits::is_complete};
use crate::{
    error::{Error, Result},
    file_system::{FileSystem, Location},
    filesystem::options::PartitionCommit,
};

/// Replaces `/` when a partition path is used as a marker's file name. Partition values have `#` escaped.
const SLASH: &str = "#";
/// The subdirectory of the staging directory that holds the announcement markers.
pub const MARKERS_DIR: &str = "announced";

/// Writes an empty success file into a directory.
pub async fn write_success_file(
    file_system: &dyn FileSystem,
    folder: &str,
    success_file: &str,
) -> Result<()> {
    write_empty(file_system, &format!("{}/{success_file}", folder.trim_end_matches('/'))).await
}

/// Writes a success file for each announced partition that all writers have completed. The call is
/// idempotent.
pub async fn commit_partitions(
    table: &Location,
    staging: &str,
    commit: &PartitionCommit,
    success_file: &str,
    progress: &[Progress],
) -> Result<()> {
    let file_system = table.file_system.as_ref();
    let folder = format!("{staging}/{MARKERS_DIR}");
    let recorded: BTreeSet<String> = match file_system.list(&folder).await {
        Err(Error::NotFound { .. }) => BTreeSet::new(),
        files => files?.iter().map(|file| file.name().replace(SLASH, "/")).collect(),
    };
    let announced: BTreeSet<String> = progress.iter().flat_map(|writer| writer.announced.clone()).collect();
    for partition in announced.union(&recorded) {
        let marker = format!("{folder}/{}", partition.replace('/', SLASH));
        match (is_complete(commit, partition, progress)?, recorded.contains(partition)) {
            (true, was_recorded) => {
                write_success_file(file_system, &folder_of(&table.path, partition), success_file).await?;
                if was_recorded {
                    file_system.delete(&marker).await?;
                }
            }
            (false, true) => {}
            (false, false) => write_empty(file_system, &marker).await?,
        }
    }
    Ok(())
}

async fn write_empty(file_system: &dyn FileSystem, path: &str) -> Result<()> {
    let mut file = file_system.create(path).await?;
    file.write(Bytes::new()).await?;
    file.close().await
}
