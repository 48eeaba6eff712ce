//! The Table API: queries as chains of method calls, with Flink's names.
//!
//! A [`Table`] is a query that has not run. It displays as SQL, and so does an [`Insert`], so the planner
//! gives them the plans and errors of that SQL. `docs/programs/table-api.md` describes the operations.

#![forbid(unsafe_code)]

// Modules are listed lowest first; a module uses only those above it.
mod sql;
mod expr;
mod literal;
mod functions;
mod over;
mod table;
mod columns;
mod join;
mod group;
mod window;
mod insert;

pub use expr::{Expr, call, call_sql, col};
pub use functions::{TimeUnit, array, count_all, if_then_else, map, row};
pub use group::GroupedTable;
pub use insert::Insert;
pub use literal::{date, lit, null_of, timestamp};
pub use over::{Bound, Over};
pub use table::Table;
pub use window::{Cumulate, GroupWindow, NeedsStep, NeedsTime, Session, Slide, Tumble, WindowedTable};
