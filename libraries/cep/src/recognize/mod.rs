//! SQL's `MATCH_RECOGNIZE`: finds the preferred match from each starting row of a partition.
//!
//! The engine evaluates all that depends on a single row for whole batches, and gives the results to the
//! [`Matcher`] as columns. A [`Partition`] keeps those values of the rows that may still be matched. What
//! depends on several rows is an [`Expression`] over [`Reference`]s in a condition, and an output column in a
//! measure.

mod value;
mod encoding;
mod flink;
mod definition;
mod rows;
mod blocks;
mod registers;
mod expression;
mod block_condition;
mod attempt;
mod bounds;
mod prefilter;
mod output;
mod partition;
mod matcher;
#[cfg(test)]
mod tests;

pub use definition::{Aggregate, Definition, Navigation, Reference, RowsPerMatch, Skip, Variables};
pub use encoding::{decode_keys, encode_keys};
pub use expression::{Arithmetic, Expression, Function};
pub use matcher::{Matcher, Query};
pub use output::Guard;
pub use partition::Partition;
pub use rows::{Input, InputColumn};
pub use value::Kind;
