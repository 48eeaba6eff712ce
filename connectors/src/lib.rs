//! Thalweg's sources and sinks, and the file systems and formats they use.
//!
//! A table's `connector` option selects the implementation. There are three kinds of callers:
//!
//! - The planner calls [`BuiltinConnectors`] through `thalweg_plan::Connectors`.
//! - A streaming task reads from a [`source::SourceReader`], and tasks write through [`sink::open`].
//! - The JobManager publishes the output with [`commit::commit`], or discards it with [`commit::abort`].
//!
//! Modules are listed in dependency order: each uses only those above it.

pub mod error;
mod outage;
mod random;
pub mod options;
pub mod keyring;
pub mod file_system;
pub mod format;
pub mod checkpoint_storage;
pub mod source;
pub mod lookup;
pub mod writer;
mod committable;
mod last_rows;
pub mod filesystem;
pub mod awaited;
pub mod numbered;
pub mod datagen;
pub mod nexmark;
pub mod kafka;
pub mod jdbc;
pub mod print;
pub mod blackhole;
pub mod builtin;
pub mod vocabulary;
mod not_null;
mod mutation;
pub mod sink;
pub mod commit;
pub mod leftovers;

pub use builtin::{BuiltinConnectors, ConnectorsConfig};
pub use error::Error;
