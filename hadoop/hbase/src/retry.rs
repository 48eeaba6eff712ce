//! Decides whether a failed call is tried again, and waits before the next attempt.

use std::time::Duration;

use thalweg_net::Backoff;
use tokio::time::sleep;

use crate::{
    cluster::Cluster,
    error::{Error, Result},
};

/// How long a failure is retried that is more likely a wrong setting than an outage.
const FIRST_CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// A region that moves or splits is back sooner, and is not worth a warning.
const WARN_AFTER: Duration = Duration::from_secs(3);
/// The longest wait, as a multiple of `hbase.client.pause`.
const PAUSES_MAX: u32 = 20;

/// The failures since a call last made progress.
#[derive(Debug, Default)]
pub struct Retry(Option<Backoff>);

impl Retry {
    /// Waits if another attempt should follow, and otherwise returns the error to report.
    pub async fn after(&mut self, error: Error, cluster: &Cluster) -> Result<()> {
        if !error.is_transient() {
            return Err(error);
        }
        let settings = &cluster.settings;
        let limit = match &error {
            Error::ZooKeeper(_) | Error::Closed { .. } if !cluster.has_answered() => {
                settings.retry_for.min(FIRST_CONNECTION_TIMEOUT)
            }
            _ if error.is_throttled() => settings.operation_timeout,
            _ => settings.retry_for,
        };
        let start = || Backoff::new(settings.pause, settings.pause * PAUSES_MAX).with_jitter(0.25);
        let backoff = self.0.get_or_insert_with(start);
        let elapsed = backoff.elapsed();
        if elapsed >= limit {
            return Err(Error::GaveUp { seconds: elapsed.as_secs(), last: Box::new(error) });
        }
        tracing::debug!(%error, "a call to HBase has failed: trying again");
        if elapsed >= WARN_AFTER {
            (cluster.on_outage)(format!("HBase at `{}`", settings.quorum.join(",")), &error, limit - elapsed);
        }
        sleep(backoff.next_delay().min(limit - elapsed)).await;
        Ok(())
    }

    /// Repeats `attempt` until it succeeds or [`after`](Self::after) gives up.
    pub async fn run<T, F>(cluster: &Cluster, attempt: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let mut retry = Self::default();
        loop {
            match attempt().await {
                Err(error) => retry.after(error, cluster).await?,
                success => return success,
            }
        }
    }
}
