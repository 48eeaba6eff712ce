//! Keeps a former leader from changing tables and external catalogs, which know nothing of Raft's terms.
//!
//! A leader that was paused or cut off in the middle of `DROP TABLE` or `TRUNCATE` would otherwise go on after
//! its successor has filled the table again.

use std::{future::poll_fn, pin::pin, task::Poll, time::Duration};

use thalweg_scheduler_quorum::quorum::Proposer;
use tokio::{sync::watch, time::timeout};

const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Ties background work to one leadership.
pub(super) struct LeaderFence {
    /// `None` without high availability, where no other JobManager takes over.
    pub proposer: Option<Proposer>,
    /// Changes when this member is elected or steps down.
    pub leadership: watch::Receiver<()>,
}

impl LeaderFence {
    /// Runs `work` only while no other member can have been elected. Drops it when the leadership ends, and then
    /// returns `None`.
    pub async fn run<F: Future>(&self, work: F) -> Option<F::Output> {
        match &self.proposer {
            Some(proposer) => run_with_lease(work, || proposer.has_lease(), self.leadership.clone()).await,
            None => Some(work.await),
        }
    }
}

async fn run_with_lease<F: Future>(
    work: F,
    has_lease: impl Fn() -> bool,
    mut leadership: watch::Receiver<()>,
) -> Option<F::Output> {
    let mut work = pin!(work);
    loop {
        // After a pause, the work may be woken before the member has noticed anything.
        let leased = poll_fn(|context| match has_lease() {
            true => work.as_mut().poll(context).map(Some),
            false => Poll::Ready(None),
        });
        let output = tokio::select! {
            biased;
            _ = leadership.changed() => return None,
            output = leased => output,
        };
        if output.is_some() || timeout(LEASE_POLL_INTERVAL, leadership.changed()).await.is_ok() {
            return output;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn work_waits_for_the_lease_and_ends_with_the_leadership() {
        for steps_down in [false, true] {
            let has_lease = Cell::new(true);
            let leadership = watch::Sender::new(());
            let work = async {
                has_lease.set(false);
                tokio::task::yield_now().await;
            };
            let mut fenced = pin!(run_with_lease(work, || has_lease.get(), leadership.subscribe()));
            for _ in 0..3 {
                assert_eq!(fenced.as_mut().now_or_never(), None);
            }
            has_lease.set(true);
            if steps_down {
                leadership.send_replace(());
            }
            assert_eq!(fenced.await.is_none(), steps_down);
        }
    }
}
