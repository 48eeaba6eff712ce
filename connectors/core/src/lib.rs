//! What all connectors share: the [`Connector`] trait, options, errors, and the storage layer. This crate knows
//! no connector; it is given a [`ConnectorList`].
//!
//! There are three kinds of callers:
//!
//! - The planner calls a [`ConnectorRegistry`] through the `Connectors` trait.
//! - A streaming task reads from a [`source::SourceReader`], and tasks write through [`sink::open`].
//! - The JobManager publishes the output with [`commit::commit`], or discards it with [`commit::abort`].
//!
//! Modules are listed in dependency order: each uses only those above it.

pub mod error;
pub mod outage;
pub mod guarantees;
pub mod options;
pub mod keyring;
pub mod hosts;
pub mod storage;
pub mod checkpoint_storage;
pub mod locked_dir;
pub mod user_code;
pub mod provider;
pub mod throughput;
pub mod batch_limit;
mod fetch_interval;
pub mod source;
pub mod lookup;
pub mod writer;
pub mod committable;
pub mod last_rows;
pub mod lease;
pub mod condition;
mod environment;
pub mod hadoop_conf_dir;
pub mod metastore;
pub mod connector;
pub mod custom;
mod list;
mod mounted_buckets;
mod registry;
mod not_null;
pub mod sink;
pub mod commit;
pub mod leftovers;

pub use connector::Connector;
pub use environment::{ConnectorsConfig, Environment};
pub use error::Error;
pub use list::{ConnectorList, Entry};
pub use registry::ConnectorRegistry;
