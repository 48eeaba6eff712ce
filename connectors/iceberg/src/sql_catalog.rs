//! `CREATE CATALOG .. WITH ('type' = 'iceberg')`: an Iceberg catalog as a session sees it.

use std::{collections::BTreeMap, fmt, sync::Arc};

use async_trait::async_trait;
use thalweg_connector_core::{Environment, error::Result, options::TableOptions};
use thalweg_graph::{
    SqlError,
    sql_error::SqlErrorCode,
    table::{Column, TableDescriptor, TablePath},
};
use thalweg_plan::external_catalog::{
    ExternalCatalog, ExternalEntry, ExternalTable, Procedure, ProcedureJob, SyncTarget, WritableCatalog,
};

use crate::{
    catalog::{self, Catalog},
    definition::{describe, new_table},
    evolution,
    options::{
        CONNECTOR, CatalogType, DATABASE, TABLE, TableName, add_catalog_properties, check_catalog,
        check_database_name,
    },
    procedures::{self, PROCEDURES},
    storage::Storage,
    table::Table,
};

const DEFAULT_DATABASE: &str = "default";

/// The databases and tables of one Iceberg catalog.
pub struct SqlCatalog {
    env: Environment,
    catalog: Arc<dyn Catalog>,
    default_database: Option<String>,
    /// The options that each table gets.
    shared: BTreeMap<String, String>,
}

impl fmt::Debug for SqlCatalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqlCatalog").finish_non_exhaustive()
    }
}

impl SqlCatalog {
    /// Validates the options, without connecting.
    pub fn new(env: &Environment, options: &BTreeMap<String, String>) -> Result<Self> {
        check_catalog(env, options)?;
        let mut shared = options.clone();
        shared.remove("type");
        shared.insert("connector".to_owned(), CONNECTOR.to_owned());
        let default_database = shared.remove("default-database");
        Ok(Self {
            env: env.clone(),
            catalog: catalog::open(env, TableOptions(options))?,
            default_database,
            shared,
        })
    }
}

#[async_trait]
impl ExternalCatalog for SqlCatalog {
    fn default_database(&self) -> Option<String> {
        let implicit =
            self.creates_database_with_table(DEFAULT_DATABASE).then(|| DEFAULT_DATABASE.to_owned());
        self.default_database.clone().or(implicit)
    }

    fn ignores_case(&self) -> bool {
        CatalogType::of(TableOptions(&self.shared)) == CatalogType::Hive
    }

    async fn databases(&self) -> Result<Vec<String>, SqlError> {
        Ok(self.catalog.databases().await?)
    }

    async fn has_database(&self, database: &str) -> Result<bool, SqlError> {
        Ok(check_database_name(database).is_ok() && self.catalog.has_database(database).await?)
    }

    fn creates_database_with_table(&self, database: &str) -> bool {
        database == DEFAULT_DATABASE && CatalogType::of(TableOptions(&self.shared)) == CatalogType::Hadoop
    }

    async fn tables(&self, database: &str) -> Result<Vec<String>, SqlError> {
        check_database_name(database)?;
        Ok(self.catalog.tables(database).await?)
    }

    async fn lookup(&self, path: &TablePath) -> Result<Option<ExternalEntry>, SqlError> {
        // A query may name a file by its path, which is no table's name.
        let Ok(name) = TableName::new(&path.database, &path.table) else { return Ok(None) };
        let mut options = self.shared.clone();
        options.extend([(DATABASE.to_owned(), name.database), (TABLE.to_owned(), name.table)]);
        let (columns, metadata, partition_keys, primary_key) = Default::default();
        let descriptor =
            TableDescriptor { path: path.clone(), columns, metadata, partition_keys, primary_key, options };
        let Some(table) = Table::find(&self.env, &descriptor).await? else { return Ok(None) };
        Ok(Some(ExternalEntry::Table(describe(&table, table.metadata().current_schema(), descriptor)?)))
    }

    fn as_writable(&self) -> Option<&dyn WritableCatalog> {
        Some(self)
    }

    fn as_sync_target(&self) -> Option<&dyn SyncTarget> {
        Some(self)
    }

    fn procedures(&self) -> &'static [Procedure] {
        PROCEDURES
    }

    async fn plan_call(
        &self,
        procedure: &str,
        table: TableDescriptor,
        arguments: BTreeMap<String, String>,
    ) -> Result<ProcedureJob, SqlError> {
        Ok(procedures::plan(&self.env, procedure, table, arguments).await?)
    }
}

#[async_trait]
impl WritableCatalog for SqlCatalog {
    async fn create_database(
        &self,
        name: &str,
        comment: Option<&str>,
        options: &BTreeMap<String, String>,
    ) -> Result<(), SqlError> {
        check_database_name(name)?;
        self.catalog.check_writable()?;
        let mut properties = options.clone();
        properties.extend(comment.map(|comment| ("comment".to_owned(), comment.to_owned())));
        created(self.catalog.create_database(name, properties).await?, format!("database `{name}`"))
    }

    async fn drop_database(&self, name: &str) -> Result<(), SqlError> {
        check_database_name(name)?;
        self.catalog.check_writable()?;
        dropped(self.catalog.drop_database(name).await?, format!("database `{name}`"))
    }

    async fn create_table(&self, table: &ExternalTable) -> Result<(), SqlError> {
        let mut table = table.clone();
        add_catalog_properties(&mut table.descriptor.options, &self.shared);
        let path = &table.descriptor.path;
        let (name, definition) =
            (TableName::new(&path.database, &path.table)?, new_table(&Storage::of(&self.env), &table)?);
        created(self.catalog.create(&name, &definition).await?, format!("table `{path}`"))
    }

    async fn drop_table(&self, path: &TablePath) -> Result<(), SqlError> {
        self.catalog.check_writable()?;
        dropped(
            self.catalog.drop_table(&TableName::new(&path.database, &path.table)?).await?,
            format!("table `{path}`"),
        )
    }
}

#[async_trait]
impl SyncTarget for SqlCatalog {
    async fn create_synced_table(&self, table: &TableDescriptor) -> Result<(), SqlError> {
        let database = &table.path.database;
        if !self.has_database(database).await? {
            self.create_database(database, None, &BTreeMap::new()).await?;
        }
        self.create_table(&ExternalTable::new(table.clone())).await
    }

    async fn extend_table(&self, table: &TableDescriptor, columns: &[Column]) -> Result<(), SqlError> {
        Ok(evolution::extend(Table::load_for_commit(&self.env, table).await?, columns).await?)
    }
}

fn created(is_new: bool, what: String) -> Result<(), SqlError> {
    is_new
        .then_some(())
        .ok_or_else(|| SqlError::new(SqlErrorCode::AlreadyExists, format!("{what} exists already")))
}

fn dropped(existed: bool, what: String) -> Result<(), SqlError> {
    existed
        .then_some(())
        .ok_or_else(|| SqlError::new(SqlErrorCode::UnknownTable, format!("there is no {what}")))
}
