//! The `kafka` and `upsert-kafka` connectors, which read and write topics as tables.
//!
//! They use the `krafka` client. See `docs/internals/decisions/0006-kafka-client.md` for the reasons.

#![forbid(unsafe_code)]

mod error;
mod versions;
mod jaas;
mod kerberos;
mod oauth;
mod known_properties;
mod properties;
mod tls;
mod relay;
mod confluent;
mod access;
mod format;
mod options;
mod inference;
mod client;
mod log;
mod metadata;
mod columns;
mod topics;
mod creation;
mod offsets;
mod position;
mod progress;
mod rows;
mod dead_letters;
mod group_offsets;
mod poller;
mod groups;
mod reader;
mod table;
pub mod sink;
mod connector;

pub use connector::KafkaConnector;
