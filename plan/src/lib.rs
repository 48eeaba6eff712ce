//! The SQL planner: turns Flink SQL into job graphs.
//!
//! `sql` splits and parses a script, and `session` runs its statements against the `catalog`. `bind` turns
//! queries and inserts into DataFusion logical plans, and `planner` turns those into a
//! [`thalweg_graph::JobGraph`]. The crate does no I/O itself: it reaches external systems through
//! [`connect::Connectors`].
//!
//! Modules are listed in dependency order. Each uses only those listed before it.

pub mod target;
pub mod panes;
pub mod memory;
pub mod lanes;
mod words;
mod file_name;
mod deep_stack;
mod walk;
mod bare_expr;
pub mod sql_type;
pub mod changes;
pub mod locality;
pub mod mutation;
pub mod check;
pub mod connect;
pub mod error;
pub mod functions;
mod estimate;
pub mod exec;
mod fingerprint;
pub mod hinted;
pub mod rules;
pub mod session_config;
pub mod window;
pub mod versions;
pub mod stream;
pub mod catalog;
pub mod sql;
pub mod bind;
pub mod planner;
pub mod session;

pub use connect::Connectors;
pub use session::{Outcome, Prepared, Session};
pub use sql::{Statement, StatementKind, command::StopMode};
pub use target::Target;
