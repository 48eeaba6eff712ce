//! Finds the `thalweg` binary that was built with the running test or benchmark.

use std::{env, path::PathBuf, process::Command};

/// A way to invoke the `thalweg` command line.
#[derive(Debug, Clone)]
pub struct Binary {
    pub path: PathBuf,
    /// Arguments that precede Thalweg's own, if `path` is a wrapper such as `env`.
    pub prefix: Vec<String>,
}

impl Binary {
    /// Returns a command with the prefix arguments already added.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command.args(&self.prefix);
        command
    }
}

/// Returns the `thalweg` binary. `tests/rebuild` makes Cargo build it before the tests run.
pub fn binary() -> Binary {
    Binary { path: built("thalweg"), prefix: Vec::new() }
}

/// Returns the path of a binary of the workspace, in the profile of the current executable.
pub fn built(name: &str) -> PathBuf {
    let executable = env::current_exe().expect("a process has an executable");
    // A test is in `PROFILE/build/CRATE/HASH/out`, and a binary in `PROFILE`.
    let is_test = executable.parent().is_some_and(|folder| folder.ends_with("out"));
    let folder = executable.ancestors().nth(if is_test { 5 } else { 1 });
    let path = folder.expect("an executable is in a directory").join(name);
    assert!(path.exists(), "there is no `{}`; pass `--workspace` to Cargo", path.display());
    path
}
