//! The part of a connector that reads metadata.

use std::{collections::BTreeMap, sync::Arc};

use arrow::datatypes::Schema;
use async_trait::async_trait;
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::{
    connect::{Partition, without_partitions},
    external_catalog::ExternalCatalog,
};

use crate::{
    condition::{Found, IsKnown, TopicProgress, no_partitions, no_topic},
    environment::Environment,
    error::{Error, Result},
};

/// Describes the tables of an external system: their columns, keys and partitions.
#[async_trait]
pub trait TableCatalog: Send + Sync {
    /// Returns whether the options name data from which columns can be inferred.
    fn can_infer_schema(&self, _table: &TableDescriptor) -> bool {
        false
    }

    /// Infers the columns, including partition columns, of a table that was declared without any.
    async fn infer_schema(&self, _env: &Environment, table: &TableDescriptor) -> Result<Schema> {
        Err(without_columns(table))
    }

    /// Returns the primary key of a table whose columns were inferred. It is empty if the table has none.
    async fn infer_primary_key(&self, _env: &Environment, _table: &TableDescriptor) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Adds the partition keys and format options to a table that a query names by its path, or that a catalog
    /// has found without columns. Returns its columns.
    async fn discover(&self, env: &Environment, table: &mut TableDescriptor) -> Result<Schema> {
        self.infer_schema(env, table).await
    }

    /// Opens the catalog whose `type` is the connector's name, without connecting. `options` are those of
    /// `CREATE CATALOG`, with `type`. Returns `None` if the connector has no catalogs.
    fn open_catalog(
        &self,
        _env: &Environment,
        _options: &BTreeMap<String, String>,
    ) -> Result<Option<Arc<dyn ExternalCatalog>>> {
        Ok(None)
    }

    /// Returns whether every session has a catalog of this type, with the connector's name and no options.
    fn has_default_catalog(&self) -> bool {
        false
    }

    /// Drops the table of a `CREATE TABLE AS` in an external catalog, whose job has failed or was cancelled.
    /// Leaves a table that has rows, or that someone else has created under the same name.
    async fn drop_created_table(&self, _env: &Environment, _table: &TableDescriptor) -> Result<()> {
        Ok(())
    }

    /// Lists the partitions of a table, sorted by name. Mutations by partition need their values.
    async fn partitions(&self, _env: &Environment, table: &TableDescriptor) -> Result<Vec<Partition>> {
        Err(Error::Unsupported(without_partitions(table)))
    }

    /// Returns the complete partitions with the `wanted` keys and values. A value may have wildcards.
    async fn complete_partitions(
        &self,
        _env: &Environment,
        table: &TableDescriptor,
        _wanted: &[(&str, &str)],
        _is_known: IsKnown<'_>,
    ) -> Result<Vec<Found>> {
        Err(no_partitions(table))
    }

    /// Compares the timestamps of a table's records with `time_ms`.
    async fn topic_progress(
        &self,
        _env: &Environment,
        table: &TableDescriptor,
        _time_ms: i64,
    ) -> Result<TopicProgress> {
        Err(no_topic(table))
    }
}

pub(crate) fn without_columns(table: &TableDescriptor) -> Error {
    Error::Invalid(format!("a table of connector `{}` must declare its columns", table.connector()))
}
