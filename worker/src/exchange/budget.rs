//! The capacity of a subpartition queue: a byte semaphore whose limit can change while it is in use.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// A budget of bytes from which queued items reserve shares.
pub struct ByteBudget {
    usage: Mutex<Usage>,
    /// Notified when bytes are released, the limit is raised, or the budget is closed.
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

    /// Returns the current limit in bytes.
    pub fn limit(&self) -> usize {
        self.usage.lock().limit
    }

    /// Changes the limit. Existing shares stay valid even if they exceed it.
    pub fn set_limit(&self, limit: usize) {
        let before = std::mem::replace(&mut self.usage.lock().limit, limit);
        if limit > before {
            self.changed.notify_waiters();
        }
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
    async fn the_limit_may_change_while_a_reservation_waits() {
        let budget = ByteBudget::new(100);
        let first = budget.take(80).await.unwrap();
        let mut second = Box::pin(budget.take(80));
        assert!(poll!(second.as_mut()).is_pending());
        budget.set_limit(10);
        assert!(poll!(second.as_mut()).is_pending());
        budget.set_limit(160);
        let second = second.await.unwrap();
        // The limit drops below the reserved bytes. Nothing is granted until the budget is empty, and then
        // one request of any size.
        budget.set_limit(10);
        let mut third = Box::pin(budget.take(20));
        drop(first);
        assert!(poll!(third.as_mut()).is_pending());
        drop(second);
        let _third = third.await.unwrap();
        let mut fourth = Box::pin(budget.take(1));
        assert!(poll!(fourth.as_mut()).is_pending());
        budget.close();
        assert!(fourth.await.is_err());
    }
}
