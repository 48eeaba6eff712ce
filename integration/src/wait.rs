//! Waits for conditions in a cluster whose processes come and go.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow};

/// Generous, because many JVMs may share few cores.
pub const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Polls until `holds` returns true. An error counts as false, and the last one is reported on timeout.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    until_some(what, async || Ok(holds().await?.then_some(()))).await
}

/// Polls like [`until`], and returns the first value found.
pub async fn until_some<T>(what: &str, mut find: impl AsyncFnMut() -> Result<Option<T>>) -> Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = find().await.and_then(|found| found.ok_or_else(|| anyhow!("it did not happen")));
        if found.is_ok() || Instant::now() > deadline {
            return found.with_context(|| format!("waited {TIMEOUT:?} for {what}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
