//! End-to-end tests of the binary that need other programs: OpenSSH's `sshd`, `ssh` and `ssh-keygen`.

// Test helpers may unwrap: a panic fails the test.
#![allow(clippy::unwrap_used)]

#[path = "../cli"]
#[expect(dead_code, reason = "the target `cli` uses the rest")]
mod shared {
    pub mod installation;
    pub mod jobs;
    pub mod site;
    pub mod thalweg;
}
mod ssh;
mod sshd;

use shared::{installation, jobs, site, thalweg};
