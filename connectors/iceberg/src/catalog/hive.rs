//! The Hive catalog: a table's parameter `metadata_location` in the metastore names its metadata file. A
//! commit locks the table, compares that parameter and replaces it, as Iceberg's Java library does.

use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    options::TableOptions,
    storage::{file_name, parent},
};
use thalweg_graph::FailureKind;
use thalweg_metastore::{
    Column, Database, Error as MetastoreError, Lock, Metastore, SerDe, StorageDescriptor, Table,
};
use tokio::time::{Instant, sleep};

use super::api::{Catalog, CommitStatus, TableVersion};
use crate::{
    options::{HIVE_ENGINE, TableName},
    spec::{
        metadata::{Metadata, NewTable},
        schema::{Field, Nested, Primitive, Type},
        update::{MetadataUpdate, NextVersion},
    },
    storage::{Storage, encode_metadata, now_ms},
};

const LOCATION: &str = "metadata_location";
/// How long a commit that has lost its lock waits for the metastore, to learn what it has done.
const RECHECK_TIMEOUT: Duration = Duration::from_secs(120);
const RECHECK_DELAY: Duration = Duration::from_secs(1);

/// The Iceberg tables of one metastore.
pub struct HiveCatalog {
    storage: Storage,
    metastore: Metastore,
    warehouse: Option<String>,
}

impl HiveCatalog {
    pub fn new(env: &Environment, given: TableOptions<'_>) -> Result<Self> {
        let metastore = thalweg_connector_core::metastore::client(env, given)?;
        let warehouse = given.text("warehouse").map(|path| path.trim_end_matches('/').to_owned());
        Ok(Self { storage: Storage::of(env), metastore, warehouse })
    }

    async fn table(&self, name: &TableName) -> Result<Option<Table>> {
        match self.metastore.table(&name.database, &name.table).await.map_err(failed)? {
            Some(table) if !is_iceberg(&table) => Err(Error::Invalid(format!(
                "`{name}` is not an Iceberg table; read it through a catalog of type `hive`"
            ))),
            table => Ok(table),
        }
    }

    async fn default_location(&self, name: &TableName) -> Result<String> {
        let database = self.metastore.database(&name.database).await.map_err(failed)?;
        let database =
            database.ok_or_else(|| Error::Invalid(format!("there is no database `{}`", name.database)))?;
        Ok(format!("{}/{}", database.location.trim_end_matches('/'), name.table.to_lowercase()))
    }

    async fn write_metadata(&self, metadata: &Metadata, base: Option<&str>) -> Result<String> {
        let number = base.and_then(version_number).map_or(0, |number| u64::from(number) + 1);
        let (suffix, content) = encode_metadata(metadata);
        let file = format!("{}/{number:05}-{}{suffix}", metadata.metadata_folder(), uuid::Uuid::new_v4());
        self.storage.write(&file, content).await.map(|()| file)
    }

    /// Replaces the metadata file `base` by `next`, unless another commit has replaced `base`.
    async fn swap(
        &self,
        name: &TableName,
        base: &str,
        next: &TableVersion,
        lock: Option<&Lock>,
    ) -> Result<CommitStatus> {
        let current = self.table(name).await?;
        let Some(mut table) = current.filter(|table| table.parameters[LOCATION] == base) else {
            return Ok(CommitStatus::Conflict);
        };
        table.parameters.insert("previous_metadata_location".to_owned(), base.to_owned());
        describe(&mut table.parameters, next);
        // Another engine may have named the types differently, so its columns stay until the schema changes.
        let written = next.metadata.current_snapshot().and_then(|snapshot| snapshot.schema_id);
        if next.metadata.schemas.len() > 1 && written != Some(next.metadata.current_schema_id) {
            table.storage.columns = hive_columns(&next.metadata);
        }
        if let Some(lock) = lock {
            lock.check().await.map_err(failed)?;
        }
        // The condition also stops a request that arrives after its lock was released. Hive 2.3.10 cannot
        // evaluate it in every database, so there the lock alone must do, as in Java.
        let condition = (lock.is_none() || !table.is_from_hive_2()).then_some((LOCATION, base));
        match self.metastore.alter_table(&table, condition).await {
            Ok(()) => Ok(CommitStatus::Committed),
            Err(error @ (MetastoreError::Denied(_) | MetastoreError::Refused(_))) => Err(failed(error)),
            // The server repeats the call by itself, so even `Modified` may follow its success.
            Err(error) => Ok(CommitStatus::Unknown(failed(error))),
        }
    }

