//! Staged output. Data files have their final names from the start, and a small file in the job's staging
//! directory lists them until the commit. So committables stay small, and an abort knows what to delete.

use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{Location, concurrently},
};
use thalweg_graph::JobId;

use crate::{manifest::entry::ContentFile, storage::corrupt, table::Table};

const LIST_SUFFIX: &str = ".json";
const INTENT_SUFFIX: &str = ".committing";

/// The committable of one writer for one checkpoint, or for the end of its input.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SinkCommittable {
    pub table_uuid: String,
    #[serde(rename = "staging")]
    pub sink_id: SinkId,
    pub is_streaming: bool,
    /// The checkpoint. For the end of the input, it is one more than the writer's last checkpoint.
    pub epoch: u64,
    /// The URL of the file with the [`StagedFiles`].
    pub list: String,
    pub files: u64,
    pub bytes: u64,
}

/// The content of a list: the files of one [`SinkCommittable`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct StagedFiles {
    /// The equality deletes of a delta apply to the rows of earlier deltas, and not to its own.
    pub deltas: Vec<Vec<ContentFile>>,
    /// Whether a `MERGE` has inserted a row because it found no match.
    pub has_unmatched_rows: bool,
}

impl StagedFiles {
    /// Reads a list. Returns `None` if a commit or an abort has deleted it.
    pub async fn read(table: &Table, url: &str) -> Result<Option<Self>> {
        let json = table.storage.read_if_present(url).await?;
        let parsed = json.map(|json| serde_json::from_slice(&json)).transpose();
        parsed.map_err(|error| corrupt(url, "JSON")(error.into()))
    }

    /// Returns the URLs of the data files and delete files.
    pub fn paths(&self) -> Vec<String> {
        self.deltas.iter().flatten().map(|file| file.path.clone()).collect()
    }
}

/// Identifies one sink of one job, in the names of its staged files and of its marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkId {
    pub job: JobId,
    pub vertex: u32,
}

impl SinkId {
    /// Returns a URL for a new list.
    pub fn new_list(&self, table: &Table) -> String {
        format!("{}/{}-{}{LIST_SUFFIX}", folder(table, self.job), self.vertex, uuid::Uuid::new_v4().simple())
    }

    /// Returns the URL of the file that exists while a commit may have been sent and is not cleaned up.
    pub fn intent(&self, table: &Table, commit_id: &str) -> String {
        format!("{}/{}-{commit_id}{INTENT_SUFFIX}", folder(table, self.job), self.vertex)
    }
}

fn folder(table: &Table, job: JobId) -> String {
    format!("{}/thalweg-{job}", table.metadata().metadata_folder())
}

/// Deletes the uncommitted output of a job, or of one of its vertices.
pub async fn abort(table: &Table, job: JobId, vertex: Option<u32>) -> Result<()> {
    let (folder, prefix) =
        (folder(table, job), vertex.map(|vertex| format!("{vertex}-")).unwrap_or_default());
    let mut files = table.storage.list(&folder).await?;
    files.retain(|status| status.name().starts_with(&prefix));
    if files.iter().any(|status| status.path.ends_with(INTENT_SUFFIX)) {
        tracing::warn!(%job, table = %table.name, "the job's files are kept, because its commit may have been applied");
        return Ok(());
    }
    let lists: Vec<_> = files.iter().map(|status| format!("{folder}/{}", status.name())).collect();
    let reads: Vec<_> = lists.iter().map(|list| paths_in(table, list)).collect();
    let paths = concurrently(reads).await?.concat();
    // A list must never outlive its files, or a restored job could commit it.
    table.storage.delete(&lists).await?;
    table.storage.delete(&paths).await?;
    let Location { file_system, path } = table.storage.locate(&folder)?;
    file_system.delete_if_empty(&path).await
}

async fn paths_in(table: &Table, list: &str) -> Result<Vec<String>> {
    match StagedFiles::read(table, list).await {
        // The writer was killed while it wrote the list.
        Err(Error::Corrupt { .. }) => Ok(Vec::new()),
        staged => Ok(staged?.unwrap_or_default().paths()),
    }
}
