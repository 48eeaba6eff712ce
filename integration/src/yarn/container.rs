//! Finds the processes that a test cluster's NodeManagers have started.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::node;

/// The main process of a running container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Container {
    pub id: String,
    pub host: String,
    /// `anchor`, `jobmanager`, `worker`, or `java` for one of Flink's.
    pub role: String,
    pub pid: u32,
}

impl Container {
    /// Lists the containers of the cluster whose data is in `cluster`, sorted by id.
    pub(super) fn list(cluster: &Path) -> Vec<Self> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let mut containers: Vec<_> = pids.filter_map(|pid| Self::of_process(pid, cluster)).collect();
        containers.sort();
        containers
    }

    fn of_process(pid: u32, cluster: &Path) -> Option<Self> {
        fs::read_link(format!("/proc/{pid}/cwd")).ok().filter(|directory| directory.starts_with(cluster))?;
        let command = fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
        let role = match command.split('\0').collect::<Vec<_>>()[..] {
            [_, "yarn-container", role, ..] => role,
            [program, ..] if program.ends_with("/java") => "java",
            _ => return None,
        };
        let environment = fs::read_to_string(format!("/proc/{pid}/environ")).ok()?;
        let variable =
            |prefix| environment.split('\0').find_map(|entry| entry.strip_prefix(prefix)).map(str::to_owned);
        Some(Self { id: variable("CONTAINER_ID=")?, host: variable("NM_HOST=")?, role: role.to_owned(), pid })
    }

    /// Returns the working directory, which holds the localized files.
    pub fn directory(&self) -> PathBuf {
        format!("/proc/{}/cwd", self.pid).into()
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&self) {
        self.signal(libc::SIGKILL);
    }

    /// Sends a signal to the process.
    pub fn signal(&self, number: i32) {
        node::signal(self.pid, number);
    }
}
