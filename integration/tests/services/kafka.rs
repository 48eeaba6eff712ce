//! Tests the Kafka connectors against a real broker.

mod table;
mod formats;
mod source;
mod source_faults;
mod sink;
mod producer;
mod transactions;
mod expiry;
mod sql;
mod catalog;
mod waiting;
mod exactly_once;
