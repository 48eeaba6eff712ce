//! A pid file that cannot go stale. Its process holds a POSIX lock on it for life, and the kernel tells who
//! holds a lock. The number in the file is only for people and other tools: no signal is sent to it.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::{fd::AsRawFd as _, unix::process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Child, Command},
};

/// The lines after the process id.
#[derive(Debug, PartialEq, Eq)]
pub struct Label {
    /// The configuration file, which tells the clusters of a host apart.
    pub config: PathBuf,
    /// The id under which a worker registers.
    pub worker: Option<String>,
}

pub struct PidFile(pub PathBuf);

impl PidFile {
    /// Starts the process that owns this file. Fails if another one does.
    pub fn spawn(&self, mut command: Command, label: &Label) -> io::Result<Child> {
        let mut file = File::options().create(true).append(true).open(&self.0)?;
        let descriptor = file.as_raw_fd();
        // A lock outlives `exec` only if its descriptor does. The child's own children do not inherit it.
        let take_lock = move || {
            // SAFETY: the descriptor is open, and the lock's description outlives the call.
            check(unsafe { libc::fcntl(descriptor, libc::F_SETLK, &whole_file()) })?;
            // SAFETY: this operation takes no pointer.
            check(unsafe { libc::fcntl(descriptor, libc::F_SETFD, 0) })
        };
        // SAFETY: the closure only makes system calls. It neither allocates nor locks memory.
        let child = unsafe { command.pre_exec(take_lock) }.spawn()?;
        file.set_len(0)?;
        let worker = label.worker.as_deref().unwrap_or_default();
        file.write_all(format!("{}\n{}\n{worker}\n", child.id(), label.config.display()).as_bytes())?;
        Ok(child)
    }

    /// Returns the id of the process that owns this file, if that still runs.
    pub fn owner(&self) -> io::Result<Option<u32>> {
        let file = match File::open(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        let mut lock = whole_file();
        // SAFETY: the descriptor is open, and `lock` outlives the call.
        check(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETLK, &mut lock) })?;
        match (i32::from(lock.l_type), u32::try_from(lock.l_pid)) {
            (UNLOCKED, _) => Ok(None),
            (_, Ok(pid @ 1..)) => Ok(Some(pid)),
            _ => Err(io::Error::other("its process runs on another host or in another container")),
        }
    }

    pub fn label(&self) -> io::Result<Label> {
        let text = fs::read_to_string(&self.0)?;
        let mut lines = text.lines().skip(1);
        let config = Path::new(lines.next().unwrap_or_default()).to_owned();
        Ok(Label { config, worker: lines.next().filter(|id| !id.is_empty()).map(str::to_owned) })
    }

    /// Sends a signal to the owner, if there is one.
    pub fn signal(&self, signal: libc::c_int) -> io::Result<()> {
        let Some(pid) = self.owner()? else { return Ok(()) };
        // SAFETY: `kill` takes no pointers.
        match check(unsafe { libc::kill(pid.cast_signed(), signal) }) {
            Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Ok(()),
            sent => sent,
        }
    }
}

/// The constants' type differs between systems.
const UNLOCKED: i32 = libc::F_UNLCK as _;

fn whole_file() -> libc::flock {
    // SAFETY: the struct holds only integers. Zeros mean from the start to the end.
    let mut lock: libc::flock = unsafe { std::mem::zeroed() };
    lock.l_type = libc::F_WRLCK as _;
    lock
}

fn check(returned: libc::c_int) -> io::Result<()> {
    if returned < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeper() -> Command {
        let mut command = Command::new("sleep");
        command.arg("600");
        command
    }

    #[test]
    fn a_file_has_one_owner_for_as_long_as_that_lives() {
        let folder = tempfile::tempdir().unwrap();
        let file = PidFile(folder.path().join("a.pid"));
        let label = Label { config: "/etc/a b.yaml".into(), worker: Some("w".into()) };
        assert_eq!(file.owner().unwrap(), None);

        let mut child = file.spawn(sleeper(), &label).unwrap();
        let second = file.spawn(sleeper(), &Label { config: "/other".into(), worker: None });
        let seen = (file.owner().unwrap(), file.label().unwrap());
        file.signal(libc::SIGKILL).unwrap();
        child.wait().unwrap();
        assert!(second.is_err());
        assert_eq!(seen, (Some(child.id()), label));
        assert_eq!(file.owner().unwrap(), None);
    }
}
