//! Runs SQL on an engine in this process or on a cluster. The crate `thalweg` exports the public part.
//!
//! Modules are listed lowest first; a module uses only those above it.

#![forbid(unsafe_code)]

pub mod cell;
pub mod changelog;
pub mod completion;
pub mod rows;
pub mod backend;
pub mod embedded;
pub mod remote;
pub mod client;
pub mod script;
