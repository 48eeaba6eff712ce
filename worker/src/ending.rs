//! The requests to end a worker: at once, or after it has handed over its work.
//!
//! The leader ends a drain, because only it knows when no job needs the worker's slots and results any more.

use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Shared between a worker's handle, which makes the requests, and its link to the leader.
#[derive(Debug, Clone, Default)]
pub struct ShutdownSignals {
    /// Cancelled when the worker must stop now.
    pub stop: CancellationToken,
    /// Cancelled when the worker starts to drain.
    pub drain: CancellationToken,
}

impl ShutdownSignals {
    /// Starts to drain, and stops after `timeout` at the latest.
    pub fn drain_for(&self, timeout: Duration) {
        self.drain.cancel();
        let stop = self.stop.clone();
        tokio::spawn(async move {
            if stop.run_until_cancelled(sleep(timeout)).await.is_some() {
                tracing::warn!(?timeout, "the drain is out of time; the remaining tasks restart elsewhere");
                stop.cancel();
            }
        });
    }
}
