//! The trait through which the CDC connectors read a database's log, and the chunks of its tables.
//!
//! A driver decodes changed rows into the columns of a scan, so that a value is the same from the log and from the
//! snapshot. The `cdc` module decides which changes are emitted.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::guarantees::LossPolicy;
use thalweg_plan::functions::zone::Zone;
use tokio::sync::watch;

use super::{DriverResult, Select};
use crate::schema::{Mapped, TableName};

/// How often a driver asks the server whether a transaction has ended.
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What an error says after the name of a table.
pub const TRUNCATED: &str = "has lost rows by `TRUNCATE` or with a partition, and the log does not say which: empty the \
                             job's sinks and start it without state, and ask the table's owner to use `DELETE`";
pub const REPLACED: &str = "was dropped, renamed or replaced, as in an online schema change: unless its rows are \
                            the same, start the job without state";

/// Returns what an error says after the name of a table whose column may have other values.
pub fn converted(column: &str) -> String {
    format!(
        "may have values in `{column}` that `ALTER TABLE` has converted, and the log does not have them: unless they \
         are the same, start the job without state"
    )
}

/// Stands for the number of rows among the names of columns, none of which is empty.
pub const ROW_COUNT: &str = "";

/// The text of each column of a primary key. Binary values are hexadecimal, and instants are microseconds.
pub type KeyText = Vec<String>;

/// An open log, with a second connection for queries.
///
/// Rules:
///
/// - It returns whole, committed transactions, in the order of their commits.
/// - A row that a query has seen is in the log before the next [`mark_end`](Self::mark_end).
/// - A transaction may be in the log before queries see it. [`await_visible`](Self::await_visible) ends that.
/// - After an error, or a dropped call, the caller drops the log.
#[async_trait]
pub trait ChangeLog: Send {
    /// Reads one event. It decodes the rows of captured tables, and records each in `changes`.
    async fn read(&mut self, may_wait: bool, changes: &mut ChangeBuffer) -> DriverResult<LogEvent>;

    /// Returns the rows that were decoded since the last call, with the columns of the table's `select`.
    fn take_rows(&mut self, table: usize) -> DriverResult<Option<RecordBatch>>;

    /// Returns the position after the last whole transaction.
    fn position(&self) -> LogPosition;

    /// Remembers where the log now ends.
    async fn mark_end(&mut self) -> DriverResult<()>;

    fn has_reached_mark(&self) -> bool;

    /// Waits until queries see the transactions that were read.
    async fn await_visible(&mut self, withheld: WithheldChanges) -> DriverResult<()>;

    /// Runs a query with a limit, and returns its first batch and whether further rows were left out.
    async fn read_chunk(&mut self, select: &Select) -> DriverResult<(Option<RecordBatch>, bool)>;

    /// Returns the expression of each key column and of its text, which compare as `ORDER BY` sorts. Two such
    /// literals also compare in that way.
    fn key_operands(&self, table: usize, key: &KeyText) -> Vec<(String, String)>;

    /// Runs a query that returns few rows, and returns their values as text.
    async fn query(&mut self, sql: &str) -> DriverResult<Vec<Vec<Option<String>>>>;

    /// Returns how much of its log the server keeps for this reader, as of the last look.
    fn held_bytes(&self) -> Option<u64> {
        None
    }

    /// Returns the columns whose values `ALTER TABLE` may have changed since the last call, each with its table.
    /// [`ROW_COUNT`] is among them if a partition may have been truncated.
    fn take_rewritten(&mut self) -> Vec<(usize, String)> {
        Vec::new()
    }

    /// Returns whether the log must be opened again to read the table that now has this one's name.
    fn is_replaced(&self, _table: usize) -> bool {
        false
    }

    /// Converts the columns that the driver has read in another type than the declared one.
    fn with_declared_types(&self, _table: usize, rows: RecordBatch) -> DriverResult<RecordBatch> {
        Ok(rows)
    }
}

/// What [`ChangeLog::read`] has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogEvent {
    WithinTransaction,
    /// The end of a transaction, or a heartbeat between two.
    BetweenTransactions,
    /// The next event has not arrived.
    CaughtUp,
}

/// Changes that were read and not emitted, because a later chunk is expected to have them.
#[derive(Debug, Default)]
pub struct WithheldChanges {
    pub transactions: Vec<u32>,
    /// The table and the key of one of the latest.
    pub last_key: Option<(usize, KeyText)>,
}

/// The arguments for opening a log.
pub struct OpenLog<'a> {
    /// The driver appends the key's columns to each `select` that needs them, and sets `key_columns`.
    pub tables: &'a mut [CapturedTable],
    /// `None` if the job starts without state.
    pub restored: Option<&'a LogPosition>,
    pub settings: &'a LogSettings,
    /// The offset up to which the log will not be read again.
    pub confirmed: watch::Receiver<u64>,
}

/// The options that all tables of one log share.
#[derive(Debug, Clone)]
pub struct LogSettings {
    pub start: LogStart,
    /// `slot.name`.
    pub slot: Option<String>,
    /// The name of a slot that only this job uses.
    pub default_slot: String,
    pub publication: String,
    /// Whether the job may create the publication and add tables to it.
    pub may_publish: bool,
    /// The first id of `server-id`.
    pub server_id: Option<u32>,
    /// `tables-without-triggers`.
    pub without_triggers: Vec<TableName>,
    pub takes_checkpoints: bool,
    pub timeout: Duration,
}

