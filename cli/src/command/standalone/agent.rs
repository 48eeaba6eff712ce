//! A host's side of `start-cluster` and `stop-cluster`: reads one request from stdin, and replies on stdout.

use std::{
    env,
    fs::{self, DirBuilder},
    io::{self, Write as _},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use futures::future::join_all;
use serde_json::json;
use thalweg_graph::{
    BUILD_ID, Options,
    options::{self, Key},
};

use super::{
    daemon::Daemon,
    hosts::Host,
    request::{Action, Installation, Launch, Process, Request, Role},
};
use crate::config::{self, ConfigArgs};

/// The file that a member creates in its directory at its first start.
const QUORUM_LOG: &str = "log.redb";

/// Carries out the request on stdin.
pub async fn serve() -> Result<()> {
    let Request { installation, host, action } = serde_json::from_reader(io::stdin().lock())
        .context("cannot read the request. Install the same version on every host")?;
    let agent = Agent::new(installation, host)?;
    let reply = match action {
        Action::FindMembers { ports } => json!(agent.find_members(ports)?),
        Action::Start { build_id, launches, timeout } => {
            ensure!(
                build_id == BUILD_ID,
                "its build is {BUILD_ID}, not {build_id}. Install the same on every host"
            );
            json!(agent.start(launches, timeout).await?)
        }
        Action::Stop { role, grace } => json!(agent.stop(role, grace).await?),
    };
    // A login script may have printed an unfinished line.
    Ok(writeln!(io::stdout(), "\n{reply}")?)
}

struct Agent {
    installation: Installation,
    host: Host,
    options: Options,
}

impl Agent {
    fn new(installation: Installation, host: Host) -> Result<Self> {
        let define = installation.overrides.lines().filter_map(|line| config::key_and_value(line).ok());
        let args = ConfigArgs { config: Some(installation.config.clone()), define: define.collect() };
        Ok(Self { options: config::load(&args)?.options, installation, host })
    }

    fn find_members(&self, ports: Vec<u16>) -> Result<Vec<u16>> {
        let mut members = Vec::new();
        for port in ports {
            let log = self.quorum_dir(port)?.join(QUORUM_LOG);
            if log.try_exists().with_context(|| format!("cannot look for `{}`", log.display()))? {
                members.push(port);
            }
        }
        Ok(members)
    }

    async fn start(&self, mut launches: Vec<Launch>, timeout: Duration) -> Result<Vec<Process>> {
        let (pid_dir, log_dir) = self.pid_and_log_dirs()?;
        create_private(&pid_dir)?;
        create_private(&log_dir)?;
        for launch in &mut launches {
            let Some(member) = launch.member else { continue };
            let folder = self.quorum_dir(launch.number)?;
            claim(&folder, member)?;
            launch.arguments.push(format!("-D{}={}", options::HA_DIR.name, folder.display()));
        }
        let starts = launches.iter().map(async |launch| {
            let name = format!("{}{}", self.name_prefix(launch.role), launch.number);
            Daemon::new(name, &pid_dir, &log_dir).start(launch, &self.installation, timeout).await
        });
        join_all(starts).await.into_iter().collect()
    }

    /// Goes by the pid files, so it also finds a process whose line has since been removed.
    async fn stop(&self, role: Role, grace: Duration) -> Result<Vec<Process>> {
        let (pid_dir, log_dir) = self.pid_and_log_dirs()?;
        let files = match fs::read_dir(&pid_dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            files => files.with_context(|| format!("cannot read `{}`", pid_dir.display()))?,
        };
        let prefix = self.name_prefix(role);
        let number = |file: &str| file.strip_prefix(&prefix)?.strip_suffix(".pid")?.parse::<u16>().ok();
        let mut numbers: Vec<_> =
            files.flatten().filter_map(|file| number(file.file_name().to_str()?)).collect();
        numbers.sort_unstable();
        let stops = numbers.iter().map(async |number| {
            let daemon = Daemon::new(format!("{prefix}{number}"), &pid_dir, &log_dir);
            daemon.stop(&self.installation.config, grace).await
        });
        join_all(stops).await.into_iter().filter_map(Result::transpose).collect()
    }

    fn name_prefix(&self, role: Role) -> String {
        format!("{}-{}-", role.command(), self.host)
    }

    fn pid_and_log_dirs(&self) -> Result<(PathBuf, PathBuf)> {
        Ok((self.folder(&options::PID_DIR, "run")?, self.folder(&options::LOG_DIR, "log")?))
    }

    fn quorum_dir(&self, port: u16) -> Result<PathBuf> {
        self.folder(&options::HA_DIR, &format!("jobmanager-{}-{port}", self.host))
    }

    /// A relative path starts at the configuration, because the working directory differs from call to call.
    fn folder(&self, option: &Key<String>, default: &str) -> Result<PathBuf> {
        let configured = self.options.get(option)?;
        if !configured.is_empty() {
            return Ok(self.installation.config.with_file_name("").join(configured));
        }
        let home = env::home_dir().with_context(|| format!("the user has no home. Set `{}`", option.name))?;
        Ok(home.join(".local/state/thalweg").join(default))
    }
}

/// Ties a directory to a member's id. Under another id, which removing a line of `masters` would give it, the
/// member could vote twice in an election.
fn claim(folder: &Path, member: u64) -> Result<()> {
    create_private(folder)?;
    let file = folder.join("member-id");
    let before = fs::read_to_string(&file).ok().and_then(|text| text.trim().parse::<u64>().ok());
    if let Some(before) = before.filter(|_| folder.join(QUORUM_LOG).exists()) {
        ensure!(
            before == member,
            "its JobManager was member {before}, and would now be member {member}. Restore the order of \
             `masters`, or give the ids in `{}`",
            options::HA_MEMBERS.name
        );
        return Ok(());
    }
    fs::write(&file, format!("{member}\n")).with_context(|| format!("cannot write `{}`", file.display()))
}

/// Logs and the quorum's state may hold statements with passwords.
fn create_private(folder: &Path) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    created.with_context(|| format!("cannot create `{}`", folder.display()))
}
