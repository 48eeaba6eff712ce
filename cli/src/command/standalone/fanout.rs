//! Sends requests to many hosts at once, through ssh, and remembers the first failure of each host.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    process::{Output, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Error, Result, anyhow, bail};
use futures::{StreamExt as _, stream};
use serde::de::DeserializeOwned;
use thalweg_graph::{Options, options};
use tokio::{io::AsyncWriteExt as _, process::Command, time::timeout};

use super::{
    hosts::Host,
    request::{Action, Installation, Request},
};

/// The hidden subcommand that serves a request.
const AGENT: &str = "cluster-host";
/// Each takes a process and three descriptors.
const HOSTS_AT_ONCE: usize = 64;
/// ssh takes the first value of each option, so `env.ssh.opts` overrides these. Prompts of many hosts at once
/// could not be answered.
const SSH_DEFAULTS: [&str; 3] = ["-T", "-oBatchMode=yes", "-oConnectTimeout=15"];
/// Added to the time that a request may take, for logging in.
const LOGIN_TIME: Duration = Duration::from_secs(30);
/// The exit code of ssh for its own errors.
const SSH_FAILED: i32 = 255;
/// The exit codes of a shell for a program that it cannot run or find.
const NO_PROGRAM: [i32; 2] = [126, 127];

pub struct Fanout {
    installation: Installation,
    /// This program, which has the same path on every host.
    program: PathBuf,
    ssh_options: String,
    failures: BTreeMap<Host, Error>,
}

impl Fanout {
    pub fn new(installation: Installation, options: &Options) -> Result<Self> {
        let program = thalweg_deploy::own_binary().context("cannot find this program's file")?;
        let ssh_options = options.get(&options::SSH_OPTIONS)?;
        Ok(Self { installation, program, ssh_options, failures: BTreeMap::new() })
    }

    /// Asks the hosts that have not failed yet, and returns the replies of those that still do not.
    pub async fn ask<R: DeserializeOwned>(
        &mut self,
        actions: impl IntoIterator<Item = (Host, Action)>,
        time: Duration,
    ) -> BTreeMap<Host, R> {
        let time = time.saturating_add(LOGIN_TIME);
        let calls =
            actions.into_iter().filter(|(host, _)| !self.has_failed(host)).map(async |(host, action)| {
                let silent =
                    |_| Err(anyhow!("no answer within {time:?}. Check that it is up and not overloaded"));
                let reply = timeout(time, self.call(&host, action)).await.unwrap_or_else(silent);
                (host, reply)
            });
        let results: Vec<_> = stream::iter(calls).buffer_unordered(HOSTS_AT_ONCE).collect().await;
        let mut replies = BTreeMap::new();
        for (host, result) in results {
            match result {
                Ok(reply) => _ = replies.insert(host, reply),
                Err(error) => self.fail(host, error),
            }
        }
        replies
    }

    pub fn has_failed(&self, host: &Host) -> bool {
        self.failures.contains_key(host)
    }

    /// Records a host's failure, unless it has one: later ones tend to follow from the first.
    pub fn fail(&mut self, host: Host, error: Error) {
        self.failures.entry(host).or_insert(error);
    }

    /// Prints an error for each host that has failed, and returns their number in words, if any.
    pub fn report(self) -> Option<String> {
        self.failures.iter().for_each(|(host, error)| eprintln!("error: {host}: {error:#}"));
        match self.failures.len() {
            0 => None,
            1 => Some("1 host".to_owned()),
            count => Some(format!("{count} hosts")),
        }
    }

    async fn call<R: DeserializeOwned>(&self, host: &Host, action: Action) -> Result<R> {
        let request = Request { installation: self.installation.clone(), host: host.clone(), action };
        let request = serde_json::to_vec(&request)?;
        let mut command = self.command(host);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let program = command.as_std().get_program().display().to_string();
        let mut child = command.spawn().with_context(|| format!("cannot run `{program}`"))?;
        if let Some(mut stdin) = child.stdin.take() {
            // If it has already exited, its output says why.
            stdin.write_all(&request).await.ok();
        }
        self.reply_in(&child.wait_with_output().await?)
    }

    fn command(&self, host: &Host) -> Command {
        if host.is_localhost() {
            let mut command = Command::new(&self.program);
            command.arg(AGENT);
            return command;
        }
        let quoted = self.program.display().to_string().replace('\'', r"'\''");
        let mut command = Command::new("ssh");
        command.args(self.ssh_options.split_whitespace()).args(SSH_DEFAULTS);
        command.arg("--").arg(host.to_string()).arg(format!("'{quoted}' {AGENT}"));
        command
    }

    /// Banners and login scripts come first, so only the last lines count.
    fn reply_in<R: DeserializeOwned>(&self, output: &Output) -> Result<R> {
        let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        let last_line = |text: &str| text.trim().lines().last().unwrap_or_default().trim().to_owned();
        let said = last_line(&stderr);
        match output.status.code() {
            Some(0) => serde_json::from_str(&last_line(&stdout))
                .map_err(|_| anyhow!("its reply is not Thalweg's. Check that ssh runs commands there")),
            Some(SSH_FAILED) => bail!(
                "ssh failed: {}. It must log in without a prompt; `{}` sets its options",
                said.trim_end_matches('.'),
                options::SSH_OPTIONS.name
            ),
            Some(code) if NO_PROGRAM.contains(&code) => bail!(
                "it cannot run `{}` ({said}). Install Thalweg at the same path on every host",
                self.program.display()
            ),
            _ => match stderr.lines().rev().find_map(|line| line.strip_prefix("error: ")) {
                Some(error) => bail!("{error}"),
                None => bail!("the command ended with {}: {said}", output.status),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{os::unix::process::ExitStatusExt as _, process::ExitStatus};

    use super::*;

    #[test]
    fn a_reply_or_its_absence_is_found_among_the_noise_of_a_login() {
        let installation = Installation { config: PathBuf::new(), overrides: String::new() };
        let fanout = Fanout::new(installation, &Options::default()).unwrap();
        for (code, stdout, stderr, expected) in [
            (0, "Welcome!\n[8081]\n", "banner", "Ok([8081])"),
            (0, "This account is not available.\n", "", "not Thalweg's"),
            (
                255,
                "",
                "banner\r\nHost key verification failed.\r\n",
                "ssh failed: Host key verification failed. It",
            ),
            (127, "", "sh: not found\n", "(sh: not found). Install Thalweg at the same path"),
            (1, "", "banner\nerror: the disk is full\n", "Err(\"the disk is full\")"),
            (139, "", "Segmentation fault\n", "exit status: 139: Segmentation fault"),
        ] {
            let status = ExitStatus::from_raw(code << 8);
            let reply =
                fanout.reply_in::<Vec<u16>>(&Output { status, stdout: stdout.into(), stderr: stderr.into() });
            let shown = format!("{:?}", reply.map_err(|error| error.to_string()));
            assert!(shown.contains(expected), "{shown}");
        }
    }
}
