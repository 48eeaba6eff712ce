//! Runs `thalweg` as a user on a gateway host does.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, bail, ensure};
use tempfile::{NamedTempFile, TempDir};

use super::{application::Application, cluster::Yarn};
use crate::{node::Node, wait::TIMEOUT};

/// The shell of `alice`, with a temporary home that is also the working directory.
#[derive(Debug)]
pub struct Gateway<'a> {
    pub yarn: &'a Yarn,
    /// The whole environment of commands. Nothing is inherited, so they cannot find another cluster.
    pub environment: BTreeMap<String, String>,
    binary: PathBuf,
    home: TempDir,
}

/// What a command printed, and whether it succeeded.
#[derive(Debug)]
pub struct Output {
    pub success: bool,
    pub stdout: String,
    pub stderr: String,
}

impl<'a> Gateway<'a> {
    /// Prepares to run a stripped copy of `binary`.
    pub fn new(yarn: &'a Yarn, binary: &Path) -> Result<Self> {
        let home = tempfile::Builder::new().prefix("thalweg-gateway-").tempdir()?;
        let mut environment = BTreeMap::from_iter(yarn.environment());
        environment.insert("HOME".to_owned(), home.path().display().to_string());
        environment.insert("PATH".to_owned(), env::var("PATH")?);
        Ok(Self { yarn, environment, binary: stripped(binary)?, home })
    }

    /// Returns the home directory.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Writes a file in the home directory.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        Ok(fs::write(self.home().join(name), content)?)
    }

    /// Returns the command `thalweg ARGUMENTS`.
    pub fn command(&self, arguments: &[&str]) -> Command {
        // With `env`, the directory and the environment survive being wrapped in another command.
        let mut command = Command::new("env");
        command.args(["--ignore-environment", "--chdir"]).arg(self.home());
        command.args(self.environment.iter().map(|(name, value)| format!("{name}={value}")));
        command.arg(&self.binary).args(arguments);
        command
    }

    /// Starts a command in the background.
    pub fn spawn(&self, arguments: &[&str]) -> Result<Node> {
        Node::start(&self.command(arguments), NamedTempFile::new_in(self.home())?.keep()?.1)
    }

    /// Runs a command to its end. Fails if that takes too long.
    pub async fn run(&self, arguments: &[&str]) -> Result<Output> {
        let (stdout, stderr) = (NamedTempFile::new()?, NamedTempFile::new()?);
        let mut command = tokio::process::Command::from(self.command(arguments));
        command.stdin(Stdio::null()).stdout(stdout.reopen()?).stderr(stderr.reopen()?).kill_on_drop(true);
        // An unoptimised build encrypts about 3 MB a second, and several tests upload the binary at once.
        let timeout = if self.yarn.has_kerberos() { 4 * TIMEOUT } else { TIMEOUT };
        let status = tokio::time::timeout(timeout, command.status()).await;
        let (stdout, stderr) = (fs::read_to_string(stdout)?, fs::read_to_string(stderr)?);
        let Ok(status) = status else { bail!("{arguments:?} hangs: {}", self.abandon(&stderr)) };
        Ok(Output { success: status?.success(), stdout, stderr })
    }

    /// Runs a command that must succeed.
    pub async fn succeed(&self, arguments: &[&str]) -> Result<Output> {
        let output = self.run(arguments).await?;
        ensure!(output.success, "{arguments:?} failed: {}", self.abandon(&output.stderr));
        Ok(output)
    }

    /// Runs a command that must fail without a panic, and returns its standard error.
    pub async fn fail(&self, arguments: &[&str]) -> Result<String> {
        let Output { success, stderr, .. } = self.run(arguments).await?;
        ensure!(!success, "{arguments:?} succeeded: {}", self.abandon(&stderr));
        ensure!(!stderr.contains("panicked"), "{arguments:?}: {stderr}");
        Ok(stderr)
    }

    /// Starts a detached session.
    pub async fn session(&self, arguments: &[&str]) -> Result<Application<'a>> {
        let output = self.succeed(&[&["yarn-session", "-d"], arguments].concat()).await?;
        Ok(self.yarn.application(output.application_id()?))
    }

    /// Runs statements on a session, and returns the rows of the one query among them as CSV.
    pub async fn sql(&self, session: &Application<'_>, statements: &str) -> Result<String> {
        let output = self.succeed(&["sql", "-yid", &session.id, "-o", "csv", "-e", statements]).await?;
        Ok(output.stdout.lines().skip(1).collect::<Vec<_>>().join("\n"))
    }

    /// Stops a session, and checks that it leaves nothing behind.
    pub async fn stop(&self, session: &Application<'_>) -> Result<()> {
        self.succeed(&["yarn-session", "--stop", "-id", &session.id]).await?;
        session.wait_for_end("SUCCEEDED").await.map(drop)
    }

    /// Kills the application that a command's output names, and returns that output with the logs.
    fn abandon(&self, stderr: &str) -> String {
        let logs = application_id(stderr).map(|id| self.yarn.application(id).logs());
        format!("{stderr}{}", logs.unwrap_or_default())
    }
}

impl Output {
    /// Returns the id of the application that the command submitted.
    pub fn application_id(&self) -> Result<&str> {
        application_id(&self.stderr).with_context(|| format!("no application id in {self:?}"))
    }

    /// Returns the id of the first job that the command submitted.
    pub fn job_id(&self) -> Result<&str> {
        let mut words = self.stdout.split_whitespace().skip_while(|word| *word != "JobID");
        words.nth(1).with_context(|| format!("no job id in {self:?}"))
    }
}

/// Returns the first application id in `text`.
pub fn application_id(text: &str) -> Option<&str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').find(|word| word.starts_with("application_"))
}

/// Returns a copy named `thalweg` without symbols, made once per build. The binary is hashed, uploaded and
/// localized, and most of a development build is symbols.
pub fn stripped(binary: &Path) -> Result<PathBuf> {
    let directory = binary.with_extension("stripped");
    fs::create_dir_all(&directory)?;
    let lock = File::open(&directory)?;
    lock.lock()?;
    let (draft, copy) = (directory.join("draft"), directory.join("thalweg"));
    let modified = |path: &Path| fs::metadata(path)?.modified();
    if modified(&copy).ok() != Some(modified(binary)?) {
        let status = Command::new("strip").arg("-o").arg(&draft).arg(binary).status();
        ensure!(status.context("cannot run `strip`")?.success(), "cannot strip `{}`", binary.display());
        File::open(&draft)?.set_modified(modified(binary)?)?;
        fs::rename(draft, &copy)?;
    }
    Ok(copy)
}
