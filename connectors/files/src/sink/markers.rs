//! Empty files in the staging directory that name the partitions whose trigger has fired, but for which some
//! writer is not ready.
//!
//! The committer writes them, because the writer that announced a partition may finish and never repeat it.
//! Idle writers read them, because their own watermark stands still.

use std::collections::BTreeSet;

use thalweg_connector_core::{
    error::{Error, Result},
    storage::FileSystem,
};

/// The subdirectory of a sink's staging directory that holds the markers.
pub const DIRECTORY: &str = "announced";
/// Replaces `/` when a partition path is used as a file name. Partition values have `#` escaped.
const SLASH: &str = "#";

/// Returns the path of a partition's marker.
pub fn path(staging: &str, partition: &str) -> String {
    format!("{staging}/{DIRECTORY}/{}", partition.replace('/', SLASH))
}

/// Returns the partitions that have a marker.
pub async fn list(file_system: &dyn FileSystem, staging: &str) -> Result<BTreeSet<String>> {
    match file_system.list(&format!("{staging}/{DIRECTORY}")).await {
        Err(Error::NotFound { .. }) => Ok(BTreeSet::new()),
        files => Ok(files?.iter().map(|file| file.name().replace(SLASH, "/")).collect()),
    }
}
