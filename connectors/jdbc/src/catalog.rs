//! `CREATE CATALOG .. WITH ('type' = 'jdbc')`: shows the databases of a server, and their tables.

use std::{collections::BTreeMap, fmt, sync::Arc};

use async_trait::async_trait;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    options::{self, OptionSpec, TableOptions, ValueType, option},
};
use thalweg_graph::{
    SqlError,
    table::{Column, TableDescriptor, TablePath},
};
use thalweg_plan::{
    external_catalog::{ExternalCatalog, ExternalEntry, ExternalTable, SyncTarget},
    sql_type,
};
use url::form_urlencoded;

use crate::{
    dialects,
    driver::ErrorKind,
    options::{CONNECTION_OPTIONS, CONNECTOR, SYNCED_SCHEMA},
    relation::Relation,
    schema::TableName,
    session::Database,
    sink::create::StoredTypes,
};

const OPTIONS: &[OptionSpec] = &[
    option("type", ValueType::Text, "The name of the connector"),
    option("base-url", ValueType::Text, "The server's URL, without a database"),
    option("default-database", ValueType::Text, "The database that `USE CATALOG` selects"),
    option("property-version", ValueType::Number, options::NO_EFFECT),
];

/// The databases of one server.
pub struct JdbcCatalog {
    /// `base-url` before its parameters, without a final `/`.
    server: String,
    /// The rest of `base-url`, with its `?`.
    parameters: String,
    default_database: String,
    /// The options that each table gets.
    shared: BTreeMap<String, String>,
}

impl fmt::Debug for JdbcCatalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("JdbcCatalog").field(&self.default_database).finish()
    }
}

impl JdbcCatalog {
    /// Validates the options, without connecting.
    pub fn new(env: &Environment, options: &BTreeMap<String, String>) -> Result<Self> {
        options::check(CONNECTOR, options, &[OPTIONS, CONNECTION_OPTIONS].concat())?;
        let given = TableOptions(options);
        let url = given.required(CONNECTOR, "base-url")?;
        dialects::of("base-url", url)?;
        let (server, parameters) = url.split_at(url.find('?').unwrap_or(url.len()));
        let default_database = given.required(CONNECTOR, "default-database")?.to_owned();
        let server = server.trim_end_matches('/');
        let server = match server.split_once("//").and_then(|(_, rest)| rest.split_once('/')) {
            None => server,
            // Flink accepts this too.
            Some((_, database)) if database == default_database => {
                &server[..server.len() - database.len() - 1]
            }
            Some(_) => {
                let message =
                    "option `base-url` must end after the port: name the database in `default-database`";
                return Err(Error::InvalidOption(message.to_owned()));
            }
        };
        let mut shared = options.clone();
        shared.retain(|name, _| CONNECTION_OPTIONS.iter().any(|option| option.name == name));
        let catalog =
            Self { server: server.to_owned(), parameters: parameters.to_owned(), default_database, shared };
        catalog.database(&catalog.default_database)?.check_access(env)?;
        Ok(catalog)
    }

    fn url(&self, database: &str) -> String {
        // In a path, `+` does not stand for a space.
        let database =
            form_urlencoded::byte_serialize(database.as_bytes()).collect::<String>().replace('+', "%20");
        format!("{}/{database}{}", self.server, self.parameters)
    }

    fn database(&self, name: &str) -> Result<Database> {
        Database::of(&self.url(name), &self.shared)
    }

    async fn stored_types(&self, path: &TablePath) -> Result<StoredTypes> {
        let database = self.database(&path.database)?;
        let types = StoredTypes::of(database.dialect, database.connect().await?.as_ref()).await;
        types.map_err(|error| database.failed("create table", &path.table, error))
    }

    async fn change_table(&self, path: &TablePath, action: &'static str, statement: &str) -> Result<()> {
        let database = self.database(&path.database)?;
        let connection = database.connect().await?;
        // The transaction applies the URL's `readOnly`.
        let changing = async {
            connection.begin().await?;
            connection.execute(statement).await?;
            connection.commit().await
        };
        changing.await.map_err(|error| database.failed(action, &path.table, error))
    }

    async fn describe(&self, path: &TablePath) -> Result<Relation> {
        let database = self.database(&path.database)?;
        let (dialect, connection) = (database.dialect, database.connect().await?);
        // A dot may be part of the table's name, or of the schema's.
        let mut qualified = path.table.match_indices('.').map(|(dot, _)| TableName {
            schema: Some(path.table[..dot].to_owned()),
            name: path.table[dot + 1..].to_owned(),
        });
        let mut name = TableName { schema: None, name: path.table.clone() };
        loop {
            let error = match connection.describe(&name).await {
                Ok(table) => {
                    return Ok(Relation {
                        table: Arc::new(table),
                        dialect,
                        written: dialect.quote_table(&name),
                    });
                }
                Err(error) => error,
            };
            match qualified.next() {
                Some(next) if error.kind == ErrorKind::NoTable => name = next,
                _ => return Err(database.failed("read table", &path.table, error)),
            }
        }
    }
}

