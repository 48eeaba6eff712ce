//! The data plane. A worker, the equivalent of Flink's TaskManager, receives tasks from the leader (the
//! leading JobManager), runs them on its compute threads, and moves rows between them.
//!
//! Commands arrive over the [`leader_link`], and the [`task_table`] turns them into [`task`]s. Tasks read and
//! write through the [`exchange`] and the connectors. Batches are never processed on the runtime that sends
//! heartbeats.

pub mod config;
pub mod tmp_dir;
pub mod wall_clock;
mod panic;
pub mod own_bytes;
mod wide_rows;
mod unnest;
pub mod with_schema;
pub mod runtime;
mod memory_shares;
mod spill_pool;
pub mod memory;
pub mod watermark;
pub mod counters;
mod cpu_time;
mod write_lease;
pub mod leader;
mod leader_tokens;
pub mod attempts;
mod packed_keys;
mod accumulator_adapter;
pub mod evaluate;
pub mod late_rows;
pub mod state;
mod expressions;
mod library;
mod match_recognize;
pub mod operator;
pub mod program;
pub mod exchange;
mod batch;
pub mod upsert;
pub mod task;
mod leftovers;
pub mod task_table;
mod reclaim;
pub mod ending;
mod backup_lease;
pub mod leader_link;
pub mod worker;

pub use config::WorkerConfig;
pub use leader_link::LeaderLink;
pub use worker::{Error, Worker};
