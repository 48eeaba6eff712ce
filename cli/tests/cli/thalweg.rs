//! Runs the binary and captures its output.

use std::process::{Command, Output, Stdio};

pub struct Captured {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

/// Builds a command that ignores this machine's configuration variables.
pub fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_thalweg"));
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
