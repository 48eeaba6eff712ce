//! The `filesystem` connector: tables stored as directories of files.
//!
//! `table` plans scans, `reader` runs them, `watched` reads a directory continuously and `sink` writes. All
//! of them access storage through the `file_system` module.

pub mod partition;
pub mod partition_time;
pub mod options;
pub mod metadata;
mod pruning;
pub mod files;
pub mod splits;
mod digest;
pub mod bucket;
mod statistics;
pub mod table;
pub(crate) mod discover;
mod parquet_files;
pub(crate) mod many_files;
pub mod filtered_scan;
pub(crate) mod dead_letters;
mod skipping;
pub mod reader;
pub mod watched;
pub mod sink;
pub(crate) mod table_folder;
pub(crate) mod mutation;
