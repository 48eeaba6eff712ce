//! Passes the steps of a [`Mutation`] to the table's connector.

use arrow::datatypes::SchemaRef;
use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
use thalweg_plan::mutation::Mutation;

use crate::{
    builtin::BuiltinConnectors,
    error::Result,
    filesystem::{self, table_folder::TableFolder},
    jdbc,
    writer::{CommitOutcome, SinkWriter},
};

/// The sink of a `DELETE`, an `UPDATE` or another mutation. Its table is `jdbc` or `filesystem`.
pub struct MutationSink {
    mutation: Mutation,
    table: TableDescriptor,
}

impl MutationSink {
    /// Returns `None` for the sink of an `INSERT`.
    pub fn of(sink: &SinkDescriptor) -> Option<Self> {
        Mutation::of(sink).map(|(mutation, table)| Self { mutation, table })
    }

    /// Opens a writer, which stages the changes.
    pub async fn open(
        &self,
        connectors: &BuiltinConnectors,
        job: JobId,
        schema: &SchemaRef,
    ) -> Result<Box<dyn SinkWriter>> {
        match self.table.connector() {
            "jdbc" => jdbc::mutation::open(&*connectors.keyring().revealed(&self.table)?, job, schema).await,
            _ => filesystem::mutation::open(self.folder(connectors)?, self.mutation, job).await,
        }
    }

    /// Applies the staged changes, unless an earlier call has.
    pub async fn commit(
        &self,
        connectors: &BuiltinConnectors,
        job: JobId,
        staged: &[Committable],
    ) -> Result<CommitOutcome> {
        match self.table.connector() {
            "jdbc" => {
                jdbc::mutation::commit(
                    &*connectors.keyring().revealed(&self.table)?,
                    self.mutation,
                    job,
                    staged,
                )
                .await
            }
            _ => filesystem::mutation::commit(&self.folder(connectors)?, self.mutation, job, staged).await,
        }
    }

    /// Discards the staged changes.
    pub async fn abort(&self, connectors: &BuiltinConnectors, job: JobId) -> Result<()> {
        match self.table.connector() {
            "jdbc" => jdbc::mutation::abort(&*connectors.keyring().revealed(&self.table)?, job).await,
            _ => filesystem::mutation::abort(&self.folder(connectors)?, job).await,
        }
    }

    fn folder(&self, connectors: &BuiltinConnectors) -> Result<TableFolder> {
        TableFolder::of(connectors.file_systems(), &self.table)
    }
}
