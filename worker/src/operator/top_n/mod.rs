//! Top-N per partition, which implements `ROW_NUMBER() <= n`, deduplication and `LIMIT`. `EXPLAIN` calls it
//! `Rank`, or `Limit` if there is no order. `MatchRetractions` and `SinkUpsertMaterializer` are built on it.
//!
//! With insert-only input, each partition keeps only its first `OFFSET + LIMIT` rows. With updating input it
//! keeps all rows, because a retraction can move any of them up. When memory is short, `spill` moves the
//! least recently used partitions to `disk_state`.

mod list;
mod sort_keys;
mod rows;
mod changes;
mod deferred;
mod disk_state;
mod operator;
mod apply;
mod spill;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod hot_key_tests;

pub use operator::{TopN, TopNPlan};
