//! The timers of one key.

use smallvec::SmallVec;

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

/// A set of timers. Each is one number, with its domain in the top two bits, and they are sorted. Checkpoints
/// store these numbers in little-endian order.
#[derive(Debug, Default)]
pub struct Timers(SmallVec<[u64; 1]>);

impl Timers {
    /// Adds a timer, unless the key has it.
    #[inline]
    pub fn register(&mut self, domain: TimeDomain, time_ms: i64) {
        let timer = pack(domain, time_ms);
        if let Err(at) = self.0.binary_search(&timer) {
            self.0.insert(at, timer);
        }
    }

    /// Removes a timer, if the key has it.
    pub fn delete(&mut self, domain: TimeDomain, time_ms: i64) {
        if let Ok(at) = self.0.binary_search(&pack(domain, time_ms)) {
            self.0.remove(at);
        }
    }

    /// Removes all timers of a domain.
    pub fn clear(&mut self, domain: TimeDomain) {
        self.0.retain(|timer| *timer >> TIME_BITS != domain as u64);
    }

    /// Returns the time of a domain's earliest timer.
    #[inline]
    pub fn first(&self, domain: TimeDomain) -> Option<i64> {
        let at = self.0.partition_point(|timer| timer >> TIME_BITS < domain as u64);
        let timer = self.0.get(at).filter(|timer| *timer >> TIME_BITS == domain as u64)?;
        Some(match (timer & (u64::MAX >> (64 - TIME_BITS))) as i64 - TIME_MAX {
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
        if self.is_empty() { [None; 3] } else { TimeDomain::ALL.map(|domain| self.first(domain)) }
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub(super) fn heap_bytes(&self) -> usize {
        if self.0.spilled() {
            crate::state::heap::heap_bytes(self.0.capacity() * size_of::<u64>())
        } else {
            0
        }
    }

    pub(super) fn write_to(&self, bytes: &mut Vec<u8>) {
        self.0.iter().for_each(|timer| bytes.extend_from_slice(&timer.to_le_bytes()));
    }

    pub(super) fn read(bytes: &[u8]) -> Self {
        Self(bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect())
    }
}

#[inline]
fn pack(domain: TimeDomain, time_ms: i64) -> u64 {
    (domain as u64) << TIME_BITS | (time_ms.clamp(-TIME_MAX, TIME_MAX) + TIME_MAX) as u64
}
