//! The batch operators that hold rows: join, aggregate and sort. Each works in memory while its rows fit, and
//! spills the rest (docs/internals/decisions/0029).
//!
//! The planner uses DataFusion's nodes. A task applies a [`Lowering`] to swap them for these just before it runs.
//! That also moves conditions into Parquet scans, and swaps some expressions for faster ones.

mod run;
mod node;
mod expression_text;
mod held;
mod keys;
mod spill_file;
mod partitioner;
mod project;
mod filter;
mod scan_source;
mod scan;
mod shared;
mod sort;
mod aggregate;
mod join;
mod window;
mod iteration;
mod table_function;
mod unnest;
mod recursion;
mod match_recognize;
mod details;
mod measured;
mod operator_tree;
mod lower;
#[cfg(test)]
mod tests;

pub use iteration::{IterationTask, UnfinishedFeedback};
pub use lower::Lowering;
#[cfg(test)]
use lower::lower;
pub use measured::figures;
pub use operator_tree::operator_lines;
pub use window::lower_frame_offsets;
