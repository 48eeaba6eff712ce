//! Runs a program that the operator has listed, with a message on its standard input.
//!
//! A schedule chooses only the name. There is no shell, and nothing of a message becomes an argument.

use std::{
    collections::BTreeMap,
    env,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    pin::pin,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use thalweg_graph::{Options, options::ALERTS_COMMANDS};
use thalweg_scheduler::schedules::{Message, Target, Undelivered};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    process::{Child, ChildStderr, Command},
};

use super::{limiter::Limiter, settings};

/// All that a program gets of the JobManager's environment, which may hold the cluster's secret.
const INHERITED: [&str; 5] = ["PATH", "HOME", "LANG", "TZ", "TMPDIR"];
/// This much of the end of a program's standard error explains its failure.
const TAIL_BYTES: usize = 300;
/// How long to read on after a program has ended. A process that it left behind may keep the pipe open.
const LAST_WORDS_TIMEOUT: Duration = Duration::from_millis(100);

/// The entries of `security.alerts.commands`, by name.
pub(super) struct Programs(BTreeMap<String, Program>);

/// A listed program.
pub(super) struct Program {
    path: PathBuf,
    arguments: Vec<String>,
    limiter: Limiter,
}

impl Programs {
    pub(super) fn new(options: &Options) -> Result<Self> {
        let mut programs = BTreeMap::new();
        for entry in settings::list(options, &ALERTS_COMMANDS)? {
            let (name, path, arguments) =
                parse(&entry).with_context(|| format!("`{}` cannot list `{entry}`", ALERTS_COMMANDS.name))?;
            let program = Program { path: path.to_owned(), arguments, limiter: Limiter::new(options)? };
            let is_new = programs.insert(name.to_owned(), program).is_none();
            ensure!(is_new, "`{}` lists `{name}` twice", ALERTS_COMMANDS.name);
        }
        Ok(Self(programs))
    }

    pub(super) fn find(&self, name: &str) -> Result<&Program, String> {
        self.0.get(name).ok_or_else(|| {
            let names: Vec<_> = self.0.keys().map(|name| format!("`{name}`")).collect();
            let others =
                if names.is_empty() { String::new() } else { format!(", only {}", names.join(", ")) };
            format!("the operator has not listed this command in `{}`{others}", ALERTS_COMMANDS.name)
        })
    }
}

fn parse(entry: &str) -> Result<(&str, &Path, Vec<String>)> {
    let (name, line) = entry.split_once('=').unwrap_or_default();
    let (name, mut words) = (name.trim(), line.split_whitespace());
    let path = Path::new(words.next().unwrap_or_default());
    if Target::parse(&format!("command:{name}")).is_err() || !path.is_absolute() {
        bail!("expected a name and an absolute path, such as `page=/opt/bin/page --team data`");
    }
    let file = path.metadata().with_context(|| format!("cannot find `{}`", path.display()))?;
    ensure!(
        file.is_file() && file.permissions().mode() & 0o111 != 0,
        "`{}` is not executable",
        path.display()
    );
    Ok((name, path, words.map(str::to_owned).collect()))
}

impl Program {
    /// Runs the program to its end. It has delivered the message if it exits with 0.
    pub(super) async fn run(&self, message: &Message) -> Result<(), Undelivered> {
        let attempt = async {
            let mut stderr = Vec::new();
            let ended = self.execute(message, &mut stderr).await;
            let status = ended.map_err(|error| Undelivered::for_now(format!("{error:#}")))?;
            match String::from_utf8_lossy(&stderr).lines().rfind(|line| !line.trim().is_empty()) {
                _ if status.success() => Ok(()),
                Some(line) => Err(Undelivered::for_now(format!("it ended with {status}: {}", line.trim()))),
                None => Err(Undelivered::for_now(format!("it ended with {status}"))),
            }
        };
        self.limiter.run("it was killed, because it did not end", attempt).await
    }

    async fn execute(&self, message: &Message, tail: &mut Vec<u8>) -> Result<ExitStatus> {
        let started = self.command(message).spawn();
        let mut group = Group(started.with_context(|| format!("cannot start `{}`", self.path.display()))?);
        let mut stdin = group.0.stdin.take().expect("standard input is piped");
        let stderr = group.0.stderr.take().expect("standard error is piped");
        let line = message.to_json() + "\n";
        // A program need not read its input.
        let writing = async move { drop(stdin.write_all(line.as_bytes()).await) };
        let mut talking = pin!(futures::future::join(writing, read_tail(stderr, tail)));
        let status = tokio::select! {
            _ = &mut talking => group.0.wait().await,
            status = group.0.wait() => {
                drop(tokio::time::timeout(LAST_WORDS_TIMEOUT, talking).await);
                status
            }
        };
        status.context("cannot wait for it")
    }

    fn command(&self, message: &Message) -> Command {
        let mut command = Command::new(&self.path);
        command.args(&self.arguments).env_clear().process_group(0);
        command.envs(INHERITED.iter().filter_map(|name| Some((name, env::var_os(name)?))));
        command.envs([
            ("THALWEG_NOTICE_ID", message.id.as_str()),
            ("THALWEG_NOTICE_EVENT", message.event.name()),
            ("THALWEG_NOTICE_SCHEDULE", &message.schedule),
            ("THALWEG_NOTICE_SUBJECT", &message.subject),
            // A reason may quote data, and a variable cannot hold a NUL.
            ("THALWEG_NOTICE_TEXT", &message.text.replace('\0', " ")),
        ]);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        command
    }
}

async fn read_tail(mut stderr: ChildStderr, tail: &mut Vec<u8>) {
    let mut chunk = vec![0; 8 << 10];
    while let Ok(count @ 1..) = stderr.read(&mut chunk).await {
        tail.extend_from_slice(&chunk[..count]);
        tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
    }
}

/// A program that leads its own process group. If it is dropped before it has ended, the whole group is
/// killed, so that a script leaves no hanging child behind.
struct Group(Child);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(id) = self.0.id() {
            // SAFETY: `killpg` touches no memory. A child that still has an id is not reaped, so the id
            // cannot belong to another group.
            unsafe { libc::killpg(id as libc::pid_t, libc::SIGKILL) };
        }
    }
}
