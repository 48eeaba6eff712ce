//! The consumer's side of credit-based flow control for a remote channel.
//!
//! The producer starts with a full window of credit, in bytes, and the consumer returns credit as it takes
//! blocks. A slow consumer withholds part of it, so that only about half a second of work is in flight. For
//! example, with a 1 MiB window and a consumer that processes 200 KiB/s, about 100 KiB circulate and the rest
//! is withheld.
//!
//! A block is an encoded batch of rows, and `ThroughputEstimator` measures the consumer's throughput.

use std::time::Instant;

use super::throughput::ThroughputEstimator;

/// The effective window never shrinks below this, however slow the consumer is.
const WINDOW_BYTES_MIN: usize = 16 << 10;

/// Decides when a consumer returns credit to one channel's producer, and how much.
#[derive(Debug)]
pub struct Credit {
    /// The full window: the most bytes that may be in flight.
    window_bytes: usize,
    /// Bytes consumed for which no credit has been returned yet.
    owed_bytes: usize,
    /// The size of the largest block so far.
    largest_bytes: usize,
    throughput: ThroughputEstimator,
}

impl Credit {
    /// Creates the state for a channel whose producer starts with `window_bytes` of credit.
    pub fn new(window_bytes: u32) -> Self {
        let throughput = ThroughputEstimator::default();
        Self { window_bytes: window_bytes as usize, owed_bytes: 0, largest_bytes: 0, throughput }
    }

    /// Records that the consumer has finished the previous block and wants the next.
    pub fn asked(&mut self, now: Instant) {
        self.throughput.asked(now);
    }

    /// Records that the consumer took a block, and returns the credit to send, which may be 0.
    ///
    /// Credit accumulates to a quarter of the effective window before it is sent, unless `is_last` says that
    /// no further block has arrived.
    pub fn taken(&mut self, block_bytes: usize, is_last: bool, now: Instant) -> u32 {
        self.throughput.handed_out(block_bytes, now);
        let block_bytes = block_bytes.min(self.window_bytes);
        self.owed_bytes += block_bytes;
        self.largest_bytes = self.largest_bytes.max(block_bytes);
        // Allow two blocks, so that one can be in flight while the consumer works on the other.
        let min_bytes = WINDOW_BYTES_MIN.max(2 * self.largest_bytes).min(self.window_bytes);
        let window_bytes = self.throughput.limit(min_bytes..=self.window_bytes);
        let due_bytes = self.owed_bytes.saturating_sub(self.window_bytes - window_bytes);
        let is_due = due_bytes >= window_bytes / 4 || is_last;
        self.grant(if is_due { due_bytes } else { 0 })
    }

    /// Returns whether any credit is being withheld.
    pub fn is_held_back(&self) -> bool {
        self.owed_bytes > 0
    }

    /// Returns all withheld credit. Called when nothing has arrived for a while, because the next block may
    /// need the full window.
    pub fn all(&mut self) -> u32 {
        self.grant(self.owed_bytes)
    }

    fn grant(&mut self, bytes: usize) -> u32 {
        self.owed_bytes -= bytes;
        // `bytes` is at most the window, which fits in a `u32`.
        bytes as u32
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const WINDOW: u32 = 1 << 20;
    const BLOCK: usize = 20 << 10;

    /// Consumes 100 blocks, spending `work` on each. Returns the bytes then in flight if the producer uses
    /// all its credit.
    fn in_flight(credit: &mut Credit, work: Duration, is_last: bool) -> usize {
        let mut now = Instant::now();
        let mut in_flight = WINDOW as usize;
        for _ in 0..100 {
            credit.asked(now);
            in_flight -= BLOCK;
            in_flight += credit.taken(BLOCK, is_last, now) as usize;
            now += work;
        }
        in_flight
    }

    #[test]
    fn bytes_in_flight_follow_the_consumers_throughput() {
        let mut fast = Credit::new(WINDOW);
        assert!(in_flight(&mut fast, Duration::from_micros(10), false) > WINDOW as usize / 2);
        // At 200 KiB/s, half a second is 100 KiB. Credit is returned in steps of a quarter of that.
        let mut slow = Credit::new(WINDOW);
        let bytes = in_flight(&mut slow, Duration::from_millis(100), false);
        assert!((60 << 10..=110 << 10).contains(&bytes), "{bytes}");
        assert!(slow.is_held_back());
    }

    #[test]
    fn a_waiting_consumer_returns_all_credit() {
        let mut fast = Credit::new(WINDOW);
        assert_eq!(in_flight(&mut fast, Duration::from_micros(10), true), WINDOW as usize);
        assert!(!fast.is_held_back());
        let mut slow = Credit::new(WINDOW);
        let bytes = in_flight(&mut slow, Duration::from_secs(1), false);
        // Without this, a block larger than the effective window could never be sent.
        assert_eq!(bytes + slow.all() as usize, WINDOW as usize);
        assert!(!slow.is_held_back());
    }
}
