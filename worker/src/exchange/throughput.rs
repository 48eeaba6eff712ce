//! Sizes a consumer's buffer by its throughput, so that a checkpoint barrier never queues behind much work.
//!
//! This is the idea of Flink's buffer debloating (FLIP-183). Here throughput is measured only while the
//! consumer is busy, so a slow producer does not look like a slow consumer. The limit is updated with every
//! batch.

use std::{
    ops::RangeInclusive,
    time::{Duration, Instant},
};

/// The consumer should be able to drain a full buffer in about this time.
const TARGET_DRAIN_TIME: Duration = Duration::from_millis(500);
/// Throughput is averaged over roughly this much busy time. Older samples decay by halving.
const AVERAGING_WINDOW: Duration = Duration::from_secs(1);

/// Estimates a consumer's throughput from the time between receiving an item and asking for the next.
#[derive(Debug, Default)]
pub struct ThroughputEstimator {
    /// When the consumer received the item that it is working on.
    handed_out: Option<Instant>,
    /// The size of that item.
    last_bytes: usize,
    /// Recently consumed bytes. `busy_time` is the time that they took.
    bytes: f64,
    busy_time: Duration,
}

impl ThroughputEstimator {
    /// Records that the consumer has finished the previous item and wants the next.
    pub fn asked(&mut self, now: Instant) {
        let Some(handed_out) = self.handed_out.take() else { return };
        self.bytes += self.last_bytes as f64;
        self.busy_time += now.saturating_duration_since(handed_out);
        while self.busy_time > AVERAGING_WINDOW {
            self.bytes /= 2.0;
            self.busy_time /= 2;
        }
    }

    /// Records that the consumer received an item of `bytes`.
    pub fn handed_out(&mut self, bytes: usize, now: Instant) {
        (self.handed_out, self.last_bytes) = (Some(now), bytes);
    }

    /// Returns how many bytes may be buffered, clamped to `within`. Returns the maximum until there is a
    /// measurement.
    pub fn limit(&self, within: RangeInclusive<usize>) -> usize {
        if self.busy_time.is_zero() {
            return *within.end();
        }
        let taken = self.bytes / self.busy_time.as_secs_f64() * TARGET_DRAIN_TIME.as_secs_f64();
        // The cast saturates.
        (taken as usize).clamp(*within.start(), *within.end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WITHIN: RangeInclusive<usize> = 1_000..=1_000_000;

    /// Simulates a consumer that waits `wait` for each batch and then spends `work` on it.
    fn take(
        throughput: &mut ThroughputEstimator,
        now: &mut Instant,
        bytes: usize,
        work: Duration,
        wait: Duration,
        times: usize,
    ) {
        for _ in 0..times {
            throughput.asked(*now);
            *now += wait;
            throughput.handed_out(bytes, *now);
            *now += work;
        }
        throughput.asked(*now);
    }

    #[test]
    fn the_limit_follows_the_consumers_throughput() {
        let (mut throughput, mut now) = (ThroughputEstimator::default(), Instant::now());
        assert_eq!(throughput.limit(WITHIN), 1_000_000);
        // 100,000 bytes a second.
        take(&mut throughput, &mut now, 10_000, Duration::from_millis(100), Duration::ZERO, 100);
        assert!((49_000..=51_000).contains(&throughput.limit(WITHIN)), "{throughput:?}");
        // The limit follows a tenfold speedup within seconds.
        take(&mut throughput, &mut now, 10_000, Duration::from_millis(10), Duration::ZERO, 1_000);
        assert!((490_000..=510_000).contains(&throughput.limit(WITHIN)), "{throughput:?}");
    }

    #[test]
    fn waiting_for_the_producer_is_not_being_slow() {
        let (mut throughput, mut now) = (ThroughputEstimator::default(), Instant::now());
        take(&mut throughput, &mut now, 10_000, Duration::from_millis(1), Duration::from_secs(1), 100);
        assert_eq!(throughput.limit(WITHIN), 1_000_000);
    }

    #[test]
    fn a_very_slow_consumer_gets_the_minimum_limit() {
        let (mut throughput, mut now) = (ThroughputEstimator::default(), Instant::now());
        take(&mut throughput, &mut now, 10, Duration::from_secs(10), Duration::ZERO, 10);
        assert_eq!(throughput.limit(WITHIN), 1_000);
    }
}
