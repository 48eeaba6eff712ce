//! Makes sure that no task outlives this program, even if it gets SIGKILL.
//!
//! Each task is a process group. A shell outside this process reads the groups from a pipe, and kills those
//! that remain when the pipe closes.

use std::{
    io::{self, Write as _},
    os::unix::process::CommandExt as _,
    process::{Child, Command, Stdio},
};

use parking_lot::Mutex;

/// A positive number adds a group, and its negative removes it.
const SCRIPT: &str = r#"
awk '$1 > 0 { live[$1] } $1 < 0 { delete live[-$1] } END { for (group in live) print group }' |
while read -r group; do kill -s KILL -- "-$group"; done"#;

pub struct Reaper(Mutex<Child>);

/// A process whose whole group is killed on drop.
pub struct Group<'a> {
    pub pid: u32,
    pub child: tokio::process::Child,
    reaper: &'a Reaper,
}

impl Reaper {
    pub fn start() -> io::Result<Self> {
        let mut shell = Command::new("sh");
        // Its own group, or Ctrl-C would end it before it has done its work.
        shell.args(["-c", SCRIPT]).process_group(0);
        Ok(Self(Mutex::new(shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?)))
    }

    pub fn spawn(&self, command: &mut tokio::process::Command) -> io::Result<Group<'_>> {
        // The death signal covers the moment before the shell has heard of the group.
        // SAFETY: `prctl` is a plain system call, which is allowed between fork and exec.
        unsafe {
            command.pre_exec(|| {
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                Ok(())
            })
        };
        let child = command.process_group(0).stdin(Stdio::null()).spawn()?;
        let group = Group { pid: child.id().expect("nobody has waited for it"), child, reaper: self };
        self.tell(group.pid.into())?;
        Ok(group)
    }

    fn tell(&self, number: i64) -> io::Result<()> {
        let mut shell = self.0.lock();
        shell.stdin.as_mut().expect("standard input is piped").write_all(format!("{number}\n").as_bytes())
    }
}

impl Drop for Group<'_> {
    fn drop(&mut self) {
        signal_group(self.pid, libc::SIGKILL);
        self.reaper.tell(-i64::from(self.pid)).ok();
    }
}

pub fn signal_group(pid: u32, signal: i32) {
    // SAFETY: `killpg` takes no pointers.
    unsafe { libc::killpg(pid as i32, signal) };
}
