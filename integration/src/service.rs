//! Starts a service through its `run.sh`, which stops it again when its standard input closes.

use std::{
    io::{BufRead as _, BufReader},
    os::unix::process::CommandExt as _,
    path::PathBuf,
    process::{Child, Command, Stdio},
};

use anyhow::{Context as _, Result, bail};

/// Waits until the service is ready. Returns its data directory, and the process that keeps it running.
pub fn start(name: &str, mut run_script: Command) -> Result<(PathBuf, Child)> {
    let mut guard = run_script
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        // A separate process group keeps Ctrl-C from killing the script before it can clean up.
        .process_group(0)
        .spawn()
        .context("run.sh")?;
    let output = guard.stdout.take().expect("standard output is piped");
    let mut folder = None;
    for line in BufReader::new(output).lines() {
        let line = line?;
        if line == "ready" {
            return Ok((folder.context("run.sh named no directory")?, guard));
        }
        folder = line.strip_prefix("data=").map(PathBuf::from).or(folder);
    }
    bail!("{name} exited during startup ({})", guard.wait()?)
}
