//! Keyed state and timers: for each key, one value of a Rust type and a set of timers.
//!
//! Keys in use stay in a hash table. When that outgrows its memory, its entries move to an LSM table, and a
//! batch loads those that it needs. A checkpoint stores the entries that have changed, by key group, in Arrow
//! types that follow the Rust type's fields.
//!
//! A key's timers are part of its entry, so they are spilled and stored with it. The queues only say which key
//! to look at when, and a restore builds them anew.

pub mod spill_delay;
pub mod evicted_entries;
mod timers;
mod entry;
mod timer_queue;
mod state;
mod lookup;
mod storage;

pub use entry::Key;
pub use state::{DeltaEncoding, KeyedState, KeyedStateOptions};
pub use timers::{TimeDomain, Timers};

#[cfg(test)]
mod tests;
