//! The trait that the REST, Hive and Hadoop catalogs implement.

use std::collections::BTreeMap;

use async_trait::async_trait;
use thalweg_connector_core::error::{Error, Result};

use crate::{
    options::TableName,
    spec::{
        metadata::{Metadata, NewTable},
        update::MetadataUpdate,
    },
};

/// A table's metadata as its catalog has returned it.
#[derive(Debug)]
pub struct TableVersion {
    pub metadata: Metadata,
    /// The URL of the metadata file.
    pub file: String,
}

/// The result of one request to commit.
#[derive(Debug)]
pub enum CommitStatus {
    Committed,
    /// Another commit came first.
    Conflict,
    /// The commit may have been applied, or may still be.
    Unknown(Error),
    /// The commit was applied, and may have replaced another writer's commit.
    Unguarded(Error),
}

/// A catalog of Iceberg tables. The methods that create or drop return `false` if the name is taken or
/// missing.
#[async_trait]
pub trait Catalog: Send + Sync {
    async fn databases(&self) -> Result<Vec<String>>;
    async fn has_database(&self, database: &str) -> Result<bool>;
    async fn create_database(&self, database: &str, properties: BTreeMap<String, String>) -> Result<bool>;
    /// Fails unless the database is empty.
    async fn drop_database(&self, database: &str) -> Result<bool>;

    async fn tables(&self, database: &str) -> Result<Vec<String>>;
    async fn load(&self, name: &TableName) -> Result<Option<TableVersion>>;
    async fn create(&self, name: &TableName, table: &NewTable) -> Result<bool>;
    async fn drop_table(&self, name: &TableName) -> Result<bool>;

    /// Loads a version that no other writer can replace any more.
    async fn load_for_commit(&self, name: &TableName) -> Result<Option<TableVersion>> {
        self.load(name).await
    }

    /// Applies the updates, unless a branch or tag has moved since `base`. An error means that the table is
    /// certainly unchanged.
    async fn commit(
        &self,
        name: &TableName,
        base: &TableVersion,
        updates: &[MetadataUpdate],
    ) -> Result<CommitStatus>;

    /// Fails if commits are not safe, so that a job is refused before it writes.
    fn check_writable(&self) -> Result<()> {
        Ok(())
    }
}
