//! The commit manifest: a file in the sink's staging directory that lists every step of a commit.
//!
//! Writing it is the commit point. Until then nothing is visible. Afterwards any leader that finds it
//! finishes the commit.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{FileSystem, file_name},
};
use thalweg_graph::JobId;

use super::committable::StagedFile;

const NAME: &str = "manifest.json";

/// The plan of a commit, stored as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub job: JobId,
    pub table_path: String,
    /// Keyed by the partition directory relative to the table.
    pub files_by_partition: BTreeMap<String, Vec<StagedFile>>,
    pub replace: Replace,
    /// The name of the success file to write into each partition, if any.
    pub success_file: Option<String>,
}

/// The existing data that an INSERT replaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Replace {
    /// INSERT INTO only appends.
    Nothing,
    /// INSERT OVERWRITE of an unpartitioned table. Holds the names of the old files and directories.
    Entries(Vec<String>),
    /// INSERT OVERWRITE of the partitions in `files_by_partition`.
    Partitions,
}

impl Manifest {
    /// Returns the manifest's path in a sink's staging directory.
    pub fn path(staging: &str) -> String {
        format!("{staging}/{NAME}")
    }

    /// Reads a sink's manifest. Returns `None` if there is none.
    pub async fn find(file_system: &dyn FileSystem, staging: &str) -> Result<Option<Self>> {
        let path = Self::path(staging);
        match file_system.read(&path).await {
            Ok(content) => serde_json::from_slice(&content).map(Some).map_err(|error| Error::Corrupt {
                path: file_system.url(&path),
                format: "commit manifest",
                source: Box::new(error),
            }),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Writes the manifest atomically. If another committer wrote one first, returns that one instead.
    pub async fn write_or_load(self, file_system: &dyn FileSystem, staging: &str) -> Result<Self> {
        let content = serde_json::to_vec_pretty(&self).map_err(|error| Error::Internal(error.to_string()))?;
        match file_system.create_atomically(&Self::path(staging), Bytes::from(content)).await {
            Ok(()) => Ok(self),
            Err(Error::AlreadyExists { .. }) => {
                let found = Self::find(file_system, staging).await?;
                found.ok_or_else(|| Error::NotFound { path: Self::path(staging) })
            }
            Err(error) => Err(error),
        }
    }

    /// Returns a partition's absolute directory, or the table's directory if `partition` is empty.
    pub fn folder(&self, partition: &str) -> String {
        folder_of(&self.table_path, partition)
    }

    /// Returns the path that a staged file has after the commit.
    pub fn final_path(&self, partition: &str, file: &StagedFile) -> String {
        format!("{}/{}", self.folder(partition).trim_end_matches('/'), file_name(&file.staged))
    }

    /// Iterates over all staged files, each with its partition.
    pub fn files(&self) -> impl Iterator<Item = (&str, &StagedFile)> {
        self.files_by_partition
            .iter()
            .flat_map(|(partition, files)| files.iter().map(move |file| (partition.as_str(), file)))
    }
}

/// Returns a partition's absolute directory, or the table's directory if `partition` is empty.
pub fn folder_of(table_path: &str, partition: &str) -> String {
    match partition {
        "" => table_path.to_owned(),
        partition => format!("{}/{partition}", table_path.trim_end_matches('/')),
    }
}
