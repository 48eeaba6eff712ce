//! Truncates `filesystem` tables, and adds and deletes their partitions.
//!
//! Writers only collect the names of the entries, and create `<table>/.removing-<job>`. The commit moves each
//! entry there, and then renames that directory to `.removed-<job>`. That rename is the commit point: before
//! it an abort moves everything back, and after it a repeated commit has nowhere to move newer files to.

use arrow::{
    array::{AsArray as _, RecordBatch},
    compute::cast,
    datatypes::DataType,
};
use async_trait::async_trait;
use thalweg_connector_core::{
    committable,
    error::{Error, Result},
    writer::{CommitOutcome, SinkOutcome, SinkWriter},
};
use thalweg_graph::{CheckpointId, JobId, table::Committable};
use thalweg_plan::mutation::Mutation;

use crate::{
    partition::{escape, unescape},
    sink::commit::move_away,
    table_folder::TableFolder,
};

/// Opens the writer of a mutation.
pub async fn open(folder: TableFolder, mutation: Mutation, job: JobId) -> Result<Box<dyn SinkWriter>> {
    let entries = if mutation == Mutation::Truncate { folder.entries().await? } else { Vec::new() };
    let names = entries.iter().map(|entry| entry.name().to_owned()).collect();
    folder.location.file_system.create_dirs(&Trash::of(&folder, job)?.removing).await?;
    Ok(Box::new(NameWriter { folder, mutation, names }))
}

/// Adds or removes the entries that the writers named, or resumes doing so.
pub async fn commit(
    folder: &TableFolder,
    mutation: Mutation,
    job: JobId,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let file_system = &folder.location.file_system;
    let Trash { removing, removed } = Trash::of(folder, job)?;
    if file_system.status(&removing).await?.is_some() {
        let names = committables.iter().map(committable::decode).collect::<Result<Vec<Vec<String>>>>()?;
        for name in names.concat() {
            let (entry, moved) = (folder.path_of(&name)?, format!("{removing}/{}", escape(&name)));
            if mutation == Mutation::AddPartitions {
                file_system.create_dirs(&entry).await?;
            } else {
                move_away(file_system.as_ref(), &entry, &moved).await?;
            }
        }
        move_away(file_system.as_ref(), &removing, &removed).await?;
    }
    // The rows are gone from the table, so the statement has succeeded either way.
    if let Err(error) = file_system.delete(&removed).await {
        tracing::warn!(%job, path = removed, error = error.chain(), "deleted files are left behind");
    }
    Ok(CommitOutcome::default())
}

/// Puts back the entries that an unfinished commit has moved.
pub async fn abort(folder: &TableFolder, job: JobId) -> Result<()> {
    let file_system = &folder.location.file_system;
    let Trash { removing, .. } = Trash::of(folder, job)?;
    if !file_system.status(&folder.location.path).await?.is_some_and(|table| table.is_dir)
        || file_system.status(&removing).await?.is_none()
    {
        return Ok(());
    }
    for moved in file_system.list(&removing).await? {
        file_system.rename(&moved.path, &folder.path_of(&unescape(moved.name()))?).await?;
    }
    file_system.delete(&removing).await
}

/// The paths of a job's hidden directory before and after the commit point.
struct Trash {
    removing: String,
    removed: String,
}

impl Trash {
    fn of(folder: &TableFolder, job: JobId) -> Result<Self> {
        Ok(Self {
            removing: folder.path_of(&format!(".removing-{job}"))?,
            removed: folder.path_of(&format!(".removed-{job}"))?,
        })
    }
}

/// Collects names of entries. Its committable is their JSON array.
struct NameWriter {
    folder: TableFolder,
    mutation: Mutation,
    names: Vec<String>,
}

#[async_trait]
impl SinkWriter for NameWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        if self.mutation == Mutation::AddPartitions {
            self.names.extend(self.folder.partition_names(&batch)?);
        } else {
            let ids = cast(batch.column(0), &DataType::Utf8).map_err(|error| Error::Rows(error.into()))?;
            self.names.extend(ids.as_string::<i32>().iter().flatten().map(str::to_owned));
        }
        Ok(())
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        Ok(None)
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        Ok(SinkOutcome { committable: Some(committable::encode(&self.names)?), bytes_written: 0 })
    }

    async fn abort(self: Box<Self>) {}
}
