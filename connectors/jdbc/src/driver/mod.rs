//! The traits through which the connector talks to a database: a [`Driver`] connects, and a [`Connection`]
//! moves rows. The `dialect` module has the half that needs no I/O.
//!
//! A driver neither retries nor names the table or the server in an error. The `session` module does both.

pub mod change_log;

use std::{path::Path, sync::Arc, time::Duration};

use arrow::{
    array::{ArrayRef, RecordBatch},
    datatypes::{Schema, SchemaRef},
};
use async_trait::async_trait;
use futures::stream::BoxStream;
use thalweg_plan::functions::zone::Zone;

use self::change_log::{ChangeBuffer, ChangeLog, OpenLog};
use crate::schema::{Column, Mapped, Table, TableName, Target};

pub type DriverResult<T> = Result<T, DriverError>;

/// A failure of the database, of the connection, or of converting a value.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct DriverError {
    pub kind: ErrorKind,
    /// The server's text, or the driver's. It names the column if that is known, and has no secret.
    pub message: String,
}

impl DriverError {
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }
}

/// What the connector does about a [`DriverError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// A retry on a new connection may succeed: the server is unreachable, starting, stopping or out of
    /// resources, or the transaction lost a deadlock or timed out waiting for a lock.
    Transient,
    /// The user or the password is wrong.
    Login,
    /// The user lacks a privilege.
    Denied,
    /// The table does not exist.
    NoTable,
    /// Anything else, such as a rejected value or an untrusted certificate.
    Permanent,
}

/// The options beside `url` that say how to connect.
#[derive(Debug, Clone, Copy)]
pub struct ConnectOptions<'a> {
    /// Overrides the user in the URL.
    pub user: Option<&'a str>,
    /// Overrides the password in the URL.
    pub password: Option<&'a str>,
    /// `connection.max-retry-timeout`. A driver may take it as the time after which a silent peer is dead.
    pub timeout: Duration,
    /// The job's time zone, in which a writer converts between instants and local times.
    pub zone: Zone,
}

/// The address of one database, with the credentials and settings to connect to it.
#[async_trait]
pub trait Driver: Send + Sync {
    /// Returns `host:port`, for messages.
    fn server(&self) -> String;

    /// Returns every `host:port` that `connect` may try, with commas between them.
    fn addresses(&self) -> String {
        self.server()
    }

    /// Returns the user's name, for messages.
    fn user(&self) -> &str;

    /// Returns the local files that the URL names. They are checked against the allowlist before `connect`.
    fn files(&self) -> Vec<&Path>;

    /// Makes one attempt to connect. The caller may drop the future at any time.
    async fn connect(self: Arc<Self>) -> DriverResult<Box<dyn Connection>>;
}

/// A query of one split.
#[derive(Debug, Clone)]
pub struct Select {
    pub table: Arc<Table>,
    /// One for each field of `schema`. There may be none, as for `COUNT(*)`.
    pub columns: Vec<Mapped>,
    /// The schema of the batches.
    pub schema: SchemaRef,
    /// SQL conditions that must all hold.
    pub conditions: Vec<String>,
    /// The scan may stop after this many rows.
    pub limit: Option<usize>,
    /// The most rows in a batch. A batch also ends once it holds [`BATCH_BYTES`].
    pub batch_rows: usize,
    /// Whether an unchanged table must yield its rows in the same order again.
    pub is_resumable: bool,
    /// The driver may read through this many connections, but only if they share one snapshot.
    pub connections: usize,
    /// Conditions of which each row meets exactly one. The driver may read each through its own connection.
    pub ranges: Vec<String>,
    /// The quoted columns of the primary key, if the rows must be sorted by it.
    pub order: Vec<String>,
    /// Whether the values are copied to another table, and must not be rounded.
    pub is_copy: bool,
    /// Whether every value is copied to another table, so that none may be read as NULL.
    pub copies_all_rows: bool,
    /// Whether the types were inferred. A declared type asks for a conversion, even one that loses values.
    pub is_inferred: bool,
}

/// What an error says about a column that a copy would round.
pub const ROUNDED: &str = "has a number with more decimals than the inferred type, which a copy would lose; \
                           declare the column STRING to keep them, or DECIMAL to round";

/// The size at which a scan ends a batch, so that large cells do not fill the memory.
pub const BATCH_BYTES: usize = 8 << 20;

impl Select {
    /// Returns the query for all rows of these columns, whose types were declared.
    pub fn of(table: &Arc<Table>, columns: Vec<Mapped>, batch_rows: usize) -> Self {
        let mut select = Self {
            table: Arc::clone(table),
            columns,
            schema: Arc::new(Schema::empty()),
            conditions: Vec::new(),
            limit: None,
            batch_rows,
            is_resumable: false,
            connections: 1,
            ranges: Vec::new(),
            order: Vec::new(),
            is_copy: false,
            copies_all_rows: false,
            is_inferred: false,
        };
        select.fit_schema();
        select
    }