/// Where a job without state begins to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogStart {
    Latest,
    Earliest,
    /// The position that the slot has stored.
    Committed,
    Offset {
        file: String,
        offset: u64,
    },
    AfterGtids(String),
    /// Milliseconds since the Unix epoch.
    Timestamp(u64),
}

/// A table in the database that a declared table reads.
#[derive(Clone)]
pub struct CapturedTable {
    /// Tells it apart from the other captured tables, also after a restore.
    pub id: String,
    /// Its `schema` is set.
    pub name: TableName,
    /// The query for all rows.
    pub select: Select,
    /// Whether a part of its snapshot is still to be read.
    pub needs_snapshot: bool,
    /// The number of columns at the end of `select` that hold the key. Zero if it cannot be read in chunks.
    pub key_columns: usize,
    /// Whether an update needs no old row, and a delete only its key.
    pub is_upsert: bool,
    /// Whether the job reads all its columns, and is planned again when they change.
    pub is_synced: bool,
    /// `server-time-zone`.
    pub zone: Option<Zone>,
    pub policy: LossPolicy,
}

impl CapturedTable {
    /// Appends the columns by which chunks are read. Their fields have the quoted names.
    pub fn add_key(&mut self, key: Vec<Mapped>) {
        self.key_columns = key.len();
        self.select.order = key.iter().map(|mapped| mapped.field.name().clone()).collect();
        self.select.columns.extend(key);
        self.select.fit_schema();
    }

    pub fn key(&self) -> &[Mapped] {
        &self.select.columns[self.select.columns.len() - self.key_columns..]
    }
}

/// Where a log is resumed. Checkpoints store it as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    /// Identifies the server or cluster whose log the offset belongs to.
    pub server: String,
    /// The binlog file, or the replication slot.
    pub name: String,
    /// The byte in the binlog file, or the LSN.
    pub offset: u64,
    /// The transactions that were read, which identify the position on any server.
    pub gtids: Option<String>,
    /// What each captured table looked like at this position, by its id.
    pub tables: Arc<BTreeMap<String, TableDefinition>>,
}

/// What a driver needs to recognise and decode the changes of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableDefinition {
    /// PostgreSQL's id of the table.
    pub oid: u32,
    /// The ids of its partitions in PostgreSQL.
    pub partitions: Vec<u32>,
    /// All columns, in the order of a binlog's rows, which have no names. In PostgreSQL, those of an enum, with
    /// its labels as their type.
    pub columns: Vec<ColumnDefinition>,
    /// Whether the columns were described at a later position than the one from which the log was read.
    pub is_assumed: bool,
    /// How many of the table's next DDL statements those columns already reflect.
    #[serde(default, skip_serializing_if = "is_default")]
    pub applied_statements: u32,
    /// PostgreSQL's columns. Its log has no DDL, so they are compared with the catalog.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<PgAttribute>,
    /// The `relfilenode` of the table and of each partition, by id. Rewriting the rows changes it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<u32, u32>,
    /// `None` unless the publication has all of the table's changes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub publication: Option<PgPublication>,
}

/// What tells whether a publication has been the same for a table all along.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PgPublication {
    /// The transaction that has last set its options or its owner.
    pub xmin: u32,
    pub owner: u32,
    /// The id of the row that adds the table or its schema. It is 0 with `FOR ALL TABLES`.
    pub entry: u32,
}

/// A row of `pg_attribute`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PgAttribute {
    pub name: String,
    pub number: i32,
    pub type_id: u32,
    pub modifier: i32,
    /// The transaction that has last altered the column.
    pub xmin: u32,
    /// Whether older rows lack the column's default. Any rewrite of the table clears that, and so changes `xmin`.
    #[serde(default)]
    pub has_missing: bool,
}

/// A column as the server has described it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnDefinition {
    pub name: String,
    /// Empty after `ALTER TABLE`, until the column has been described again.
    pub type_name: String,
    pub collation: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_nullable: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_auto_increment: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Flink's `RowKind`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowKind {
    Insert,
    UpdateBefore,
    UpdateAfter,
    Delete,
}

impl RowKind {
    pub fn adds_row(self) -> bool {
        matches!(self, Self::Insert | Self::UpdateAfter)
    }
}

/// What a log says of a changed row beside its values.
#[derive(Debug, Clone, Copy)]
pub struct RowChange {
    pub kind: RowKind,
    /// Milliseconds since the Unix epoch, or 0 for a row of the snapshot.
    pub time_ms: i64,
    /// PostgreSQL's id of the transaction.
    pub transaction: u32,
}

/// What was read from a log and has not been passed on.
#[derive(Debug, Default)]
pub struct ChangeBuffer {
    /// The changes of each table, in the order of the tables' first changes.
    pub tables: Vec<(usize, Vec<RowChange>)>,
    pub rows: usize,
    pub bytes: usize,
    /// The tables that have changed in a way that the log has no rows for, each with the reason.
    pub losses: Vec<(usize, String)>,
    /// The tables that may have been created.
    pub created: Vec<TableName>,
    /// The tables whose columns or keys may have changed.
    pub altered: Vec<usize>,
}

impl ChangeBuffer {
    /// Records a row that the driver has decoded from so many bytes.
    pub fn record(&mut self, table: usize, change: RowChange, bytes: usize) {
        self.rows += 1;
        self.bytes += bytes;
        match self.tables.iter_mut().rev().find(|(known, _)| *known == table) {
            Some((_, changes)) => changes.push(change),
            None => self.tables.push((table, vec![change])),
        }
    }
}
