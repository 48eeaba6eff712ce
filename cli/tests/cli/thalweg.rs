//! Runs the binary and captures its output.

use std::{
    env,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

pub struct Captured {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

pub fn binary() -> PathBuf {
    cargo_path("CARGO_BIN_EXE_thalweg")
}

/// Resolves a path relative to `cli/`.
pub fn in_package(path: &str) -> PathBuf {
    cargo_path("CARGO_MANIFEST_DIR").join(path)
}

/// Reads the variable at run time, because another checkout may have built this test.
fn cargo_path(variable: &str) -> PathBuf {
    env::var_os(variable).expect("`cargo test` sets it").into()
}

/// Builds a command that ignores this machine's configuration variables.
pub fn command(arguments: &[&str]) -> Command {
    command_of(&binary(), arguments)
}

/// Like [`command`], for the executable of a program.
pub fn command_of(executable: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(executable);
    command.args(arguments).stdin(Stdio::null());
    for variable in ["THALWEG_CONF_DIR", "FLINK_CONF_DIR", "RUST_LOG"] {
        command.env_remove(variable);
    }
    command
}

/// Runs the binary and waits for it to exit.
pub fn thalweg(arguments: &[&str]) -> Captured {
    capture(command(arguments).output().unwrap())
}

pub fn capture(output: Output) -> Captured {
    Captured {
        code: output.status.code().expect("no signal ended it"),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}
