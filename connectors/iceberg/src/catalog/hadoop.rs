//! The Hadoop catalog: a table is the directory `warehouse/database/table`, and a commit creates the next
//! `metadata/vN.metadata.json` by an atomic rename.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    options::TableOptions,
    storage::{Location, concurrently, file_name, parent},
};
use thalweg_files::local_renames::{can_be_replaced, wait_for_renames};
use uuid::Uuid;

use super::api::{Catalog, CommitStatus, TableVersion};
use crate::{
    options::{BASE_NAMESPACE, CONNECTOR, TableName, check_database_name},
    spec::{
        metadata::{Metadata, NewTable},
        update::{MetadataUpdate, NextVersion},
    },
    storage::{Storage, encode_metadata, now_ms},
};

const HINT: &str = "version-hint.text";
const SUFFIXES: [&str; 2] = [".metadata.json", ".gz.metadata.json"];

/// The tables below one directory.
pub struct HadoopCatalog {
    storage: Storage,
    warehouse: String,
}

impl HadoopCatalog {
    pub fn new(env: &Environment, given: TableOptions<'_>) -> Result<Self> {
        let (storage, warehouse) = (Storage::of(env), given.required(CONNECTOR, "warehouse")?.trim());
        // The metadata stores the path, so a relative one is resolved. Other engines may need a URL's own
        // scheme.
        let warehouse =
            if warehouse.contains("://") { warehouse.to_owned() } else { storage.locate(warehouse)?.url() };
        let mut catalog =
            Self { storage, warehouse: warehouse.strip_suffix('/').unwrap_or(&warehouse).to_owned() };
        if let Some(namespace) = given.text(BASE_NAMESPACE) {
            check_database_name(namespace)?;
            catalog.warehouse = catalog.database_folder(namespace);
        }
        Ok(catalog)
    }

    fn database_folder(&self, database: &str) -> String {
        format!("{}/{}", self.warehouse, database.replace('.', "/"))
    }

    fn table_folder(&self, name: &TableName) -> String {
        format!("{}/{}", self.database_folder(&name.database), name.table)
    }

    /// Lists the subdirectories that are tables, or those that are not.
    async fn folders(&self, parent: &str, are_tables: bool) -> Result<Vec<String>> {
        let mut checks = Vec::new();
        for status in self.storage.list(parent).await? {
            let name = status.name().to_owned();
            if status.is_dir && !name.starts_with('.') {
                checks.push(async move {
                    let is_table = self.newest(&format!("{parent}/{name}")).await?.is_some();
                    Ok((is_table == are_tables).then_some(name))
                });
            }
        }
        Ok(concurrently(checks).await?.into_iter().flatten().collect())
    }

    /// Returns the URL of a table's newest metadata file. The hint may be stale, torn or missing.
    async fn newest(&self, table: &str) -> Result<Option<String>> {
        let folder = format!("{table}/metadata");
        let hint = self.storage.read_if_present(&format!("{folder}/{HINT}")).await?;
        let hint = hint.and_then(|hint| str::from_utf8(&hint).ok()?.trim().parse::<u32>().ok());
        let mut newest = None;
        for number in hint.into_iter().flat_map(|hint| u64::from(hint)..) {
            let Some(file) = self.version_file(&folder, number).await? else { break };
            newest = Some(file);
        }
        if newest.is_some() {
            return Ok(newest);
        }
        let files = self.storage.list(&folder).await?;
        let newest =
            files.iter().filter_map(|status| Some((version_number(&status.path)?, status.name()))).max();
        Ok(newest.map(|(_, name)| format!("{folder}/{name}")))
    }

    async fn version_file(&self, folder: &str, number: u64) -> Result<Option<String>> {
        for suffix in SUFFIXES {
            let file = format!("{folder}/v{number}{suffix}");
            if self.storage.exists(&file).await? {
                return Ok(Some(file));
            }
        }
        Ok(None)
    }

    /// Writes the version after `base`, unless there is one.
    async fn publish(
        &self,
        name: &TableName,
        base: Option<&str>,
        metadata: &Metadata,
    ) -> Result<CommitStatus> {
        self.check_writable()?;
        let folder = format!("{}/metadata", self.table_folder(name));
        let number = base.and_then(version_number).unwrap_or(0) + 1;
        let (suffix, content) = encode_metadata(metadata);
        let (file, content) =
            (self.storage.locate(&format!("{folder}/v{number}{suffix}"))?, Bytes::from(content));
        // If old versions are deleted, a free name proves nothing once the base is gone.
        let has_base = async || match base {
            Some(base) => self.storage.exists(base).await,
            None => Ok(true),
        };
        if !has_base().await? || self.version_file(&folder, number).await?.is_some() {
            return Ok(CommitStatus::Conflict);
        }
        match file.file_system.create_exclusively(&file.path, content.clone()).await {
            Ok(()) => {}
            Err(Error::AlreadyExists { .. }) => return Ok(CommitStatus::Conflict),
            Err(error @ (Error::Io { .. } | Error::Unreachable { .. })) => {
                return Ok(CommitStatus::Unknown(error));
            }
            Err(error) => return Err(error),
        }
        let is_current = async { Ok(!is_replaced(&file, &content).await? && has_base().await?) };
        match is_current.await {
            Ok(true) => {}
            Ok(false) => return Ok(CommitStatus::Conflict),
            Err(error) => return Ok(CommitStatus::Unknown(error)),
        }
        // Hadoop's local file system would find its checksum of the old hint.
        self.storage.discard(&[format!("{folder}/.{HINT}.crc")]).await;
        if let Err(error) = self.storage.write(&format!("{folder}/{HINT}"), number.to_string().into()).await {
            tracing::warn!(table = %name, error = error.chain(), "cannot update the version hint");
        }
        Ok(CommitStatus::Committed)
    }
}

