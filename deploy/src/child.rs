//! Starts and stops child processes, for `process` and `local`.

use std::{io, process::Stdio, time::Duration};

use tokio::{
    process::{Child, Command},
    time,
};

/// What happens to a worker process if the JobManager that started it is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Orphans {
    /// It gets `SIGTERM`. Only Linux supports this.
    Stop,
    /// It keeps running, because another JobManager can take it over.
    Keep,
}

/// Starts a process, which is killed if the returned handle is dropped.
pub(crate) fn spawn(mut command: Command, orphans: Orphans) -> io::Result<Child> {
    command.stdin(Stdio::null()).kill_on_drop(true);
    match orphans {
        #[cfg(target_os = "linux")]
        Orphans::Stop => stop_with_parent(&mut command).spawn(),
        _ => command.spawn(),
    }
}

/// The kernel sends the signal when the spawning *thread* ends. The runtime's worker threads last as long as
/// the process, but those of `spawn_blocking` do not.
#[cfg(target_os = "linux")]
fn stop_with_parent(command: &mut Command) -> &mut Command {
    let parent = std::process::id();
    let request_signal = move || {
        // SAFETY: this `prctl` operation takes no pointers.
        if unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGTERM as libc::c_ulong) } != 0 {
            return Err(io::Error::last_os_error());
        }
        // The parent may have died before the request.
        match std::os::unix::process::parent_id() == parent {
            true => Ok(()),
            false => Err(io::Error::from_raw_os_error(libc::ESRCH)),
        }
    };
    // SAFETY: the closure only makes system calls. It neither allocates nor locks.
    unsafe { command.pre_exec(request_signal) }
}

/// Asks the process to stop without draining, and waits for it to exit. Kills it after `timeout`.
pub(crate) async fn stop(mut child: Child, timeout: Duration) -> io::Result<()> {
    let Some(pid) = child.id() else { return Ok(()) };
    let pid = libc::pid_t::try_from(pid).map_err(io::Error::other)?;
    // `SIGTERM` alone starts a drain. `SIGINT` alone is ignored by a background process that is still starting.
    for signal in [libc::SIGTERM, libc::SIGINT] {
        // SAFETY: `kill` takes no pointers. The child has not been reaped, so its pid cannot have been reused.
        if unsafe { libc::kill(pid, signal) } != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    match time::timeout(timeout, child.wait()).await {
        Ok(ended) => ended.map(drop),
        Err(_) => {
            tracing::warn!(pid, "the worker did not stop in time; killing it");
            child.kill().await
        }
    }
}
