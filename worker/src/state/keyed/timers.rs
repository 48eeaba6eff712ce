//! The timers of one key.

use std::collections::BTreeSet;

use crate::state::heap::heap_bytes;

/// The clock by which a timer fires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeDomain {
    /// The watermark.
    Event = 0,
    /// The wall clock.
    Processing = 1,
    /// The wall clock, for the end of the value's time to live.
    Expiry = 2,
}

impl TimeDomain {
    pub(super) const ALL: [TimeDomain; 3] = [TimeDomain::Event, TimeDomain::Processing, TimeDomain::Expiry];
}

const TIME_BITS: u32 = 62;
/// Times beyond this, 73 million years from 1970, count as the first or the last time.
const TIME_MAX: i64 = (1 << (TIME_BITS - 1)) - 1;

/// Stands for no timer. It is in no domain, and after all timers.
const NONE: u64 = u64::MAX;
/// The size of a tree's node, and how many timers it has if they were added in order.
const NODE_BYTES: usize = 104;
const NODE_TIMERS: usize = 6;

/// A set of timers. Each is one number, with its domain in the top two bits. Checkpoints store these numbers
/// sorted, in little-endian order.
#[derive(Debug)]
pub struct Timers {
    /// Most keys have only this one.
    lowest: u64,
    #[expect(clippy::box_collection, reason = "every key has this field, and few use it")]
    others: Option<Box<BTreeSet<u64>>>,
}

impl Default for Timers {
    fn default() -> Self {
        Self { lowest: NONE, others: None }
    }
}

impl Timers {
    /// Adds a timer, unless the key has it.
    #[inline]
    pub fn register(&mut self, domain: TimeDomain, time_ms: i64) {
        self.insert(pack(domain, time_ms));
    }

    /// Removes a timer, if the key has it.
    pub fn delete(&mut self, domain: TimeDomain, time_ms: i64) {
        let timer = pack(domain, time_ms);
        if timer == self.lowest {
            self.lowest = self.others.as_mut().and_then(|others| others.pop_first()).unwrap_or(NONE);
        } else if let Some(others) = &mut self.others {
            others.remove(&timer);
        }
        self.others.take_if(|others| others.is_empty());
    }

    /// Removes all timers of a domain.
    pub fn clear(&mut self, domain: TimeDomain) {
        while self.pop_due(domain, i64::MAX).is_some() {}
    }

    /// Returns the time of a domain's earliest timer.
    #[inline]
    pub fn first(&self, domain: TimeDomain) -> Option<i64> {
        let start = pack(domain, i64::MIN);
        let timer =
            if self.lowest < start { *self.others.as_ref()?.range(start..).next()? } else { self.lowest };
        (timer >> TIME_BITS == domain as u64).then(|| match (timer - start) as i64 - TIME_MAX {
            TIME_MAX => i64::MAX,
            time_ms if time_ms == -TIME_MAX => i64::MIN,
            time_ms => time_ms,
        })
    }

    /// Removes and returns a domain's earliest timer, if its time is not after `until_ms`.
    pub fn pop_due(&mut self, domain: TimeDomain, until_ms: i64) -> Option<i64> {
        let time_ms = self.first(domain).filter(|time_ms| *time_ms <= until_ms)?;
        self.delete(domain, time_ms);
        Some(time_ms)
    }

    #[inline]
    pub(super) fn firsts(&self) -> [Option<i64>; 3] {
        TimeDomain::ALL.map(|domain| self.first(domain))
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.lowest == NONE
    }

    #[inline]
    pub(super) fn heap_bytes(&self) -> usize {
        self.others.as_ref().map_or(0, |others| {
            heap_bytes(size_of::<BTreeSet<u64>>())
                + others.len().div_ceil(NODE_TIMERS) * heap_bytes(NODE_BYTES)
        })
    }

    pub(super) fn write_to(&self, bytes: &mut Vec<u8>) {
        let others = self.others.iter().flat_map(|others| others.iter());
        for timer in [&self.lowest].into_iter().chain(others).filter(|timer| **timer != NONE) {
            bytes.extend_from_slice(&timer.to_le_bytes());
        }
    }

    pub(super) fn read(bytes: &[u8]) -> Self {
        let mut timers = Self::default();
        bytes.as_chunks().0.iter().for_each(|timer| timers.insert(u64::from_le_bytes(*timer)));
        timers
    }

    #[inline]
    fn insert(&mut self, timer: u64) {
        let higher = self.lowest.max(timer);
        self.lowest = self.lowest.min(timer);
        if higher != NONE && higher != self.lowest {
            self.others.get_or_insert_default().insert(higher);
        }
    }
}

#[inline]
fn pack(domain: TimeDomain, time_ms: i64) -> u64 {
    (domain as u64) << TIME_BITS | (time_ms.clamp(-TIME_MAX, TIME_MAX) + TIME_MAX) as u64
}
