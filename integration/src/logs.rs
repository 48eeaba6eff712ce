//! Adds the logs of a test's processes to its error.

use anyhow::{Result, anyhow};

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
