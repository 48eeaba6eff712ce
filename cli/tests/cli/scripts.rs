//! The scripts in `bin/` that start and stop a cluster.

use std::{
    fs,
    os::unix::fs::symlink,
    process::{Command, Stdio},
};

use crate::{
    site::{Site, wait_until},
    thalweg::{binary, capture, in_package},
};

/// An installation whose binary has another name. Dropping it stops what its scripts have started.
struct Installation(Site);

impl Installation {
    fn new() -> Self {
        let site = Site::for_cluster();
        symlink(binary(), site.path("engine-1.2.3")).unwrap();
        Self(site)
    }

    fn command(&self, script: &str) -> Command {
        let mut command = Command::new(in_package("../bin").join(script));
        for (name, value) in self.0.command(&[]).get_envs() {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command.env("THALWEG", self.0.path("engine-1.2.3")).env("THALWEG_RUN_DIR", self.0.path("run"));
        command.stdin(Stdio::null());
        command
    }

    fn run(&self, script: &str) -> String {
        let ran = capture(self.command(script).output().unwrap());
        assert_eq!(ran.code, 0, "{script}: {}{}", ran.stdout, ran.stderr);
        ran.stdout
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path("run").join(name)).unwrap()
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        self.command("stop-cluster.sh").output().ok();
    }
}

fn is_running(pid: &str) -> bool {
    // A process that has ended has no arguments, even before its parent has reaped it.
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|arguments| !arguments.is_empty())
}

#[test]
fn a_cluster_of_a_renamed_binary_stops_and_keeps_its_logs() {
    let installation = Installation::new();
    for starts in 1..=2 {
        installation.run("start-cluster.sh");
        assert_eq!(
            installation.0.stdout(&["sql", "-t", "remote", "-e", "SELECT 7 AS n", "-o", "csv"]),
            "n\n7\n"
        );
        let pids = installation.read("jobmanager.pids") + &installation.read("taskmanager.pids");
        let said = installation.run("stop-cluster.sh");
        assert_eq!(pids.lines().count(), 2);
        for pid in pids.lines() {
            assert!(!is_running(pid) && said.contains(&format!("(process {pid})")), "{pid}: {said}");
        }
        for log in ["jobmanager-0.log", "taskmanager-0.log"].map(|name| installation.read(name)) {
            assert_eq!(log.matches(" ready ").count(), starts, "{log}");
        }
    }
}

#[test]
fn a_failed_start_is_not_mistaken_for_the_one_before() {
    let installation = Installation::new();
    installation.0.write("run/jobmanager-0.log", "JobManager ready at http://127.0.0.1:1\n");
    let failed =
        capture(installation.command("jobmanager.sh").args(["start", "-Drest.port=x"]).output().unwrap());
    assert!(failed.code == 1 && failed.stderr.contains("`rest.port` cannot be `x`"), "{}", failed.stderr);
}

#[test]
fn stopping_names_what_had_ended_and_spares_other_programs() {
    let installation = Installation::new();
    // It ends when the test drops its stdin.
    let mut other = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    let mut ended = Command::new("true").spawn().unwrap();
    let (other_pid, ended_pid) = (other.id().to_string(), ended.id().to_string());
    wait_until(
        "one to run and one to end",
        || (is_running(&other_pid), is_running(&ended_pid)),
        |seen| *seen == (true, false),
    );
    installation.0.write("run/jobmanager.pids", &format!("{other_pid}\n{ended_pid}\n"));

    let said = installation.run("stop-cluster.sh");
    assert!(said.contains(&format!("process {other_pid} is another program")), "{said}");
    assert!(said.contains(&format!("(process {ended_pid}) had already ended")), "{said}");
    assert!(other.wait().unwrap().success() && ended.wait().unwrap().success());
}