    /// Swaps under the table's lock, and checks that the lock has lasted until the answer.
    async fn swap_locked(&self, name: &TableName, base: &str, next: &TableVersion) -> Result<CommitStatus> {
        let lock = self.metastore.lock_table(&name.database, &name.table).await.map_err(failed)?;
        let status = self.swap(name, base, next, Some(&lock)).await;
        let was_sent = matches!(status, Ok(CommitStatus::Committed | CommitStatus::Unknown(_)));
        let is_lost = was_sent && lock.check().await.is_err();
        lock.release().await;
        if !is_lost {
            return status;
        }
        // Whoever has the lock now may be about to replace this commit.
        let deadline = Instant::now() + RECHECK_TIMEOUT;
        loop {
            let recheck = async {
                let lock = self.metastore.lock_table(&name.database, &name.table).await.map_err(failed)?;
                let status = self.status_after_lost_lock(name, next).await;
                lock.release().await;
                status
            };
            match recheck.await {
                Err(error) if error.kind() == FailureKind::Io && Instant::now() < deadline => {
                    sleep(RECHECK_DELAY).await
                }
                status => return Ok(status.unwrap_or_else(CommitStatus::Unknown)),
            }
        }
    }

    /// Finds out what a request has done that may have arrived after its lock was lost. A commit that it has
    /// replaced has left a metadata file with the same number. A writer that has lost a race deletes its file.
    async fn status_after_lost_lock(&self, name: &TableName, next: &TableVersion) -> Result<CommitStatus> {
        let has_next = |current: &TableVersion| {
            current.file == next.file
                || current.metadata.metadata_log.iter().any(|entry| entry.metadata_file == next.file)
        };
        if !self.load(name).await?.as_ref().is_some_and(has_next) {
            let reason = format!("the commit to `{name}` took too long");
            return Ok(CommitStatus::Unknown(failed(MetastoreError::LockLost(reason))));
        }
        let (folder, number) = (parent(&next.file), version_number(&next.file));
        let files = self.storage.list(folder).await?;
        let other = files.iter().map(|status| status.name()).find(|file| {
            file.ends_with(".metadata.json")
                && version_number(file) == number
                && *file != file_name(&next.file)
        });
        Ok(match other {
            Some(other) if !self.evaluates_conditions(name).await? => {
                CommitStatus::Unguarded(Error::Invalid(format!(
                    "the commit to the Iceberg table `{name}` was applied after its lock had expired, and may have \
                 replaced the commit `{folder}/{other}` and later ones; do not repeat this job, but check the \
                 rows of the table's other writers"
                )))
            }
            _ => CommitStatus::Committed,
        })
    }

    /// Returns whether the server checks the condition of a commit. Needs the table's lock, because a server
    /// that does not stores the unchanged table.
    async fn evaluates_conditions(&self, name: &TableName) -> Result<bool> {
        let Some(table) = self.table(name).await?.filter(|table| !table.is_from_hive_2()) else {
            return Ok(false);
        };
        match self.metastore.alter_table(&table, Some((LOCATION, "none"))).await {
            Err(MetastoreError::Modified(_)) => Ok(true),
            altered => altered.map(|()| false).map_err(failed),
        }
    }
}

#[async_trait]
impl Catalog for HiveCatalog {
    async fn databases(&self) -> Result<Vec<String>> {
        self.metastore.databases().await.map_err(failed)
    }

    async fn has_database(&self, database: &str) -> Result<bool> {
        Ok(self.metastore.database(database).await.map_err(failed)?.is_some())
    }

