//! Aggregation over tumbling, hopping and cumulating windows. Rows are aggregated once per pane (Flink's
//! slice), and a window merges its panes when it fires.
//!
//! [`WindowAggregate`] fires the windows, and [`LocalWindowAggregate`] optionally pre-aggregates before the
//! exchange. `kernel` evaluates the expressions, `table` holds accumulators by key, `pane` adds checkpointing
//! to a table, and `merging` compacts spilled panes.

mod global;
mod kernel;
mod local;
mod merging;
mod pane;
mod table;
#[cfg(test)]
mod tests;

pub use global::WindowAggregate;
pub use kernel::{Input, Kernel};
pub use local::LocalWindowAggregate;
