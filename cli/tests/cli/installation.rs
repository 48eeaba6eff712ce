//! A site with lists of masters and workers, for `start-cluster` and `stop-cluster`.

use std::fs;

use crate::{
    site::{Site, free_port},
    thalweg::Captured,
};

/// Dropping it stops the cluster.
pub struct Installation {
    pub site: Site,
    pub masters: Vec<String>,
}

impl Installation {
    pub fn new(site: Site, masters: &[&str], workers: &str) -> Self {
        site.configure("high-availability.raft.election-timeout: 1 s\ntaskmanager.host: 127.0.0.1");
        site.write("conf/workers", workers);
        site.write(
            "script.sql",
            "CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole'); INSERT INTO nowhere VALUES (1);",
        );
        let mut installation = Self { site, masters: Vec::new() };
        installation.add_masters(masters);
        installation
    }

    pub fn add_masters(&mut self, hosts: &[&str]) {
        self.masters.extend(hosts.iter().map(|host| format!("{host}:{}", free_port())));
        self.site.write("conf/masters", &self.masters.join("\n"));
    }

    /// Runs a client command against the cluster.
    pub fn ask(&self, arguments: &[&str]) -> String {
        self.site.stdout(&[arguments, &["-m", &self.masters.join(",")]].concat())
    }

    /// Runs a command that must fail, and returns its lines on stderr.
    pub fn errors(&self, arguments: &[&str]) -> Vec<String> {
        let Captured { code, stdout, stderr } = self.site.run(arguments);
        assert_eq!(code, 1, "{stdout}{stderr}");
        stderr.lines().map(str::to_owned).collect()
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        self.site.run(&["stop-cluster"]);
    }
}

/// Returns the ids of the processes in the lines that start with `verb`.
pub fn pids(output: &str, verb: &str) -> Vec<u32> {
    let lines = output.lines().filter(|line| line.starts_with(verb));
    let pid = |line: &str| line.split("(process ").nth(1)?.split([',', ')']).next()?.parse().ok();
    let mut pids: Vec<_> = lines.map(|line| pid(line).unwrap()).collect();
    pids.sort_unstable();
    pids
}

/// Empty once the process has ended, even if nobody has reaped it.
pub fn arguments(pid: u32) -> String {
    fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default()
}