    async fn create_database(
        &self,
        database: &str,
        mut properties: BTreeMap<String, String>,
    ) -> Result<bool> {
        let default_location = self.warehouse.as_ref().map(|warehouse| format!("{warehouse}/{database}.db"));
        let location = properties.remove("location").or(default_location);
        if let Some(location) = &location {
            self.storage.locate(location)?;
        }
        let database = Database {
            name: database.to_owned(),
            description: properties.remove("comment").unwrap_or_default(),
            location: location.unwrap_or_default(),
            parameters: properties,
            owner: self.metastore.user(),
            ..Database::default()
        };
        took_effect(self.metastore.create_database(&database).await)
    }

    async fn drop_database(&self, database: &str) -> Result<bool> {
        took_effect(self.metastore.drop_database(database).await)
    }

    async fn tables(&self, database: &str) -> Result<Vec<String>> {
        let names = self.metastore.tables(database).await.map_err(failed)?;
        let tables = self.metastore.tables_by_name(database, &names).await.map_err(failed)?;
        Ok(tables.into_iter().filter(is_iceberg).map(|table| table.name).collect())
    }

    async fn load(&self, name: &TableName) -> Result<Option<TableVersion>> {
        let Some(table) = self.table(name).await? else { return Ok(None) };
        let file = table.parameters[LOCATION].clone();
        Ok(Some(TableVersion { metadata: self.storage.read_metadata(name, &file).await?, file }))
    }

    async fn create(&self, name: &TableName, table: &NewTable) -> Result<bool> {
        if self.metastore.table(&name.database, &name.table).await.map_err(failed)?.is_some() {
            return Ok(false);
        }
        let location = match &table.location {
            Some(location) => location.clone(),
            None => self.default_location(name).await?,
        };
        let metadata = Metadata::new(table, location, now_ms());
        let version = TableVersion { file: self.write_metadata(&metadata, None).await?, metadata };
        let created = self.metastore.create_table(&new_table(name, &version, self.metastore.user())).await;
        took_effect(created)
    }

    async fn drop_table(&self, name: &TableName) -> Result<bool> {
        match self.table(name).await? {
            Some(_) => took_effect(self.metastore.drop_table(&name.database, &name.table, false).await),
            None => Ok(false),
        }
    }

    async fn commit(
        &self,
        name: &TableName,
        base: &TableVersion,
        updates: &[MetadataUpdate],
    ) -> Result<CommitStatus> {
        let NextVersion { metadata, obsolete } = base.metadata.updated(&base.file, updates, now_ms());
        let next = TableVersion { file: self.write_metadata(&metadata, Some(&base.file)).await?, metadata };
        let status = match base.metadata.property("engine.hive.lock-enabled").unwrap_or(true) {
            false => self.swap(name, &base.file, &next, None).await,
            true => self.swap_locked(name, &base.file, &next).await,
        };
        match status {
            Ok(CommitStatus::Committed) => self.storage.discard(&obsolete).await,
            Ok(CommitStatus::Conflict) | Err(_) => self.storage.discard(&[next.file]).await,
            Ok(CommitStatus::Unknown(_) | CommitStatus::Unguarded(_)) => {}
        }
        status
    }
}

fn version_number(file: &str) -> Option<u32> {
    file_name(file).split_once('-')?.0.parse().ok()
}

fn is_iceberg(table: &Table) -> bool {
    let table_type = table.parameters.get("table_type");
    table_type.is_some_and(|name| name.eq_ignore_ascii_case("iceberg"))
        && table.parameters.contains_key(LOCATION)
}

