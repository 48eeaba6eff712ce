//! The `kafka` and `upsert-kafka` connectors, which read and write topics as tables.
//!
//! They use the `krafka` client. See `docs/internals/decisions/0006-kafka-client.md` for the reasons.

mod properties;
mod client;
pub mod options;
mod metadata;
mod columns;
mod topics;
mod creation;
mod offsets;
mod progress;
mod rows;
mod dead_letters;
mod poller;
mod reader;
mod table;
pub mod sink;

pub use self::{
    progress::{Progress, progress},
    reader::open_reader,
    table::{KafkaTable, open},
};

use thalweg_graph::table::TableDescriptor;
use thalweg_plan::changes::Changes;

use self::{
    columns::RecordSchemas,
    options::{Guarantee, KafkaOptions},
};
use crate::error::Result;

/// Returns the local TLS files that the table references, for the path allowlist check.
pub fn files_of(table: &TableDescriptor) -> impl Iterator<Item = &str> {
    FILES.iter().filter_map(|name| table.options.get(*name)).map(String::as_str)
}

const FILES: [&str; 3] =
    ["properties.ssl.ca.location", "properties.ssl.certificate.location", "properties.ssl.key.location"];

/// Validates a table's options and columns without connecting.
pub fn check(table: &TableDescriptor) -> Result<()> {
    let options = KafkaOptions::of(table)?;
    metadata::check(table)?;
    RecordSchemas::of(table, &options).map(|_| ())
}

/// Returns the table's changelog mode, which is the same for reading and writing.
pub fn changes(table: &TableDescriptor) -> Result<Changes> {
    let options = KafkaOptions::of(table)?;
    Ok(match options.value.format.is_changelog() {
        true => Changes::All,
        false if options.is_upsert() => Changes::Upsert,
        false => Changes::Append,
    })
}

/// Returns whether rows are written to the table in transactions.
pub fn is_transactional(table: &TableDescriptor) -> Result<bool> {
    Ok(KafkaOptions::of(table)?.guarantee == Guarantee::ExactlyOnce)
}

/// Returns whether `scan.bounded.mode` gives the table a stop offset.
pub fn is_bounded(table: &TableDescriptor) -> Result<bool> {
    Ok(KafkaOptions::of(table)?.bounded.is_some())
}
