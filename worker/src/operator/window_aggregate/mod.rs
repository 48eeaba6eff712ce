//! Aggregation over tumbling, hopping and cumulating windows. Rows are aggregated once per pane (Flink's
//! slice), and a window merges its panes when it fires.
//!
//! [`WindowAggregate`] fires the windows, and [`LocalWindowAggregate`] optionally pre-aggregates before the
//! exchange. `kernel` evaluates the expressions, `table` holds accumulators by key, `pane` adds checkpointing
//! to a table, `merging` compacts spilled panes, and `sliding` reuses what overlapping windows share.

mod distinct;
mod firing;
mod global;
mod kernel;
mod local;
mod merging;
mod pane;
mod sliding;
mod sliding_distinct;
#[cfg(test)]
mod sliding_tests;
mod table;
#[cfg(test)]
mod tests;
mod totals;

pub use global::WindowAggregate;
pub use kernel::{Input, Kernel};
pub use local::LocalWindowAggregate;
