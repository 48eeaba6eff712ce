//! The recovery of sinks that upsert straight into their table.
//!
//! A replay has the same net effect as the lost run, but not the same changes: a key that came and went may
//! not appear at all. So before a key is first written after a barrier, its previous row goes to an undo log.
//! After a restart, the sink writes the current row of each logged key, or deletes it.

mod images;
mod log_storage;
mod undo_log;
mod stable_keys;
mod recovery;
mod setup;
mod writer;
#[cfg(test)]
mod tests;

pub use self::{recovery::UpsertRecovery, writer::UpsertWriter};
