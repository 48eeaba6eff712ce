//! The planner's interface to the catalog of an external system, such as a Hive metastore.
//!
//! A session looks up the tables that a statement names, anew for each statement. It lists databases and
//! tables only to show them, and to suggest a name after a miss.

use std::{collections::BTreeMap, fmt::Debug};

use async_trait::async_trait;
use thalweg_graph::{
    SqlError,
    function::Code,
    sql_error::SqlErrorCode,
    table::{Column, SinkDescriptor, TableDescriptor, TablePath},
};

use crate::partition_field::PartitionField;

/// The databases, tables and views of an external system.
#[async_trait]
pub trait ExternalCatalog: Debug + Send + Sync {
    /// Returns the database that `USE CATALOG` selects, if there is one.
    fn default_database(&self) -> Option<String>;

    /// Returns whether names of databases and tables are case-insensitive. They then arrive in lower case.
    fn ignores_case(&self) -> bool {
        false
    }

    /// Lists the names of the databases.
    async fn databases(&self) -> Result<Vec<String>, SqlError>;

    /// Returns whether a database exists.
    async fn has_database(&self, database: &str) -> Result<bool, SqlError> {
        Ok(self.databases().await?.iter().any(|name| name == database))
    }

    /// Returns whether a missing database is created along with its first table.
    fn creates_database_with_table(&self, _database: &str) -> bool {
        false
    }

    /// Lists the names of a database's tables and views.
    async fn tables(&self, database: &str) -> Result<Vec<String>, SqlError>;

    /// Lists the names of a database's views.
    async fn views(&self, _database: &str) -> Result<Vec<String>, SqlError> {
        Ok(Vec::new())
    }

    /// Returns a table or view, or `None` if it or its database does not exist.
    async fn lookup(&self, path: &TablePath) -> Result<Option<ExternalEntry>, SqlError>;

    /// Returns the class and jars of a Hive function, or `None` if it or its database does not exist.
    async fn function(&self, _path: &TablePath) -> Result<Option<Code>, SqlError> {
        Ok(None)
    }

    /// Returns what the system stores about a table, or about the partition with these values, if it can tell.
    async fn details(
        &self,
        _path: &TablePath,
        _partition: &BTreeMap<String, Option<String>>,
    ) -> Result<Option<TableDetails>, SqlError> {
        Ok(None)
    }

    /// Returns the catalog's DDL, if it has any.
    fn as_writable(&self) -> Option<&dyn WritableCatalog> {
        None
    }

    /// Returns the DDL that `sync_database` needs, if the catalog has it.
    fn as_sync_target(&self) -> Option<&dyn SyncTarget> {
        None
    }

    /// Returns what `CALL catalog.system.name(..)` can run.
    fn procedures(&self) -> &'static [Procedure] {
        &[]
    }

    /// Returns the job of one of the [`procedures`](Self::procedures). Changes nothing, because a call is also
    /// planned for `EXPLAIN` and after a failover.
    ///
    /// `arguments` has the given values as text, by parameter. See [`ParameterType`].
    async fn plan_call(
        &self,
        procedure: &str,
        _table: TableDescriptor,
        _arguments: BTreeMap<String, String>,
    ) -> Result<ProcedureJob, SqlError> {
        Err(SqlError::new(SqlErrorCode::Unsupported, format!("the catalog has no procedure `{procedure}`")))
    }
}

/// The DDL of an external catalog.
///
/// A name that is taken fails with [`SqlErrorCode::AlreadyExists`], and a missing one with
/// [`SqlErrorCode::UnknownTable`]. The session needs these codes for `IF NOT EXISTS` and `IF EXISTS`.
#[async_trait]
pub trait WritableCatalog: Send + Sync {
    /// Creates a database.
    async fn create_database(
        &self,
        name: &str,
        comment: Option<&str>,
        options: &BTreeMap<String, String>,
    ) -> Result<(), SqlError>;

    /// Drops a database. Fails unless it is empty.
    async fn drop_database(&self, name: &str) -> Result<(), SqlError>;

    /// Creates an empty table. Its options are those of the statement, and nothing has validated them.
    async fn create_table(&self, table: &ExternalTable) -> Result<(), SqlError>;

