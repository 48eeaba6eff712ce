//! The `jdbc` connector: PostgreSQL tables, with the options of Flink's JDBC connector but no Java.
//!
//! `session` connects and `relation` fetches a table's columns. On top of them, `table` and `reader` scan,
//! `lookup` fetches rows by key, `sink` writes, and `mutation` deletes and updates. `types`, `decode` and
//! `encode` map values to PostgreSQL's binary wire format.

#![forbid(unsafe_code)]

mod error;
mod url;
mod options;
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
mod sink;
mod mutation;
mod connector;

pub use connector::JdbcConnector;
