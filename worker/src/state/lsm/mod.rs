//! A keyed table on the local disk, for state that is larger than memory: a log-structured merge (LSM) tree.
//!
//! Operators read and write whole batches and are their own cache, so the tree has no write buffer, journal
//! or block cache. Each write becomes a sorted file, called a run, and runs are merged in the background. The
//! files live only as long as the operator. Durability comes from checkpoints.
//!
//! `table` turns Arrow columns into bytes, and the modules below it know only bytes.

mod key_filter;
mod block;
mod run;
mod merge;
mod tree;
mod table;
#[cfg(test)]
mod tests;

pub use table::{Found, Known, LsmTable, Scanned};
