//! The event-time temporal join (`FOR SYSTEM_TIME AS OF`): joins each left row with the version of the right
//! row that was valid at the left row's time.
//!
//! Left rows are buffered until the watermark passes them. `versions` keeps the right rows by key, sorted by
//! start time, until no future left row can need them. `spill` moves versions to disk.

mod history;
mod versions;
mod operator;
mod spill;
#[cfg(test)]
mod tests;

pub use operator::{TemporalJoin, TemporalPlan};
pub use versions::Versions;
