//! The part of a connector that serves `DELETE`, `UPDATE` and `TRUNCATE TABLE`.

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::logical_expr::Expr;
use thalweg_graph::{
    JobId,
    table::{Committable, TableDescriptor},
};
use thalweg_plan::mutation::{Granularity, Mutation};

use crate::{
    environment::Environment,
    error::{Error, Result},
    writer::{CommitOutcome, SinkWriter},
};

/// Changes existing rows. With [`Granularity::Position`] the table's sink writes the changes instead.
#[async_trait]
pub trait Mutator: Send + Sync {
    /// Returns what `DELETE` and other mutations can change, or `None` if the connector supports none.
    fn granularity(&self) -> Option<Granularity>;

    /// Adds to the sink's `table` what its commit needs to find conflicts with rows that are changed by position.
    /// `statement` is `delete`, `update` or `merge`, and has read only rows that pass all `filters`.
    async fn prepare_row_changes(
        &self,
        _env: &Environment,
        _table: &mut TableDescriptor,
        _statement: &str,
        _filters: &[Expr],
    ) -> Result<()> {
        Ok(())
    }

    /// Opens a writer that stages a mutation's changes, which have `schema`.
    async fn open_mutation(
        &self,
        _env: &Environment,
        _job: JobId,
        table: &TableDescriptor,
        _mutation: Mutation,
        _schema: &SchemaRef,
    ) -> Result<Box<dyn SinkWriter>> {
        Err(immutable(table))
    }

    /// Applies the staged changes, unless an earlier call has.
    async fn commit_mutation(
        &self,
        _env: &Environment,
        _job: JobId,
        table: &TableDescriptor,
        _mutation: Mutation,
        _staged: &[Committable],
    ) -> Result<CommitOutcome> {
        Err(immutable(table))
    }

    /// Discards the staged changes.
    async fn abort_mutation(&self, _env: &Environment, _job: JobId, table: &TableDescriptor) -> Result<()> {
        Err(immutable(table))
    }
}

pub(crate) fn immutable(table: &TableDescriptor) -> Error {
    Error::Internal(format!("table {} does not support mutations", table.path))
}
