//! Limits the attempts towards one destination, in number and in time. Each destination has a limiter of its
//! own, so one that hangs holds up no other.

use std::time::Duration;

use anyhow::{Result, ensure};
use thalweg_graph::{Options, options::ALERTS_TIMEOUT};
use thalweg_scheduler::schedules::Undelivered;
use tokio::sync::Semaphore;

/// Thousands of runs can fail together, and must not use up the leader's sockets and processes.
const ATTEMPTS_MAX: usize = 8;

pub(super) struct Limiter {
    permits: Semaphore,
    timeout: Duration,
}

impl Limiter {
    pub(super) fn new(options: &Options) -> Result<Self> {
        let timeout = options.get(&ALERTS_TIMEOUT)?;
        ensure!(!timeout.is_zero(), "`{}` cannot be 0: no notice would be delivered", ALERTS_TIMEOUT.name);
        Ok(Self { permits: Semaphore::new(ATTEMPTS_MAX), timeout })
    }

    /// Waits for a permit, and then makes the attempt. `overdue` begins the reason of a timeout.
    pub(super) async fn run(
        &self,
        overdue: &str,
        attempt: impl Future<Output = Result<(), Undelivered>>,
    ) -> Result<(), Undelivered> {
        let _permit = self.permits.acquire().await.expect("the semaphore is never closed");
        let timed_out = |_| Undelivered::for_now(format!("{overdue} within {:?}", self.timeout));
        tokio::time::timeout(self.timeout, attempt).await.map_err(timed_out)?
    }
}
