//! Runs statements for a user at a terminal: prints results, progress and errors, and provides the shell.
//!
//! Modules are listed lowest first; a module uses only those above it.

pub mod output;
pub mod report;
pub mod progress;
pub mod notices;
pub mod warnings;
pub mod terminal;
pub mod submission;
pub mod runner;
pub mod shell;
