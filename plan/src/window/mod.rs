//! The logical node for `TUMBLE`, `HOP`, `CUMULATE` and `SESSION`, and its lowering for batch jobs.

mod lower;
mod node;

pub use lower::lower;
pub use node::{BORDER_NAMES, LOCAL_TIME, WindowKind, WindowTableFunction};
