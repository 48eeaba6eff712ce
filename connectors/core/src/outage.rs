//! Tells the user at once that a call is being retried, instead of staying silent until it times out.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fmt::Display,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

/// The least time between two warnings about one service, however many calls wait for it.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// When each service was last warned about. It is shared like the log that it protects.
static WARNED: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

/// Warns that `service`, such as "Kafka at `host:9092`", has failed a call that is retried for `left`.
pub fn warn(service: String, cause: &dyn Display, left: Duration) {
    let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
    warned.retain(|_, at| at.elapsed() < WARNING_INTERVAL);
    if let Entry::Vacant(service) = warned.entry(service) {
        let cause = cause.to_string();
        // HDFS appends a Java stack trace.
        let (cause, seconds) = (cause.lines().next().unwrap_or_default(), left.as_secs_f64().ceil());
        tracing::warn!("waiting for {}: {cause}; trying again for up to {seconds} s", service.key());
        service.insert(Instant::now());
    }
}
