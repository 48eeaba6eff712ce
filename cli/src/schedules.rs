//! Schedules as people write and read them: settings, files, differences and trees. The requests to a cluster
//! are in `remote`, and the commands in `command::schedule`.
//!
//! Modules are listed lowest first.

pub mod settings;
pub mod file;
pub mod folder;
pub mod status;
pub mod difference;
pub mod tree;
pub mod import;
