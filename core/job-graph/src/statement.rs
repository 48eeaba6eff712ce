//! The description of a parsed SQL statement: what it does, what it reads and what it writes.
//!
//! The parser of the statement's dialect makes it without a catalog, so names are as the statement spells
//! them. The scheduler and the clients use it instead of looking at SQL text.

use std::collections::BTreeSet;

/// The parts of a dotted name, without quotes. A path is a name with one part.
pub type ObjectName = Vec<String>;

/// What a statement does, in terms that are the same for all dialects.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Description {
    pub action: Action,
    /// Whether it is in HiveQL or Spark SQL, where the case of a name does not matter.
    pub is_hiveql: bool,
    /// Its text with the values of Hive's variables, if it has any. Never show it: a value may be a secret.
    pub substituted: Option<String>,
    /// The tables and views that it needs and does not write.
    pub reads: Vec<ObjectName>,
    pub writes: Vec<Write>,
    /// The last part of every name outside its string literals. This includes the functions, models and
    /// parameters that it uses, but also columns and keywords.
    pub names: BTreeSet<String>,
    /// Those of `names` that follow a keyword such as `TABLE`. The statement need not declare them, as
    /// `ANALYZE TABLE t` shows.
    pub object_names: BTreeSet<String>,
    /// The source of `LOAD DATA` or `move_path`. That of a command is unknown.
    pub moved_files: AffectedFiles,
    /// The argument of `delete_path`.
    pub deleted_files: AffectedFiles,
    /// Whether it writes the rows of a query, unlike `DELETE`, `UPDATE`, `MERGE` and `LOAD DATA`.
    pub is_insert: bool,
    /// Whether a second execution may change its table further, as `SET n = n + 1` does. False for an insert.
    pub is_cumulative: bool,
    pub ownership: Ownership,
}

/// Whether a `DROP` of the table that a statement creates removes its rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ownership {
    /// The table is a catalog's, or the statement creates none.
    #[default]
    Managed,
    /// The statement only declares a table that has a connector.
    External,
    /// It depends on the catalog, or on the source of `LIKE`.
    Unknown,
}

/// The files that a statement removes from their place.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum AffectedFiles {
    #[default]
    None,
    /// A path, which may be a glob.
    Path(String),
    /// The statement runs a command, or computes the path.
    Unknown,
}

/// The kind of a statement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Action {
    Query,
    /// `SHOW`, `DESCRIBE`, `EXPLAIN` and others that return rows without a job.
    Show,
    /// Changes the rows or the partitions of tables.
    Write,
    /// `CREATE` or `ALTER`. In HiveQL, any DDL is either this or [`Drop`](Self::Drop).
    Define,
    Drop,
    Use,
    /// Sets or resets the option with this name.
    Set(String),
    /// Resets all options.
    Reset,
    /// Runs a procedure, a command or a file operation. What it changes is not known.
    Call,
    If,
    Else,
    EndIf,
    #[default]
    Other,
}

/// A change to a table, view, function or model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    pub target: ObjectName,
    pub mode: WriteMode,
}

/// How a statement changes its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteMode {
    /// Adds rows, and may add them again in a second execution.
    Append,
    /// `UPDATE` or `MERGE`.
    Update,
    /// Overwrites or deletes rows, so that a second execution does no harm.
    Overwrite,
    /// `CREATE OR REPLACE TABLE .. AS`.
    Recreate,
    /// Changes the definition or the list of partitions. `CREATE TABLE .. AS` has a second write for its rows.
    Ddl,
}

impl Write {
    /// Returns the target's name without its catalog and database.
    pub fn name(&self) -> &str {
        self.target.last().map_or("", String::as_str)
    }
}