    /// Sets `schema` to the fields of `columns`.
    pub fn fit_schema(&mut self) {
        let fields: Vec<_> = self.columns.iter().map(|mapped| Arc::clone(&mapped.field)).collect();
        self.schema = Arc::new(Schema::new(fields));
    }

    /// Returns ` WHERE a AND b`, or nothing if there are no conditions.
    pub fn where_clause(&self) -> String {
        match &self.conditions[..] {
            [] => String::new(),
            all => format!(" WHERE {}", all.join(" AND ")),
        }
    }
}

/// An open connection.
///
/// Rules:
///
/// - Outside of [`begin`](Self::begin) and [`commit`](Self::commit), each call commits by itself.
/// - Dropping the connection closes it, even during a call, and so rolls its transaction back.
/// - After an error the caller rolls back or drops the connection.
/// - Only [`lookup`](Self::lookup) is called concurrently. A driver may serve such calls one by one.
/// - A write never truncates or replaces a value: a value that does not fit is an error.
/// - A write takes any number of rows, but at least one. The caller wraps it in a transaction, so the driver
///   may send several statements. It returns the number of bytes that it sent.
#[async_trait]
pub trait Connection: Send + Sync {
    /// Runs one statement, and returns the number of rows that it matched, whether or not their values
    /// changed.
    async fn execute(&self, sql: &str) -> DriverResult<u64>;

    /// Runs a query that returns few rows, and returns their values as text. Integers are plain digits.
    async fn query(&self, sql: &str) -> DriverResult<Vec<Vec<Option<String>>>>;

    /// Begins a transaction. Its writes must see the rows that others have committed up to each statement.
    async fn begin(&self) -> DriverResult<()>;

    /// Begins a transaction that may run `Dialect::clear`.
    async fn begin_to_clear(&self) -> DriverResult<()> {
        self.begin().await
    }

    async fn commit(&self) -> DriverResult<()>;

    async fn rollback(&self) -> DriverResult<()>;

    /// Describes a table or view, or fails with [`ErrorKind::NoTable`]. It must work for a user who may only
    /// read the table, and for one who may only insert into it.
    async fn describe(&self, table: &TableName) -> DriverResult<Table>;

    /// Describes the columns of a subquery with its alias, without reading its rows. All are nullable.
    async fn describe_subquery(&self, subquery: &str) -> DriverResult<Vec<Column>>;

    /// Lists the tables and views that a catalog shows. Those of the current schema have no `schema`.
    async fn tables(&self) -> DriverResult<Vec<TableName>>;

    /// Streams the rows of one snapshot in batches that are not empty, and holds only a few batches in
    /// memory. A NULL in a field that is not nullable, or a value that does not fit, is an error that names
    /// the column.
    async fn scan(
        self: Box<Self>,
        select: Select,
    ) -> DriverResult<BoxStream<'static, DriverResult<RecordBatch>>>;

    /// Returns the rows of `select` whose `key` columns equal one row of `values`, each once. It may return
    /// further rows, as under a collation that ignores case. The keys are distinct and have no NULL, and
    /// `select` has no conditions or limit.
    async fn lookup(
        &self,
        select: &Select,
        key: &[Mapped],
        values: &[ArrayRef],
    ) -> DriverResult<Vec<RecordBatch>>;

    /// Tests whether calls of `lookup` may overlap. If not, the test may have closed the connection.
    async fn takes_concurrent_lookups(&self) -> bool {
        true
    }

    /// Opens the database's log, and keeps this connection for its queries.
    async fn open_log(self: Box<Self>, _request: OpenLog<'_>) -> DriverResult<Box<dyn ChangeLog>> {
        Err(DriverError::new(ErrorKind::Permanent, "the log of this database cannot be read"))
    }

    /// Checks that the log can be opened and read, and leaves nothing on the server.
    async fn check_log(self: Box<Self>, request: OpenLog<'_>) -> DriverResult<()> {
        self.open_log(request).await?.read(true, &mut ChangeBuffer::default()).await.map(drop)
    }

    /// Drops a replication slot once no connection uses it. With `server`, it does so only in that cluster.
    /// Returns whether it has.
    async fn drop_slot(&self, _name: &str, _server: Option<&str>) -> DriverResult<bool> {
        Ok(false)
    }

    /// Inserts `rows`, which have the target's columns.
    async fn insert(&self, target: &Target, rows: &RecordBatch) -> DriverResult<u64>;

    /// Inserts `rows`, or updates the rows with the same keys. The keys are distinct and sorted.
    async fn upsert(&self, target: &Target, rows: &RecordBatch) -> DriverResult<u64>;

    /// Deletes the rows with these `keys`, which have the target's key columns. A key may be absent.
    async fn delete(&self, target: &Target, keys: &RecordBatch) -> DriverResult<u64>;
}
