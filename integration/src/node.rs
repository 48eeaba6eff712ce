//! Starts child processes that cannot outlive the test process, even if it is killed.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Result};

use crate::checkout;

const LOG_TAIL_LINES: usize = 30;

/// A process supervised by `guard.sh`, which kills it on drop or when the test process ends.
#[derive(Debug)]
pub struct Node {
    /// The id of the supervised process, not of the guard.
    pub pid: u32,
    pub log: PathBuf,
    guard: Child,
}

impl Node {
    /// Starts `command` with its output redirected to `log`.
    pub fn start(command: &Command, log: PathBuf) -> Result<Self> {
        let script = checkout::integration("services/guard.sh");
        let mut guarded = Command::new(script);
        guarded.arg(&log).arg(command.get_program()).args(command.get_args());
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => guarded.env(name, value),
                None => guarded.env_remove(name),
            };
        }
        let mut guard = guarded.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0).spawn()?;
        let mut line = String::new();
        BufReader::new(guard.stdout.take().expect("standard output is piped")).read_line(&mut line)?;
        let pid = line.trim().parse().with_context(|| format!("guard.sh printed `{line}`"))?;
        Ok(Self { pid, log, guard })
    }

    /// Kills the process with SIGKILL to simulate a crash.
    pub fn kill(&self) {
        self.signal(libc::SIGKILL);
    }

    /// Sends a signal to the process, ignoring errors.
    pub fn signal(&self, number: i32) {
        signal(self.pid, number)
    }

    /// Returns whether all threads of the process have exited. Its files and locks are released only then.
    pub fn has_ended(&self) -> bool {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.pid)).unwrap_or_default();
        let state = stat.rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().next());
        let threads = fs::read_dir(format!("/proc/{}/task", self.pid)).map_or(0, Iterator::count);
        threads <= 1 && state.is_none_or(|state| matches!(state, "Z" | "X"))
    }

    /// Reads a field of `/proc/PID/status`, such as `VmRSS` or `VmHWM`, in bytes.
    pub fn memory_bytes(&self, name: &str) -> Option<u64> {
        memory_bytes(self.pid, name)
    }

    /// Returns the CPU time that all threads of the process have used so far.
    pub fn cpu_time(&self) -> Option<Duration> {
        cpu_time(self.pid)
    }

    /// Returns the last lines of the log, for error messages.
    pub fn log_tail(&self) -> String {
        log_tail(&self.log)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.guard.stdin.take());
        let _ = self.guard.wait();
    }
}

pub(crate) fn signal(pid: u32, number: i32) {
    // SAFETY: kill has no memory preconditions.
    unsafe { libc::kill(pid as libc::pid_t, number) };
}

/// Reads a field of `/proc/PID/status` in bytes.
pub fn memory_bytes(pid: u32, name: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? * 1024)
}

/// Returns the CPU time that all threads of a process have used so far.
pub fn cpu_time(pid: u32) -> Option<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name in parentheses may contain spaces. User and system time are the 12th and 13th fields after
    // it.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?;
    // SAFETY: sysconf has no preconditions.
    let ticks_per_second = unsafe { libc::sysconf(libc::_SC_CLK_TCK) } as u64;
    Some(Duration::from_millis(ticks * 1000 / ticks_per_second))
}

pub(crate) fn log_tail(file: &Path) -> String {
    let log = fs::read_to_string(file).unwrap_or_default();
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
}
