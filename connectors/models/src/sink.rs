//! The sink of a training job. Each row is a model as JSON, and each commit publishes the last as a new
//! version.

use arrow::{
    array::{AsArray as _, RecordBatch},
    compute::cast,
    datatypes::DataType,
};
use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    Environment, committable,
    connector::UndoableCommit,
    error::{Error, Result},
    options::TableOptions,
    writer::{CommitOutcome, SinkOutcome, SinkWriter},
};
use thalweg_graph::{
    CheckpointId, JobId,
    table::{Committable, TableDescriptor},
};
use thalweg_plan::model::{VERSIONS_RETAINED, is_online};

use crate::versions::Versions;

const DEFAULT_VERSIONS_RETAINED: u64 = 5;

/// A writer's committable, which checkpoints store.
#[derive(Serialize, Deserialize)]
struct StagedVersion {
    job: JobId,
    name: String,
    bytes: u64,
}

/// Stages the last model that it was given, at each checkpoint and at the end.
pub struct VersionWriter {
    versions: Versions,
    job: JobId,
    last: Option<String>,
    bytes_written: u64,
}

impl VersionWriter {
    /// Fails if the folder cannot be used, so that this shows before the training and not after it.
    pub async fn open(versions: Versions, job: JobId) -> Result<Self> {
        match versions.0.file_system.create_dirs(&versions.0.path).await {
            Err(Error::AlreadyExists { path }) => {
                Err(Error::Invalid(format!("`{path}` is a file, but the model's `path` must name a folder")))
            }
            created => {
                created?;
                versions.check_is_for_models().await?;
                Ok(Self { versions, job, last: None, bytes_written: 0 })
            }
        }
    }

    async fn stage(&mut self) -> Result<Option<Committable>> {
        let Some(json) = self.last.take() else { return Ok(None) };
        let (job, bytes) = (self.job, json.len() as u64);
        self.bytes_written += bytes;
        committable::encode(&StagedVersion { job, name: self.versions.stage(job, json).await?, bytes })
            .map(Some)
    }
}

#[async_trait]
impl SinkWriter for VersionWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let models = cast(batch.column(0), &DataType::Utf8View).map_err(|error| Error::Rows(error.into()))?;
        self.last = models.as_string_view().iter().flatten().last().map(str::to_owned).or(self.last.take());
        Ok(())
    }

    async fn prepare(&mut self, _: CheckpointId) -> Result<Option<Committable>> {
        self.stage().await
    }

    async fn finish(mut self: Box<Self>) -> Result<SinkOutcome> {
        Ok(SinkOutcome { committable: self.stage().await?, bytes_written: self.bytes_written })
    }

    async fn abort(self: Box<Self>) {}
}

/// Publishes staged versions.
pub struct VersionCommit {
    versions: Versions,
    staged: Vec<StagedVersion>,
    retained: usize,
    is_online: bool,
}

impl VersionCommit {
    pub fn new(env: &Environment, model: &TableDescriptor, committables: &[Committable]) -> Result<Self> {
        let retained =
            TableOptions(&model.options).value(VERSIONS_RETAINED).unwrap_or(DEFAULT_VERSIONS_RETAINED);
        Ok(Self {
            versions: Versions::of(&env.file_systems, model)?,
            staged: committables.iter().map(committable::decode).collect::<Result<_>>()?,
            retained: retained.max(1) as usize,
            is_online: is_online(&model.options),
        })
    }

    /// Removes the versions beyond `versions-retained`.
    pub async fn remove_old(&self) -> Result<()> {
        self.versions.remove_old(self.retained).await
    }
}

#[async_trait]
impl UndoableCommit for VersionCommit {
    async fn apply(&self) -> Result<CommitOutcome> {
        for StagedVersion { job, name, .. } in &self.staged {
            self.versions.publish(*job, name).await?;
            // Online training may restore an old savepoint, whose version has long been removed.
            if !self.is_online && self.versions.published_by(*job).await?.is_empty() {
                return Err(Error::NotFound { path: format!("{}/{name}", self.versions.0.url()) });
            }
        }
        let (count, bytes) = (self.staged.len() as u64, self.staged.iter().map(|staged| staged.bytes).sum());
        Ok(CommitOutcome { files: count, rows: count, bytes })
    }

    async fn confirm(&self) -> Result<()> {
        Ok(())
    }

    async fn clean_up(self: Box<Self>) -> Result<()> {
        for staged in &self.staged {
            self.versions.remove_staged(staged.job).await?;
        }
        self.remove_old().await
    }
}
