//! Sends stderr to a file, and keeps that file and its predecessors within a size and a number.
//!
//! The file is copied and emptied, not renamed. Panics, `print` sinks and child processes write to it too,
//! and would go on filling a renamed one.

use std::{
    fs::{self, File},
    io,
    os::fd::AsRawFd as _,
    path::PathBuf,
    thread,
    time::Duration,
};

/// A file exceeds its size by what is written within this time.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A log file and its limits.
pub struct LogFile {
    pub path: PathBuf,
    pub bytes_max: u64,
    /// Includes the current file.
    pub files_max: u32,
}

impl LogFile {
    /// Appends the process's stderr to the file from now on, and starts the thread that rotates it.
    pub fn take_stderr(self) -> io::Result<()> {
        let file = File::options().create(true).append(true).open(&self.path)?;
        // SAFETY: both descriptors are open, and stderr stays open throughout.
        if unsafe { libc::dup2(file.as_raw_fd(), libc::STDERR_FILENO) } < 0 {
            return Err(io::Error::last_os_error());
        }
        thread::Builder::new().name("log-file".to_owned()).spawn(move || self.keep_bounded(&file)).map(drop)
    }

    fn keep_bounded(&self, file: &File) {
        loop {
            if file.metadata().is_ok_and(|file| file.len() >= self.bytes_max)
                && let Err(error) = self.rotate(file)
            {
                // On a full disk, only this makes room for new lines.
                let emptied = file.set_len(0).is_ok();
                tracing::warn!(path = %self.path.display(), %error, emptied, "cannot rotate the log file");
            }
            thread::park_timeout(CHECK_INTERVAL);
        }
    }

    fn rotate(&self, file: &File) -> io::Result<()> {
        let mut current = File::open(&self.path)?;
        for number in (1..self.files_max - 1).rev() {
            match fs::rename(self.numbered(number), self.numbered(number + 1)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                renamed => renamed?,
            }
        }
        let mut copy = File::create(self.numbered(1))?;
        copy.set_permissions(file.metadata()?.permissions())?;
        io::copy(&mut current, &mut copy)?;
        // Writers wait only while the lines are copied that they have added meanwhile.
        let _writers = (io::stdout().lock(), io::stderr().lock());
        io::copy(&mut current, &mut copy)?;
        file.set_len(0)
    }

    fn numbered(&self, number: u32) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        path.push(format!(".{number}"));
        path.into()
    }
}
