//! Turns an upsert stream into a full changelog: a new row for a key also retracts the key's previous row.
//!
//! `operator` keeps the latest row of each key. When memory is short, `spill` moves the least recently
//! updated keys to `disk_state`.

mod disk_state;
mod operator;
mod spill;
#[cfg(test)]
mod tests;

pub use operator::ChangelogNormalize;
