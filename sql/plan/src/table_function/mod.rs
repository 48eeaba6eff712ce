//! Calls of the libraries' table functions, such as `PAGERANK` and `ML_PREDICT`, as the planner and the workers
//! see them. Neither knows what a function computes, only how it must be run.

mod spec;
mod node;
mod exec;

pub use exec::TableFunctionExec;
pub use node::{AddedColumn, ColumnType, TableFunctionNode};
pub use spec::{Execution, Library, TableFunctionCall, TableFunctionSpec};
