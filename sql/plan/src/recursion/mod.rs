//! Recursive queries: `WITH RECURSIVE r AS (anchor UNION [ALL] recursive term)`.
//!
//! Each round runs the term on the *work table*, which holds the rows that the round before has added. The
//! term is linear, so each subtask can run it on its own share of those rows. The parts of the term that do
//! not read the work table are its *static inputs*. They are computed once, and all subtasks get all their
//! rows.

mod work_table;
mod exec;

pub use exec::{RecursionExec, RecursionSpec, WORK_TABLE};
pub(crate) use work_table::nullable;
pub use work_table::{is_work_table, reads_work_table, work_table};
