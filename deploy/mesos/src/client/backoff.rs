//! The pauses between attempts to reach a master.

use std::time::Duration;

use thalweg_net::Backoff;

const FIRST: Duration = Duration::from_millis(200);
/// What Mesos recommends to its schedulers.
const LONGEST: Duration = Duration::from_secs(15);

/// Pauses that double. They are partly random, as all frameworks lose a master at the same moment.
pub fn backoff() -> Backoff {
    Backoff::new(FIRST, LONGEST).with_jitter(0.5)
}
