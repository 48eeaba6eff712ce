//! Spaces out requests. All subtasks of a process that call one model at one rate share a limit.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

static SHARED: Mutex<BTreeMap<(String, Duration), Weak<RateLimit>>> = Mutex::new(BTreeMap::new());

/// Lets one request start in each interval.
pub struct RateLimit {
    interval: Duration,
    next_start: Mutex<Instant>,
    /// Serves the waiting requests in order.
    queue: tokio::sync::Mutex<()>,
}

impl RateLimit {
    /// Returns the process's limit for `key`. Without a rate, only a [`pause`](Self::pause) delays requests.
    pub fn shared(key: String, requests_per_minute: Option<u64>) -> Arc<Self> {
        let interval =
            requests_per_minute.map_or(Duration::ZERO, |rate| Duration::from_secs(60).div_f64(rate as f64));
        let mut shared = SHARED.lock();
        shared.retain(|_, limit| limit.strong_count() > 0);
        let known = shared.entry((key, interval)).or_default();
        known.upgrade().unwrap_or_else(|| {
            let limit = Arc::new(Self {
                interval,
                next_start: Mutex::new(Instant::now()),
                queue: Default::default(),
            });
            *known = Arc::downgrade(&limit);
            limit
        })
    }

    /// Waits until a request may start.
    pub async fn wait(&self) {
        let _first = self.queue.lock().await;
        while let Some(start) = self.try_start() {
            sleep_until(start).await;
        }
    }

    /// Lets no request start before `end`.
    pub fn pause(&self, end: Instant) {
        let mut next_start = self.next_start.lock();
        *next_start = end.max(*next_start);
    }

    /// Returns when to try again, if it is too early.
    fn try_start(&self) -> Option<Instant> {
        let (mut next_start, now) = (self.next_start.lock(), Instant::now());
        if *next_start > now {
            return Some(*next_start);
        }
        *next_start = now + self.interval;
        None
    }
}
