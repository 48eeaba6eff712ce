//! The streaming operators. Each one consumes batches and watermarks in order and emits to the next operator
//! in its chain.
//!
//! Operators are synchronous: the [`crate::task`] does all waiting for input and output. [`link`] defines the
//! operator traits, [`mod@build`] creates a vertex's operators, and [`chain`] runs them.
//!
//! Stateful operators share these building blocks:
//!
//! - [`key_table`] and [`row_store`] give keys and rows dense ids, often called numbers in the code.
//! - [`state_log`] records changes for incremental checkpoints.
//! - [`held_rows`] buffers rows until the watermark passes them, and [`progress`] tracks late rows.
//! - [`cold_rows`], [`cold_runs`] and [`keyed_runs`] hold spilled ("cold") state, and [`hot_keys`] decides
//!   what to evict. [`overflow`] decides when keyed state starts to spill.
//!
//! A row's weight is its multiplicity in the changelog; a negative weight retracts it. An operator's state
//! consists of numbered state tables, which are checkpointed in immutable batches called chunks.

pub mod link;
#[cfg(test)]
mod testing;
pub mod predicate;
pub mod keys;
pub mod changelog;
pub mod calc;
pub mod expand;
pub mod watermark_pace;
pub mod watermarks;
pub mod times;
pub mod sort_order;
pub mod late_rows;
pub mod assign_windows;
pub mod clock_time;
pub mod current_watermark;
pub mod progress;
pub mod cold_runs;
pub mod window_aggregate;
pub mod held_rows;
#[cfg(test)]
mod held_rows_tests;
pub mod session;
pub mod over;
pub mod sub_plan;
pub mod unnest;
pub mod within_windows;
#[cfg(test)]
mod within_windows_tests;
pub mod two_sides;
pub mod window_join;
#[cfg(test)]
mod window_join_tests;
pub mod marks;
pub mod row_store;
pub mod integer_keys;
pub mod key_table;
pub mod state_log;
pub mod expiry;
pub mod overflow;
pub mod hot_keys;
pub mod cold_rows;
pub mod keyed_runs;
pub mod interval_join;
#[cfg(test)]
mod interval_join_tests;
#[cfg(test)]
mod zset;
pub mod lookup_join;
pub mod temporal_join;
pub mod changelog_normalize;
pub mod over_partitions;
pub mod group_aggregate;
pub mod join;
pub mod top_n;
pub mod final_result;
pub mod chain;
pub mod build;

pub use chain::Chain;
pub use link::Element;