    /// Drops a table or view.
    async fn drop_table(&self, path: &TablePath) -> Result<(), SqlError>;

    /// Creates the table of a `CREATE TABLE AS`, which is dropped again if the query fails.
    async fn create_table_for_query(&self, table: &ExternalTable) -> Result<(), SqlError> {
        self.create_table(table).await
    }

    /// Sets options of a database.
    async fn alter_database(&self, name: &str, _options: &BTreeMap<String, String>) -> Result<(), SqlError> {
        Err(cannot_alter(name))
    }

    /// Changes the definition of a table.
    async fn alter_table(&self, path: &TablePath, _change: TableChange) -> Result<(), SqlError> {
        Err(cannot_alter(&path.to_string()))
    }
}

/// A catalog whose tables follow those of a database.
#[async_trait]
pub trait SyncTarget: Send + Sync {
    /// Returns whether `path` is the very table that `source` reads.
    fn is_source(&self, _path: &TablePath, _source: &TableDescriptor) -> bool {
        false
    }

    /// Creates a table with the columns and the key of `table`, whose options are empty.
    async fn create_synced_table(&self, table: &TableDescriptor) -> Result<(), SqlError>;

    /// Adds those of `columns` that `table` lacks, and widens the others to their types.
    async fn extend_table(&self, table: &TableDescriptor, columns: &[Column]) -> Result<(), SqlError>;
}

fn cannot_alter(name: &str) -> SqlError {
    let message = format!(
        "the catalog can create and drop only databases and tables: alter `{name}` with Hive or Spark"
    );
    SqlError::new(SqlErrorCode::Unsupported, message)
}

/// What `ALTER TABLE` does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TableChange {
    Rename(TablePath),
    Set(BTreeMap<String, String>),
    Reset(Vec<String>),
    /// The table as it is to be after `ADD`, `MODIFY`, `DROP` or `RENAME` of columns.
    Columns(Box<ExternalTable>),
}

/// The answers to `DESCRIBE FORMATTED` and `SHOW TBLPROPERTIES`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableDetails {
    pub rows: Vec<[String; 3]>,
    pub properties: BTreeMap<String, String>,
}

/// The boolean parameter by which a call says that its files are on the client's machine.
pub const LOCAL: &str = "local";

/// What a name stands for in an external catalog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExternalEntry {
    Table(ExternalTable),
    View(ExternalView),
}

/// A table that a catalog has found, or is to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExternalTable {
    /// A table that was found may have any connector. If it has no columns, that connector discovers them.
    pub descriptor: TableDescriptor,
    /// The whole `PARTITIONED BY` clause. The descriptor's partition keys leave out the transforms.
    pub partitioning: Vec<PartitionField>,
    pub comment: Option<String>,
    pub column_comments: BTreeMap<String, String>,
}

impl ExternalTable {
    /// Returns a table without comments or partition transforms.
    pub fn new(descriptor: TableDescriptor) -> Self {
        let partitioning = descriptor.partition_keys.iter().map(PartitionField::identity).collect();
        Self { descriptor, partitioning, comment: None, column_comments: BTreeMap::new() }
    }
}

/// A view that Hive or Spark has written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExternalView {
    /// `Hive` or `Spark`, by who wrote the view.
    pub dialect: thalweg_graph::options::SqlDialect,
    pub query: String,
    pub columns: Vec<Column>,
    /// The database of the query's unqualified table names.
    pub database: String,
    pub comment: Option<String>,
}

/// The signature of a procedure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Procedure {
    pub name: &'static str,
    /// The optional parameters. They follow the required `table`, which every procedure has.
    pub parameters: &'static [(&'static str, ParameterType)],
}

/// The type of a procedure's parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterType {
    Text,
    Integer,
    Boolean,
    /// Arrives as milliseconds since the Unix epoch.
    Timestamp,
    /// Each entry arrives as an argument `<parameter>.<key>`.
    Map,
    /// An array of strings. Each element becomes the argument `name.index`, counted from 0.
    List,
}

/// A batch job that copies all rows of `source` to `sink`. Without a source, the sink's commit does the work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProcedureJob {
    pub source: Option<TableDescriptor>,
    pub sink: SinkDescriptor,
}
