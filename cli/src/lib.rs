//! The commands of the `thalweg` binary, and the [`Client`] that runs SQL from a Rust program.
//!
//! ```no_run
//! # async fn example() -> anyhow::Result<()> {
//! use thalweg::Client;
//!
//! let mut client = Client::embedded(Default::default()).await?;
//! let batches = client.sql("SELECT id, id * 2 FROM (VALUES (1), (2)) AS t (id)").await?;
//! assert_eq!(batches.iter().map(|batch| batch.num_rows()).sum::<usize>(), 2);
//! # Ok(())
//! # }
//! ```
//!
//! Modules are listed lowest first; a module uses only those above it.

pub mod resident;
pub mod large_buffers;
pub mod memory;
pub mod logging;
pub mod config;
pub mod output;
pub mod job_id;
mod schedules;
mod statistics;
pub mod connectors;
pub mod rows;
pub mod backend;
pub mod table_committer;
pub mod checkpoint_files;
pub mod shared_files;
mod catalog;
pub mod script_planner;
mod data_sensor;
pub mod embedded;
pub mod remote;
pub mod client;
pub mod report;
pub mod progress;
mod notices;
pub mod interrupt;
pub mod terminal;
pub mod runner;
pub mod shell;
mod courier;
mod server;
mod application;
pub mod yarn;
mod hosted;
mod container;
pub mod command;

pub use client::{Client, Execution};

/// Makes the manual's Rust example a test.
#[cfg(doctest)]
#[doc = include_str!("../../docs/getting-started.md")]
struct GettingStarted;
