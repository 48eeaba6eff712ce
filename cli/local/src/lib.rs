//! What a command line needs to run SQL in its own process. The crate `thalweg` adds the other commands, the
//! servers and the clients of other systems.
//!
//! Modules are listed lowest first; a module uses only those above it.

pub mod logging;
pub mod config;
pub mod command;
pub mod parameters;
pub mod sql;
