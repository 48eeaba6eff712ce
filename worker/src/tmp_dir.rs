//! The worker's private directories for spilled data and shuffle files, one in each configured temporary
//! directory.
//!
//! Each contains a file that stays locked until the worker exits or crashes. A starting worker removes the
//! directories whose lock is free.

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

const PREFIX: &str = "thalweg-worker-";
const LOCK: &str = "lock";
/// How many names to try. A name may be in use, or another starting worker may mistake the new directory for
/// an abandoned one.
const TRIES: usize = 8;

/// The worker's temporary directories, removed on drop.
#[derive(Debug)]
pub struct TmpDirs {
    dirs: Vec<LockedDir>,
}

#[derive(Debug)]
struct LockedDir {
    path: PathBuf,
    /// Kept open to hold the lock.
    _lock: File,
}

/// A failure to create a temporary directory.
#[derive(Debug, thiserror::Error)]
#[error("cannot use `{}` for temporary files; set `io.tmp.dirs` to a folder that can be written", path.display())]
pub struct Error {
    path: PathBuf,
    source: io::Error,
}

impl TmpDirs {
    /// Creates one directory in each of `parents`, or in the system's temporary directory if `parents` is
    /// empty. Also removes the directories of dead workers.
    pub fn create(parents: &[PathBuf]) -> Result<Self, Error> {
        let system = [std::env::temp_dir()];
        let parents = if parents.is_empty() { &system } else { parents };
        let dirs = parents
            .iter()
            .map(|parent| {
                remove_leftovers(parent);
                LockedDir::create(parent).map_err(|source| Error { path: parent.clone(), source })
            })
            .collect::<Result<_, _>>()?;
        Ok(Self { dirs })
    }

    /// Returns the directories. There is always at least one.
    pub fn paths(&self) -> Vec<PathBuf> {
        self.dirs.iter().map(|dir| dir.path.clone()).collect()
    }
}

impl LockedDir {
    fn create(parent: &Path) -> io::Result<Self> {
        fs::create_dir_all(parent)?;
        for number in 0..TRIES {
            let path = parent.join(format!("{PREFIX}{}-{number}", std::process::id()));
            match fs::create_dir(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
                result => result?,
            }
            let lock = File::create(path.join(LOCK))?;
            if lock.try_lock().is_ok() {
                return Ok(Self { path, _lock: lock });
            }
        }
        Err(io::Error::new(io::ErrorKind::AlreadyExists, format!("{TRIES} names were taken")))
    }
}

impl Drop for LockedDir {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            tracing::warn!(path = %self.path.display(), %error, "cannot remove a temporary folder");
        }
    }
}

fn remove_leftovers(parent: &Path) {
    let Ok(entries) = fs::read_dir(parent) else { return };
    for entry in entries.flatten() {
        let is_ours = entry.file_name().to_str().is_some_and(|name| name.starts_with(PREFIX));
        if is_ours && is_abandoned(&entry.path()) {
            match fs::remove_dir_all(entry.path()) {
                Ok(()) => tracing::info!(path = %entry.path().display(), "removed a dead worker's directory"),
                Err(error) => {
                    tracing::warn!(path = %entry.path().display(), %error, "cannot remove a dead worker's directory");
                }
            }
        }
    }
}

/// Returns whether the directory's lock is free. A directory without a lock file is still being created by
/// another worker.
fn is_abandoned(dir: &Path) -> bool {
    match File::open(dir.join(LOCK)) {
        Ok(lock) => !matches!(lock.try_lock(), Err(TryLockError::WouldBlock | TryLockError::Error(_))),
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_of_dead_workers_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let dead = parent.path().join("thalweg-worker-1-0");
        fs::create_dir(&dead).unwrap();
        fs::write(dead.join(LOCK), "").unwrap();
        fs::write(dead.join("shuffle"), "old").unwrap();

        let parents = [parent.path().to_owned()];
        let living = TmpDirs::create(&parents).unwrap();
        assert!(!dead.exists(), "nobody holds the lock of the dead worker's folder");

        let other = TmpDirs::create(&parents).unwrap();
        assert!(living.paths()[0].exists(), "a living worker's folder is not a leftover");
        assert_ne!(living.paths(), other.paths());

        drop((living, other));
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_directory_that_cannot_be_created_is_named() {
        let parent = tempfile::tempdir().unwrap();
        let file = parent.path().join("file");
        fs::write(&file, "").unwrap();
        let error = TmpDirs::create(std::slice::from_ref(&file)).unwrap_err();
        assert!(error.to_string().contains(file.to_str().unwrap()), "{error}");
    }
}
