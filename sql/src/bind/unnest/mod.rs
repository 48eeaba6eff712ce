//! Binds `UNNEST` of arrays, maps and multisets.
//!
//! `syntax` reduces its spellings to one, `relation` plans it as a table of its own, and `flatten` merges that
//! table with the rows whose columns it reads.

mod syntax;
mod relation;
mod flatten;

pub use flatten::flatten;
pub use relation::UnnestPlanner;
pub use syntax::{normalize, table_name};
