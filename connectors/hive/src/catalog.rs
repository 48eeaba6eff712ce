//! The catalog `'type' = 'hive'`: names, look-ups and DDL.

use async_trait::async_trait;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    hadoop_conf_dir, options,
    storage::listing::list_files,
};
use thalweg_graph::{
    SqlError,
    sql_error::SqlErrorCode,
    table::{TableDescriptor, TablePath},
};
use thalweg_metastore::{Database, Metastore, Table};
use thalweg_plan::external_catalog::{ExternalCatalog, ExternalEntry, ExternalTable, WritableCatalog};

use crate::{
    create,
    definition::{TableDefinition, is_transactional},
    error::{name_of, of_metastore, refusal},
    listing::locate,
    lookup,
    options::{ADDRESS_OPTIONS, CATALOG_OPTIONS, CONNECTOR, Options, client},
};

/// Flink's name for the location of a database.
const DATABASE_LOCATION: &str = "hive.database.location-uri";

/// The databases, tables and views of one metastore.
#[derive(Debug)]
pub struct HiveCatalog {
    env: Environment,
    /// The options that lead to the metastore.
    address: Options,
    default_database: String,
}

impl HiveCatalog {
    pub fn new(env: &Environment, given: &Options) -> Result<Self> {
        options::check(CONNECTOR, given, &[ADDRESS_OPTIONS, CATALOG_OPTIONS].concat())?;
        hadoop_conf_dir::check(env, options::TableOptions(given))?;
        let mut address = given.clone();
        let default_database =
            address.remove("default-database").unwrap_or_else(|| "default".to_owned()).to_lowercase();
        address.retain(|name, _| ADDRESS_OPTIONS.iter().any(|option| option.name == name.as_str()));
        Ok(Self { env: env.clone(), address, default_database })
    }

    /// The site file is read here, so that a broken one fails only the statements that need the metastore.
    fn metastore(&self) -> Result<Metastore> {
        client(&self.env, &self.address)
    }

    /// Returns the URL of a user's path, because the metastore would resolve a bare one in its own file system. A
    /// bucket keeps the user's scheme: Hadoop knows `s3a`, but not `s3`.
    fn url(&self, path: Option<&String>) -> Result<Option<String>> {
        let Some(path) = path else { return Ok(None) };
        let location = self.env.file_systems.locate(path)?;
        Ok(Some(if location.file_system.is_object_store() { path.trim().to_owned() } else { location.url() }))
    }

    async fn table(&self, path: &TablePath) -> Result<Option<Table>, SqlError> {
        self.metastore()?.table(&path.database, &path.table).await.map_err(to_sql_error)
    }

    /// Checks the directory that the metastore has chosen for a new table, which `DROP TABLE` will delete.
    async fn check_unused(&self, table: &Table) -> Result<()> {
        match has_files(&self.env, &table.storage.location).await? {
            false => Ok(()),
            true => Err(Error::Invalid(format!(
                "the directory `{}` of the new table `{}` has files; remove them, or give it as `path` to keep them",
                table.storage.location,
                name_of(table)
            ))),
        }
    }
}

#[async_trait]
impl ExternalCatalog for HiveCatalog {
    fn default_database(&self) -> Option<String> {
        Some(self.default_database.clone())
    }

    fn ignores_case(&self) -> bool {
        true
    }

    async fn databases(&self) -> Result<Vec<String>, SqlError> {
        self.metastore()?.databases().await.map_err(to_sql_error)
    }

    async fn has_database(&self, database: &str) -> Result<bool, SqlError> {
        Ok(self.metastore()?.database(database).await.map_err(to_sql_error)?.is_some())
    }

    async fn tables(&self, database: &str) -> Result<Vec<String>, SqlError> {
        self.metastore()?.tables(database).await.map_err(to_sql_error)
    }

    async fn views(&self, database: &str) -> Result<Vec<String>, SqlError> {
        self.metastore()?.views(database).await.map_err(to_sql_error)
    }