#[async_trait]
impl ExternalCatalog for JdbcCatalog {
    fn default_database(&self) -> Option<String> {
        Some(self.default_database.clone())
    }

    fn as_sync_target(&self) -> Option<&dyn SyncTarget> {
        Some(self)
    }

    async fn databases(&self) -> Result<Vec<String>, SqlError> {
        let (name, database) = (&self.default_database, self.database(&self.default_database)?);
        let Some(query) = database.dialect.find_databases() else { return Ok(vec![name.clone()]) };
        let found = database.connect().await?.query(query).await;
        let found = found.map_err(|error| database.failed("list the databases beside", name, error))?;
        Ok(found.into_iter().flatten().flatten().collect())
    }

    async fn tables(&self, name: &str) -> Result<Vec<String>, SqlError> {
        let database = self.database(name)?;
        let found = database.connect().await?.tables().await;
        let found = found.map_err(|error| database.failed("list the tables of", name, error))?;
        let listed = |table: TableName| match table.schema {
            Some(schema) => format!("{schema}.{}", table.name),
            None => table.name,
        };
        Ok(found.into_iter().map(listed).collect())
    }

    async fn lookup(&self, path: &TablePath) -> Result<Option<ExternalEntry>, SqlError> {
        // A table of the default schema is listed as `orders`, and may be named `public.orders`.
        let unqualified = path.table.split_once('.').map(|(_, last)| last);
        let is_named = |listed: &String| *listed == path.table || Some(listed.as_str()) == unqualified;
        if !self.has_database(&path.database).await?
            || !self.tables(&path.database).await?.iter().any(is_named)
        {
            return Ok(None);
        }
        let relation = self.describe(path).await?;
        let mut options = self.shared.clone();
        let own =
            [("connector", CONNECTOR), ("url", &self.url(&path.database)), ("table-name", &relation.written)];
        options.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let descriptor = TableDescriptor {
            path: path.clone(),
            columns: sql_type::columns(&relation.inferred()?)?,
            metadata: Vec::new(),
            partition_keys: Vec::new(),
            primary_key: relation.table.primary_key.clone(),
            options,
        };
        Ok(Some(ExternalEntry::Table(ExternalTable::new(descriptor))))
    }
}

#[async_trait]
impl SyncTarget for JdbcCatalog {
    fn is_source(&self, path: &TablePath, source: &TableDescriptor) -> bool {
        let option = |name: &str| source.options.get(name).map_or("", String::as_str);
        let (database, default_port) = match source.connector() {
            "postgres-cdc" if option(SYNCED_SCHEMA) != "public" => return false,
            "postgres-cdc" => (option("database-name"), ":5432"),
            _ => (option(SYNCED_SCHEMA), ":3306"),
        };
        let normalized = |address: &str| {
            address
                .trim_end_matches(':')
                .trim_end_matches(default_port)
                .to_lowercase()
                .replace("localhost", "127.0.0.1")
        };
        let address = self.server.split_once("//").map_or("", |(_, address)| address);
        database == path.database
            && normalized(address) == normalized(&format!("{}:{}", option("hostname"), option("port")))
    }

    async fn create_synced_table(&self, table: &TableDescriptor) -> Result<(), SqlError> {
        let dialect = self.database(&table.path.database)?.dialect;
        let columns =
            self.stored_types(&table.path).await?.definitions(table, &|name: &String| dialect.quote(name))?;
        let statement = format!("CREATE TABLE {} ({columns})", dialect.quote(&table.path.table));
        Ok(self.change_table(&table.path, "create table", &statement).await?)
    }

    async fn extend_table(&self, table: &TableDescriptor, columns: &[Column]) -> Result<(), SqlError> {
        let relation = self.describe(&table.path).await?;
        let dialect = relation.dialect;
        let types = self.stored_types(&table.path).await?;
        for column in columns {
            let name = dialect.quote(&column.name);
            let stored = types.column(column, table.primary_key.contains(&column.name))?;
            let clause = match table.columns.iter().any(|known| known.name == column.name) {
                true => dialect.alter_type(&name, &stored),
                false => format!("ADD {name} {stored} NULL"),
            };
            self.change_table(
                &table.path,
                "alter table",
                &format!("ALTER TABLE {} {clause}", relation.table.sql),
            )
            .await?;
        }
        Ok(())
    }
}
