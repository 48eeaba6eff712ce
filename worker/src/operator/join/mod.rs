//! The regular streaming join, which keeps all rows of both inputs.
//!
//! `side` stores one input's rows; both sides share a table of key ids. `operator` pairs each arriving row
//! with the other side's rows of the same key and multiplies their weights. In outer, semi and anti joins, an
//! arriving row also changes the output for a stored row if it adds that row's first match or retracts its
//! last. When memory is short, `spill` moves the least recently used keys to `disk_state`.
//!
//! A row's weight is its multiplicity in the changelog; a negative weight retracts it.

mod disk_state;
mod side;
mod operator;
mod move_to_disk;
mod row_index;
mod spill;
#[cfg(test)]
mod tests;

pub use operator::{Join, JoinPlan};
