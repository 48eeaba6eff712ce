//! The pauses between attempts to reach a master.

use std::time::Duration;

const FIRST: Duration = Duration::from_millis(200);
/// What Mesos recommends to its schedulers.
const LONGEST: Duration = Duration::from_secs(15);

/// Pauses that double. They are partly random, as all frameworks lose a master at the same moment.
#[derive(Debug, Clone, Default)]
pub struct Backoff {
    ceiling: Duration,
}

impl Backoff {
    /// Returns how long to wait before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        self.ceiling = (self.ceiling * 2).clamp(FIRST, LONGEST);
        self.ceiling.mul_f64(rand::random_range(0.5..=1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_a_limit() {
        let mut backoff = Backoff::default();
        let delays: Vec<_> = (0..100).map(|_| backoff.next_delay()).collect();
        assert!((FIRST / 2..=FIRST).contains(&delays[0]));
        assert!(delays[7..].iter().all(|delay| (LONGEST / 2..=LONGEST).contains(delay)));
    }
}
