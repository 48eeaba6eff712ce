//! What the command asks of a host, and what the host replies. Each is one line of JSON.

use std::{fmt, path::PathBuf, time::Duration};

use serde::{Deserialize, Serialize};

use super::hosts::Host;

#[derive(Serialize, Deserialize)]
pub struct Request {
    pub installation: Installation,
    /// The name under which the host is listed. Hosts may share a home directory, so file names include it.
    pub host: Host,
    pub action: Action,
}

/// Where a host gets its options from.
#[derive(Clone, Serialize, Deserialize)]
pub struct Installation {
    /// The configuration file. Each host has its own, at the same path.
    pub config: PathBuf,
    /// The options that override it, as in `THALWEG_OPTIONS`. They may hold secrets.
    pub overrides: String,
}

#[derive(Serialize, Deserialize)]
pub enum Action {
    /// Replies with the ports among these whose JobManager has been a member of a quorum before.
    FindMembers { ports: Vec<u16> },
    /// Replies with a [`Process`] for each launch, once it is ready.
    Start { build_id: String, launches: Vec<Launch>, timeout: Duration },
    /// Replies with the [`Process`]es that were stopped. Kills those that take longer than `grace`.
    Stop { role: Role, grace: Duration },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    JobManager,
    Worker,
}

/// A process that should run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Launch {
    pub role: Role,
    /// Tells it from the host's other processes of this role: a JobManager's port, or a worker's position.
    pub number: u16,
    /// A JobManager's id in the quorum.
    pub member: Option<u64>,
    pub arguments: Vec<String>,
}

/// What has become of a process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Process {
    /// Such as `worker-node7-1`. Its pid file and its log have this name too.
    pub name: String,
    pub pid: u32,
    /// The id under which a worker registers.
    pub worker: Option<String>,
    pub log: PathBuf,
    pub outcome: Outcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Started,
    AlreadyRunning,
    Stopped,
    Killed,
}

impl Role {
    /// Returns the subcommand that runs it.
    pub fn command(self) -> &'static str {
        match self {
            Role::JobManager => "jobmanager",
            Role::Worker => "worker",
        }
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Process { name, pid, log, .. } = self;
        match self.outcome {
            Outcome::Started => write!(f, "Started {name} (process {pid}, log {})", log.display()),
            Outcome::AlreadyRunning => {
                write!(f, "Found {name} running (process {pid}, log {})", log.display())
            }
            Outcome::Stopped => write!(f, "Stopped {name} (process {pid})"),
            Outcome::Killed => write!(f, "Killed {name} (process {pid}), which did not stop in time"),
        }
    }
}
