//! The capacity of a subpartition queue: a byte semaphore that lets an oversized batch pass alone.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// A budget of bytes from which queued items reserve shares.
pub struct ByteBudget {
    usage: Mutex<Usage>,
    /// Notified when bytes are released or the budget is closed.
    changed: Notify,
}

#[derive(Debug)]
struct Usage {
    reserved: usize,
    limit: usize,
    closed: bool,
}

/// A reservation that releases its bytes when dropped.
pub struct BudgetShare {
    budget: Arc<ByteBudget>,
    bytes: usize,
}

/// The error returned after the consumer has closed the queue.
#[derive(Debug)]
pub struct Closed;

impl ByteBudget {
    /// Creates an empty budget with a limit in bytes.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            usage: Mutex::new(Usage { reserved: 0, limit, closed: false }),
            changed: Notify::new(),
        })
    }

    /// Reserves `bytes` without waiting, or returns `None` if they do not fit. An empty budget grants any
    /// request, so that an oversized batch can pass.
    pub fn try_take(self: &Arc<Self>, bytes: usize) -> Result<Option<BudgetShare>, Closed> {
        let mut usage = self.usage.lock();
        if usage.closed {
            return Err(Closed);
        }
        if usage.reserved > 0 && usage.reserved.saturating_add(bytes) > usage.limit {
            return Ok(None);
        }
        usage.reserved += bytes;
        Ok(Some(BudgetShare { budget: Arc::clone(self), bytes }))
    }

    /// Reserves `bytes`, waiting until they fit.
    pub async fn take(self: &Arc<Self>, bytes: usize) -> Result<BudgetShare, Closed> {
        loop {
            // Register before checking, so that no notification is missed.
            let changed = self.changed.notified();
            if let Some(share) = self.try_take(bytes)? {
                return Ok(share);
            }
            changed.await;
        }
    }

    /// Returns the bytes that may be held at once.
    pub fn limit(&self) -> usize {
        self.usage.lock().limit
    }

    /// Makes all pending and future reservations fail.
    pub fn close(&self) {
        self.usage.lock().closed = true;
        self.changed.notify_waiters();
    }
}

impl Drop for BudgetShare {
    fn drop(&mut self) {
        self.budget.usage.lock().reserved -= self.bytes;
        self.budget.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn closing_fails_a_reservation_that_waits() {
        let budget = ByteBudget::new(10);
        let _first = budget.take(20).await.unwrap();
        let mut second = Box::pin(budget.take(1));
        assert!(poll!(second.as_mut()).is_pending());
        budget.close();
        assert!(second.await.is_err());
    }
}
