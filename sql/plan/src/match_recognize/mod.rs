//! `MATCH_RECOGNIZE` as the planner and the workers see it.
//!
//! The operator's input has the encoded `PARTITION BY` values, the `ORDER BY` values, and then the columns that
//! its expressions read. Its output has the `PARTITION BY` values and what the measures read, and an ordinary
//! projection computes the measures.

mod spec;
mod node;
mod analyzed;
mod exec;

pub use analyzed::AnalyzedMatch;
pub use exec::MatchRecognizeExec;
pub use node::{MatchRecognizeNode, operand_schema};
pub use spec::{Clause, KEY, MatchRecognizeSpec, OPERAND, PARTITION, time_type};
