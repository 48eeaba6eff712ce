//! The `jdbc` connector: PostgreSQL tables, with the options of Flink's JDBC connector but no Java.
//!
//! `session` connects and `relation` fetches a table's columns. On top of them, `table` and `reader` scan,
//! `lookup` fetches rows by key, `sink` writes, and `mutation` deletes and updates. `types`, `decode` and
//! `encode` map values to PostgreSQL's binary wire format.

mod url;
pub mod options;
mod tls;
mod session;
mod types;
mod relation;
mod filter;
mod decode;
mod encode;
mod reader;
mod table;
mod lookup;
pub mod sink;
pub(crate) mod mutation;

pub use self::{lookup::JdbcLookup, reader::open, table::JdbcTable};

use thalweg_graph::table::TableDescriptor;
use thalweg_plan::changes::Changes;

use self::options::JdbcOptions;
use crate::error::Result;

/// Validates a table's options and column types without connecting.
pub fn check(table: &TableDescriptor) -> Result<()> {
    JdbcOptions::of(table)?;
    types::check(table)
}

/// Returns the local file that the table references (`sslrootcert`), for the path allowlist check.
pub fn file_of(table: &TableDescriptor) -> Result<Option<String>> {
    let file = JdbcOptions::of(table)?.url.authorities;
    Ok(file.map(|file| file.display().to_string()))
}

/// Returns the changelog mode that the sink accepts: upserts with a primary key, and appends without one.
pub fn changes(table: &TableDescriptor) -> Changes {
    if table.primary_key.is_empty() { Changes::Append } else { Changes::Upsert }
}
