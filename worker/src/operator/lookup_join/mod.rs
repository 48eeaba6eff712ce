//! Lookup joins: each row is joined with a table's contents at the time the row is processed.
//!
//! [`LookupJoin`] probes a full copy of the table ([`table::LookupTable`]) that is reloaded in the
//! background. [`LookupJoinByKey`] sends asynchronous requests over [`channels::LookupChannels`] and queues
//! rows until the responses arrive. Neither blocks the task.

pub mod plan;
pub mod table;
mod operator;
pub mod channels;
mod cache;
mod waiting;
mod row_limit;
mod by_key;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod by_key_tests;

pub use by_key::{FoundRows, LookupClient, LookupJoinByKey};
pub use operator::LookupJoin;
pub use plan::LookupPlan;
