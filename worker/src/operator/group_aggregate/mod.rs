//! `GROUP BY` without windows: keeps a result per key and emits an update whenever it changes.
//!
//! Each input batch produces one changelog batch. For every key whose result changed, it retracts the old
//! result and inserts the new one.
//!
//! - `operator` is the aggregation itself, and `local` its optional mini-batch first phase.
//! - `accumulators` is the trait for one aggregate function's state. Each implementation has its own file,
//!   and `factory` chooses among them.
//! - `entries` counts individual values, for `DISTINCT` and for `MIN` and `MAX` with retractions.
//! - `spill` moves groups between memory and `disk_state`, and their entries to `spilled_entries`.
//! - `upgrade` reads the state of earlier releases.

mod accumulators;
mod count;
mod sum;
mod float_sum;
mod extreme;
mod extreme_text;
mod spilled_entries;
mod entries;
mod distinct;
mod ordered;
mod by_group;
mod replayed;
mod first_last;
mod user;
mod factory;
mod disk_state;
mod local;
mod operator;
mod spill;
mod upgrade;
#[cfg(test)]
mod tests;

pub use local::LocalGroupAggregate;
pub use operator::{GroupAggregate, InputKind};
