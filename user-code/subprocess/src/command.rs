//! Runs a command to its end, in a process group that does not outlive it or this process.

use std::{
    cell::Cell,
    collections::VecDeque,
    io::{self, PipeReader, Read},
    os::unix::process::CommandExt as _,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{child::spawn_when_closed, output::LastLines};

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The time between `SIGTERM` and `SIGKILL`, in which `spark-submit` can stop its application.
const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// How long a command runs on while this process is paused. It must exceed `GRACE_PERIOD`.
pub const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long the last output is awaited. A process that has left the group may hold the pipe open.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);
const OUTPUT_BYTES_MAX: usize = 8 << 20;

/// How a command has ended.
#[derive(Debug)]
pub struct CommandEnd {
    /// `None` if the caller has stopped it.
    pub status: Option<ExitStatus>,
    /// Its last lines as one, for an error.
    pub last_lines: String,
    /// The last 8 MiB of its standard output and standard error.
    pub output: Vec<u8>,
}

/// Blocks until the command has ended, and stops it once `must_stop` holds. `name` stands for it in the log.
pub fn run_command(name: &str, mut command: Command, must_stop: &dyn Fn() -> bool) -> io::Result<CommandEnd> {
    let group = ProcessGroup::start(PAUSE_MAX)?;
    let (pipe, printed) = io::pipe()?;
    command.process_group(group.id()).stdin(Stdio::null()).stdout(printed.try_clone()?).stderr(printed);

    let output = Arc::new(Mutex::new(VecDeque::new()));
    let last_lines = Arc::new(LastLines::default());
    let (reading, output_ended) = mpsc::channel::<()>();
    let tee = Tee { pipe, kept: Arc::clone(&output) };
    let lines = Arc::clone(&last_lines);
    let name = name.to_owned();
    let span = tracing::Span::current();
    thread::Builder::new().name("thalweg-command".to_owned()).spawn(move || {
        span.in_scope(|| lines.follow(&name, tee));
        drop(reading);
    })?;

    let mut process = spawn_when_closed(&mut command)?;
    // It holds the writing end of the pipe.
    drop(command);
    let last_check = Cell::new(uptime());
    let status = wait_unless(&mut process, &|| {
        // The group was suspended together with this process, and a retry may be running by now.
        let now = uptime();
        if now.saturating_sub(last_check.replace(now)) > PAUSE_MAX {
            group.signal(libc::SIGKILL);
        }
        group.send_heartbeat();
        must_stop()
    })?;
    if status.is_none() {
        group.signal(libc::SIGTERM);
        // The output ends with the last process. A script may end before the program that it has started.
        let since = Instant::now();
        let _ = output_ended.recv_timeout(GRACE_PERIOD);
        wait_unless(&mut process, &|| since.elapsed() >= GRACE_PERIOD)?;
        process.kill()?;
        process.wait()?;
    }
    drop(group);
    let _ = output_ended.recv_timeout(OUTPUT_TIMEOUT);
    let output = Vec::from(std::mem::take(&mut *output.lock()));
    Ok(CommandEnd { status, last_lines: last_lines.text(), output })
}

/// Unlike `Instant`, this counts the time in which the machine was suspended.
fn uptime() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = libc::CLOCK_BOOTTIME;
    #[cfg(not(target_os = "linux"))]
    let clock = libc::CLOCK_MONOTONIC;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for the write.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

fn wait_unless(process: &mut Child, must_stop: &dyn Fn() -> bool) -> io::Result<Option<ExitStatus>> {
    loop {
        let status = process.try_wait()?;
        if status.is_some() || must_stop() {
            return Ok(status);
        }
        thread::park_timeout(CHECK_INTERVAL);
    }
}

/// A process group that is killed on drop. Its leader is a shell that kills the group when its input closes,
/// which also happens if this process is killed, or when the heartbeats stop.
struct ProcessGroup(Child);

impl ProcessGroup {
    fn start(pause_max: Duration) -> io::Result<Self> {
        const SCRIPT: &str = "trap '' TERM; trap 'seconds=0' WINCH; exec 3<&0
            { read line <&3; kill -s KILL 0; } &
            seconds=0
            while [ $seconds -lt $1 ]; do sleep 1 || read line; seconds=$((seconds + 1)); done
            kill -s KILL 0";
        let mut leader = Command::new("/bin/sh");
        leader.args(["-c", SCRIPT, "sh"]).arg(pause_max.as_secs().to_string()).env_clear().process_group(0);
        leader.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(Self)
    }

    fn id(&self) -> i32 {
        self.0.id().cast_signed()
    }

    /// Uses a signal that the shell ignores until it has set its trap.
    fn send_heartbeat(&self) {
        // SAFETY: the leader has not been waited for, so its id still names it.
        unsafe { libc::kill(self.id(), libc::SIGWINCH) };
    }

    fn signal(&self, signal: i32) {
        // SAFETY: the leader has not been waited for, so its id still names the group.
        unsafe { libc::kill(-self.id(), signal) };
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.signal(libc::SIGKILL);
        let _ = self.0.wait();
    }
}

/// Keeps the last bytes that are read from a pipe.
struct Tee {
    pipe: PipeReader,
    kept: Arc<Mutex<VecDeque<u8>>>,
}

impl Read for Tee {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.pipe.read(buffer)?;
        let mut kept = self.kept.lock();
        kept.extend(&buffer[..length]);
        let excess = kept.len().saturating_sub(OUTPUT_BYTES_MAX);
        kept.drain(..excess);
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn a_command_ends_with_its_status_and_the_end_of_its_output() {
        let script = "head -c 9000000 /dev/zero; seq 9 >&2; exit 3";
        let end = run_command("the test", shell(script), &|| false).unwrap();
        assert_eq!(end.status.unwrap().code(), Some(3));
        assert_eq!(end.last_lines, "6 / 7 / 8 / 9");
        assert_eq!(end.output.len(), OUTPUT_BYTES_MAX);
        assert!(end.output.ends_with(b"8\n9\n"));
    }

    #[test]
    fn the_children_of_a_stopped_command_get_sigterm() {
        let folder = tempfile::tempdir().unwrap();
        let mut command = shell("(trap 'echo stopped; exit' TERM; sleep 100 & : > ready; wait) & wait");
        command.current_dir(folder.path());
        let end = run_command("the test", command, &|| folder.path().join("ready").exists()).unwrap();
        assert_eq!(end.status, None);
        assert!(end.last_lines.contains("stopped"), "{end:?}");
    }

    #[test]
    fn a_group_lasts_only_while_it_gets_heartbeats() {
        let group = ProcessGroup::start(Duration::from_secs(3)).unwrap();
        let sleep = |seconds: &str| Command::new("sleep").arg(seconds).process_group(group.id()).spawn();
        let status = wait_unless(&mut sleep("4").unwrap(), &|| {
            group.send_heartbeat();
            false
        });
        assert!(status.unwrap().unwrap().success());
        assert!(!sleep("100").unwrap().wait().unwrap().success());
    }

    #[test]
    fn a_group_ends_when_its_parent_is_gone() {
        let mut group = ProcessGroup::start(Duration::from_secs(1_000)).unwrap();
        let mut member = Command::new("sleep").arg("100").process_group(group.id()).spawn().unwrap();
        drop(group.0.stdin.take());
        assert!(!member.wait().unwrap().success());
    }
}
