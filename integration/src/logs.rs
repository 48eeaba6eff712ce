//! Keeps the logs of a test's processes, and adds them to its error.

use std::{fs, path::PathBuf, time::Duration};

use anyhow::{Result, anyhow};

use crate::cache;

const RETENTION: Duration = Duration::from_secs(24 * 60 * 60);

/// Creates a log directory in the cache, and removes expired ones. It outlives even a test that passes, because
/// a cluster that is dropped on an early return cannot tell whether its test will fail.
pub(crate) fn create_folder() -> Result<PathBuf> {
    let root = cache::folder().join("test-logs");
    fs::create_dir_all(&root)?;
    for entry in fs::read_dir(&root)?.flatten() {
        let modified = entry.metadata().and_then(|metadata| metadata.modified());
        if modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > RETENTION)) {
            // Another test may be removing it too.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
    Ok(tempfile::Builder::new().prefix("cluster-").tempdir_in(root)?.keep())
}

/// Like [`anyhow::Context`], which would put the cause after hundreds of log lines, where CI cuts it off.
pub trait WithLogs<T> {
    /// Appends `logs` to an error and its causes.
    fn with_logs(self, logs: impl FnOnce() -> String) -> Result<T>;
}

impl<T> WithLogs<T> for Result<T> {
    fn with_logs(self, logs: impl FnOnce() -> String) -> Result<T> {
        self.map_err(|error| anyhow!("{error:#}\n{}", logs()))
    }
}