    async fn lookup(&self, path: &TablePath) -> Result<Option<ExternalEntry>, SqlError> {
        let metastore = self.metastore()?;
        let table = metastore.table(&path.database, &path.table).await.map_err(to_sql_error)?;
        let Some(table) = table else { return Ok(None) };
        Ok(Some(lookup::entry(&metastore, &self.address, path, table).await?))
    }

    fn as_writable(&self) -> Option<&dyn WritableCatalog> {
        Some(self)
    }
}

#[async_trait]
impl WritableCatalog for HiveCatalog {
    async fn create_database(
        &self,
        name: &str,
        comment: Option<&str>,
        options: &Options,
    ) -> Result<(), SqlError> {
        let (metastore, mut parameters) = (self.metastore()?, options.clone());
        let database = Database {
            name: name.to_owned(),
            description: comment.unwrap_or_default().to_owned(),
            location: self.url(parameters.remove(DATABASE_LOCATION).as_ref())?.unwrap_or_default(),
            parameters,
            owner: metastore.user(),
            ..Database::default()
        };
        metastore.create_database(&database).await.map_err(to_sql_error)
    }

    async fn drop_database(&self, name: &str) -> Result<(), SqlError> {
        self.metastore()?.drop_database(name).await.map_err(to_sql_error)
    }

    async fn create_table(&self, declared: &ExternalTable) -> Result<(), SqlError> {
        let (metastore, location) = (self.metastore()?, self.url(declared.descriptor.options.get("path"))?);
        let is_external = location.is_some();
        metastore
            .create_table(&create::table(declared, location, metastore.user())?)
            .await
            .map_err(to_sql_error)?;
        if !is_external
            && let Some(created) = self.table(&declared.descriptor.path).await?
            && let Err(error) = self.check_unused(&created).await
        {
            metastore.drop_table(&created.database, &created.name, false).await.map_err(to_sql_error)?;
            return Err(error.into());
        }
        Ok(())
    }

    async fn drop_table(&self, path: &TablePath) -> Result<(), SqlError> {
        if let Some(table) = self.table(path).await? {
            if is_transactional(&table) {
                return Err(
                    refusal("drop", &table, "it is a transactional (ACID) table; drop it in Hive").into()
                );
            }
            if !table.storage.location.is_empty() {
                self.env.check_path(&table.storage.location)?;
            }
        }
        self.metastore()?.drop_table(&path.database, &path.table, true).await.map_err(to_sql_error)
    }
}

/// Drops the table of a failed `CREATE TABLE AS`, unless somebody has given it data or another location.
pub async fn drop_if_empty(env: &Environment, created: &TableDescriptor) -> Result<()> {
    let (metastore, path) = (client(env, &created.options)?, &created.path);
    let Some(table) = metastore.table(&path.database, &path.table).await.map_err(of_metastore)? else {
        return Ok(());
    };
    let definition = TableDefinition::of(table)?;
    let table = &definition.table;
    let is_same = definition.columns == created.columns
        && created.options.get("path").is_some_and(|path| path == definition.location());
    if is_same
        && !has_files(env, definition.location()).await?
        && (table.partition_keys.is_empty()
            || metastore.partition_names(table).await.map_err(of_metastore)?.is_empty())
    {
        metastore.drop_table(&table.database, &table.name, true).await.map_err(of_metastore)?;
    }
    Ok(())
}

async fn has_files(env: &Environment, location: &str) -> Result<bool> {
    match list_files(&locate(env, location)?).await {
        Err(Error::NotFound { .. }) => Ok(false),
        files => Ok(!files?.is_empty()),
    }
}

fn to_sql_error(error: thalweg_metastore::Error) -> SqlError {
    let code = match &error {
        thalweg_metastore::Error::AlreadyExists(_) => SqlErrorCode::AlreadyExists,
        thalweg_metastore::Error::NotFound(_) => SqlErrorCode::UnknownTable,
        thalweg_metastore::Error::Refused(_) | thalweg_metastore::Error::Denied(_) => SqlErrorCode::Invalid,
        _ => return of_metastore(error).into(),
    };
    SqlError::new(code, error.to_string())
}
