//! Apache Iceberg tables, in REST, Hive and Hadoop catalogs.
//!
//! This crate reads and writes the metadata, and `thalweg-files` reads and writes the data files.
//! docs/internals/decisions/0054 gives the reasons.
//!
//! Modules are listed in dependency order: each uses only those above it.

#![forbid(unsafe_code)]

mod spec;
mod manifest;
mod s3;
mod options;
mod storage;
mod catalog;
mod table;
mod pin;
mod position_deletes;
mod delete_index;
mod compaction;
mod expiry;
mod scan;
mod operation;
mod commit;
mod definition;
mod evolution;
mod sink;
mod procedures;
mod sql_catalog;
mod connector;
#[cfg(test)]
mod tests;

pub use connector::IcebergConnector;
