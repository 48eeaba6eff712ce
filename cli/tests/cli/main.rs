//! End-to-end tests of the binary: exit codes, stdout and stderr, the shell, and a small cluster.

// Test helpers may unwrap: a panic fails the test.
#![allow(clippy::unwrap_used)]

mod cluster;
mod configuration_page;
mod shell;
mod sql;
mod terminal;
mod thalweg;
mod yarn;
