//! The logical node for `TUMBLE`, `HOP`, `CUMULATE` and `SESSION`, and its lowering for batch jobs.

mod lower;
mod node;
mod build;
mod over_joins;

pub(crate) use build::{interval_ms, with_windows};
pub use lower::lower;
pub use node::{COLUMN_CONFLICT, LOCAL_TIME, WINDOW_COLUMNS, WindowKind, WindowTableFunction};
pub(crate) use over_joins::add_group_windows;