/// Returns whether another engine has renamed its own version over the one that was just created.
async fn is_replaced(file: &Location, content: &Bytes) -> Result<bool> {
    Ok(wait_until_final(file).await? && file.file_system.read(&file.path).await? != *content)
}

/// Waits until no rename can replace a version. Returns `false` if none ever could.
async fn wait_until_final(file: &Location) -> Result<bool> {
    let is_temporary = |name: &str| {
        SUFFIXES.iter().any(|suffix| name.strip_suffix(suffix).is_some_and(|id| Uuid::try_parse(id).is_ok()))
    };
    match can_be_replaced(file) {
        true => wait_for_renames(parent(&file.path), is_temporary).await.map(|()| true),
        false => Ok(false),
    }
}

fn version_number(file: &str) -> Option<u64> {
    let name = file_name(file).strip_prefix('v')?;
    SUFFIXES.into_iter().find_map(|suffix| name.strip_suffix(suffix)?.parse::<u32>().ok()).map(u64::from)
}

#[async_trait]
impl Catalog for HadoopCatalog {
    async fn databases(&self) -> Result<Vec<String>> {
        self.folders(&self.warehouse, false).await
    }

    async fn has_database(&self, database: &str) -> Result<bool> {
        self.storage.exists(&self.database_folder(database)).await
    }

    async fn create_database(&self, database: &str, properties: BTreeMap<String, String>) -> Result<bool> {
        if !properties.is_empty() {
            return Err(Error::Unsupported(
                "a database of a Hadoop catalog has no comment or options".to_owned(),
            ));
        }
        if self.has_database(database).await? {
            return Ok(false);
        }
        let Location { file_system, path } = self.storage.locate(&self.database_folder(database))?;
        file_system.create_dirs(&path).await.map(|()| true)
    }

    async fn drop_database(&self, database: &str) -> Result<bool> {
        if !self.has_database(database).await? {
            return Ok(false);
        }
        let Location { file_system, path } = self.storage.locate(&self.database_folder(database))?;
        file_system.delete_if_empty(&path).await?;
        match self.has_database(database).await? {
            true => Err(Error::Invalid(format!("the directory `{}` is not empty", file_system.url(&path)))),
            false => Ok(true),
        }
    }

    async fn tables(&self, database: &str) -> Result<Vec<String>> {
        self.folders(&self.database_folder(database), true).await
    }

    async fn load(&self, name: &TableName) -> Result<Option<TableVersion>> {
        let Some(file) = self.newest(&self.table_folder(name)).await? else { return Ok(None) };
        Ok(Some(TableVersion { metadata: self.storage.read_metadata(name, &file).await?, file }))
    }

    async fn load_for_commit(&self, name: &TableName) -> Result<Option<TableVersion>> {
        let Some(file) = self.newest(&self.table_folder(name)).await? else { return Ok(None) };
        // The next version would hide a commit that replaces this one.
        wait_until_final(&self.storage.locate(&file)?).await?;
        Ok(Some(TableVersion { metadata: self.storage.read_metadata(name, &file).await?, file }))
    }

    async fn create(&self, name: &TableName, table: &NewTable) -> Result<bool> {
        if table.location.is_some() {
            return Err(Error::InvalidOption(
                "a table of a Hadoop catalog cannot have a `location`".to_owned(),
            ));
        }
        let folder = self.table_folder(name);
        if self.newest(&folder).await?.is_some() {
            return Ok(false);
        }
        // `DROP TABLE` deletes the directory, with whatever was there before.
        let entries = self.storage.list(&folder).await?;
        if entries.iter().any(|entry| !matches!(entry.name(), "metadata" | "data")) {
            return Err(Error::Invalid(format!(
                "`{folder}` has other files, so it cannot become an Iceberg table"
            )));
        }
        match self.publish(name, None, &Metadata::new(table, folder, now_ms())).await? {
            CommitStatus::Committed => Ok(true),
            CommitStatus::Conflict => Ok(false),
            CommitStatus::Unknown(error) | CommitStatus::Unguarded(error) => Err(error),
        }
    }

    async fn drop_table(&self, name: &TableName) -> Result<bool> {
        let folder = self.table_folder(name);
        if self.newest(&folder).await?.is_none() {
            return Ok(false);
        }
        let Location { file_system, path } = self.storage.locate(&folder)?;
        file_system.delete(&path).await.map(|()| true)
    }

    async fn commit(
        &self,
        name: &TableName,
        base: &TableVersion,
        updates: &[MetadataUpdate],
    ) -> Result<CommitStatus> {
        let NextVersion { metadata, obsolete } = base.metadata.updated(&base.file, updates, now_ms());
        let status = self.publish(name, Some(&base.file), &metadata).await?;
        if matches!(status, CommitStatus::Committed) {
            self.storage.discard(&obsolete).await;
        }
        Ok(status)
    }

    fn check_writable(&self) -> Result<()> {
        if !self.storage.locate(&self.warehouse)?.file_system.is_object_store() {
            return Ok(());
        }
        Err(Error::Unsupported(format!(
            "the Hadoop catalog at `{}` can only be read: an object store has no atomic rename, so other engines \
             could overwrite a commit; use a REST or Hive catalog",
            self.warehouse
        )))
    }
}