fn new_table(name: &TableName, version: &TableVersion, owner: String) -> Table {
    let metadata = &version.metadata;
    let mut parameters = metadata.properties.clone();
    let marks = [("table_type", "ICEBERG"), ("EXTERNAL", "TRUE"), ("uuid", metadata.table_uuid.as_str())];
    parameters.extend(marks.map(|(key, value)| (key.to_owned(), value.to_owned())));
    describe(&mut parameters, version);
    let mut storage = StorageDescriptor {
        columns: hive_columns(metadata),
        location: metadata.location.clone(),
        // Abstract classes, so that a Hive without Iceberg's library fails and does not read the directory.
        input_format: "org.apache.hadoop.mapred.FileInputFormat".to_owned(),
        output_format: "org.apache.hadoop.mapred.FileOutputFormat".to_owned(),
        serde: SerDe {
            class: "org.apache.hadoop.hive.serde2.lazy.LazySimpleSerDe".to_owned(),
            ..SerDe::default()
        },
        ..StorageDescriptor::default()
    };
    if TableOptions(&metadata.properties).is_set(HIVE_ENGINE) {
        let class = |role: &str| format!("org.apache.iceberg.mr.hive.HiveIceberg{role}");
        parameters.insert("storage_handler".to_owned(), class("StorageHandler"));
        storage.input_format = class("InputFormat");
        storage.output_format = class("OutputFormat");
        storage.serde.class = class("SerDe");
    }
    let (database, name, kind) = (name.database.clone(), name.table.clone(), "EXTERNAL_TABLE".to_owned());
    Table { database, name, owner, kind, storage, parameters, ..Table::default() }
}

fn hive_columns(metadata: &Metadata) -> Vec<Column> {
    let column = |field: &Field| Column {
        name: field.name.clone(),
        type_name: hive_type(field),
        comment: field.doc.clone().unwrap_or_default(),
    };
    metadata.current_schema().fields.iter().map(column).collect()
}

/// Points a table's parameters at a version, and updates what they repeat of it.
fn describe(parameters: &mut BTreeMap<String, String>, version: &TableVersion) {
    let snapshot = version.metadata.current_snapshot();
    let summary = snapshot.map(|snapshot| snapshot.summary()).unwrap_or_default();
    let total = |name: &str| summary.get(name).cloned();
    for (name, value) in [
        (LOCATION, Some(version.file.clone())),
        ("snapshot-count", Some(version.metadata.snapshots.len().to_string())),
        ("current-snapshot-id", snapshot.map(|snapshot| snapshot.snapshot_id.to_string())),
        ("current-snapshot-timestamp-ms", snapshot.map(|snapshot| snapshot.timestamp_ms.to_string())),
        ("current-snapshot-summary", None),
        ("numFiles", total("total-data-files")),
        ("numRows", total("total-records")),
        ("totalSize", total("total-files-size")),
    ] {
        parameters.remove(name);
        parameters.extend(value.map(|value| (name.to_owned(), value)));
    }
}

fn hive_type(field: &Field) -> String {
    let children = |with_names: bool| {
        let children = field.children().into_iter().map(|child| match with_names {
            true => format!("{}:{}", child.name, hive_type(&child)),
            false => hive_type(&child),
        });
        children.collect::<Vec<_>>().join(",")
    };
    match &field.field_type {
        Type::Nested(nested) => match **nested {
            Nested::Struct { .. } => format!("struct<{}>", children(true)),
            Nested::List { .. } => format!("array<{}>", children(false)),
            Nested::Map { .. } => format!("map<{}>", children(false)),
        },
        Type::Primitive(Primitive::Long) => "bigint".to_owned(),
        Type::Primitive(Primitive::Time) => "string".to_owned(),
        Type::Primitive(Primitive::TimestampTz) => "timestamp".to_owned(),
        Type::Primitive(primitive) => primitive.to_string().replace(' ', ""),
    }
}

/// Turns a name that is taken or missing into `false`.
fn took_effect(result: Result<(), MetastoreError>) -> Result<bool> {
    match result {
        Err(MetastoreError::AlreadyExists(_) | MetastoreError::NotFound(_)) => Ok(false),
        other => other.map(|()| true).map_err(failed),
    }
}

fn failed(error: MetastoreError) -> Error {
    // The server reports a deadlock or an outage of its database as `Failed`, which must not end a stream.
    let is_transient = error.is_transient() || matches!(error, MetastoreError::Failed(_));
    Error::external(if is_transient { FailureKind::Io } else { FailureKind::Deterministic }, error)
}
