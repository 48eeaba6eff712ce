//! The `hbase-2.2` connector, with the table shape and the encodings of Flink's connector.
//!
//! This crate converts between Arrow and cells. `thalweg-hbase-client` talks to HBase.

#![forbid(unsafe_code)]

mod decimal;
mod encoder;
mod decoder;
mod shape;
mod options;
mod table;
mod key_ranges;
mod copy_check;
mod rows;
mod scan;
mod reader;
mod lookup;
mod sink;
mod inference;
mod connector;

pub use connector::HBaseConnector;
