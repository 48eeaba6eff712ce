//! Evaluates the keys, event times, conditions and sort orders of streaming operators on a batch.

pub mod keys;
pub mod times;
pub mod predicate;
pub mod sort_order;
