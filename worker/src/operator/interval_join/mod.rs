//! The interval join: an inner or outer join of rows whose event times are within a bounded distance.
//!
//! `stored` keeps the rows of one side while they can match, and `spilled` has those on disk. `search` finds
//! the candidates for a batch by key hash and time, and `condition` checks the rest. In an outer join,
//! `unmatched` pads the rows that expire without a match.

mod time_index;
mod condition;
mod spilled;
mod stored;
mod search;
mod unmatched;
mod operator;
#[cfg(test)]
mod tests;

pub use condition::IntervalCondition;
pub use operator::IntervalJoin;
pub use time_index::TimeBounds;
