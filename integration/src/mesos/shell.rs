//! Runs `thalweg` as a user of a [`Mesos`] does.

use std::{
    env, fs,
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Result, bail, ensure};
use tempfile::NamedTempFile;

use super::cluster::Mesos;
use crate::node::Node;
pub use crate::yarn::Output as Outcome;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(180);

impl Mesos {
    /// Returns the command `thalweg ARGUMENTS`. It inherits nothing by which it could find another cluster.
    pub fn command(&self, arguments: &[&str]) -> Command {
        // With `env`, the directory and the environment survive being wrapped in another command.
        let mut command = Command::new("env");
        command.args(["--ignore-environment", "--chdir"]).arg(self.folder());
        command.args(["HOME", "THALWEG_CONF_DIR"].map(|name| format!("{name}={}", self.folder().display())));
        command.arg(format!("PATH={}", env::var("PATH").unwrap_or_default()));
        command.arg(&self.thalweg).args(arguments);
        command
    }

    /// Starts a command in the background.
    pub fn spawn(&self, arguments: &[&str]) -> Result<Node> {
        Node::start(&self.command(arguments), NamedTempFile::new_in(self.folder())?.keep()?.1)
    }

    /// Runs a command to its end. Fails if that takes too long.
    pub async fn run(&self, arguments: &[&str]) -> Result<Outcome> {
        let (stdout, stderr) = (NamedTempFile::new()?, NamedTempFile::new()?);
        let mut command = tokio::process::Command::from(self.command(arguments));
        command.stdin(Stdio::null()).stdout(stdout.reopen()?).stderr(stderr.reopen()?).kill_on_drop(true);
        let status = tokio::time::timeout(COMMAND_TIMEOUT, command.status()).await;
        let (stdout, stderr) = (fs::read_to_string(stdout)?, fs::read_to_string(stderr)?);
        let Ok(status) = status else { bail!("{arguments:?} hangs: {stderr}{}", self.logs().await) };
        Ok(Outcome { success: status?.success(), stdout, stderr })
    }

    /// Runs a command that must succeed, and returns its standard output.
    pub async fn succeed(&self, arguments: &[&str]) -> Result<String> {
        let Outcome { success, stdout, stderr } = self.run(arguments).await?;
        ensure!(success, "{arguments:?} failed: {stderr}{}", self.logs().await);
        Ok(stdout)
    }

    /// Runs a command that must fail without a panic, and returns its standard error.
    pub async fn fail(&self, arguments: &[&str]) -> Result<String> {
        let Outcome { success, stdout, stderr } = self.run(arguments).await?;
        ensure!(!success, "{arguments:?} succeeded: {stdout}{stderr}");
        ensure!(!stderr.contains("panicked"), "{arguments:?}: {stderr}");
        Ok(stderr)
    }
}
