//! A keyed table on the local disk, for state that is larger than memory: a log-structured merge (LSM) tree.
//!
//! Operators read and write whole batches and are their own cache, so the tree has no write buffer, journal
//! or block cache. Each write becomes a sorted file, called a run, and runs are merged in the background. The
//! files live only as long as the operator. Durability comes from checkpoints.
//!
//! `table` and `sorted_keys` turn Arrow columns into bytes, and the modules below them know only bytes.

mod key_filter;
mod shared_filter;
mod block;
mod run;
mod lookup;
mod merge;
mod tree;
mod sorted_keys;
mod table;
#[cfg(test)]
mod tests;

pub use table::{Found, LsmTable, Scanned, Updates};
