//! Schedules as people write and read them: settings, files, differences and trees. The requests to a cluster
//! are in `thalweg-client`.
//!
//! Modules are listed lowest first; a module uses only those above it.

#![forbid(unsafe_code)]

pub mod settings;
pub mod file;
pub mod folder;
pub mod status;
pub mod difference;
pub mod tree;
