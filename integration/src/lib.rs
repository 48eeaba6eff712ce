//! Support code for integration tests and benchmarks: test data, reference answers, real services, clusters
//! of processes, fault drills, and checks that both test targets run.
//!
//! Modules are listed in dependency order. Each may use only those listed before it.

// A panic fails the test.
#![allow(clippy::unwrap_used)]

pub mod checkout;
pub mod cache;
pub mod random;
pub mod docs;
pub mod statistics;
pub mod comparison;
pub mod expect;
pub mod logs;
pub mod nexmark;
pub mod tpch;
pub mod tpch_data;
pub mod http;
pub mod web_hdfs;
pub mod namespaces;
pub mod service;
pub mod opensearch;
pub mod hadoop;
#[cfg(feature = "drivers")]
pub mod kafka;
pub mod object_stores;
pub mod certificates;
pub mod receivers;
pub mod wait;
pub mod flume;
#[cfg(feature = "drivers")]
pub mod schema_registry;
pub mod binary;
pub mod node;
pub mod processes;
pub mod deployment;
pub mod conformance;
#[cfg(feature = "drivers")]
pub mod jdbc;
#[cfg(feature = "drivers")]
pub mod postgres;
#[cfg(feature = "drivers")]
pub mod mysql;
#[cfg(feature = "all-drivers")]
pub mod oracle_db;
#[cfg(feature = "all-drivers")]
pub mod mongodb;
pub mod tpch_check;
pub mod local_tables;
pub mod full_disk;
pub mod catalog;
pub mod schedule_commands;
pub mod alerts;
pub mod tls;
pub mod yarn;
pub mod hbase;
pub mod mesos;
pub mod kubernetes;
pub mod batch_drill;
pub mod stream_drill;
#[cfg(feature = "drivers")]
pub mod upsert_drill;
pub mod quorum_drill;
pub mod schedule_drill;
pub mod folder_drill;
pub mod network_drill;
#[cfg(feature = "drivers")]
pub mod exactly_once;
pub mod drill_jobs;
pub mod yarn_drill;
pub mod container_drill;

// Only the tests use these. Cargo.toml says why they are no dev-dependencies.
use {insta as _, jsonschema as _, proptest as _, sqllogictest as _};
