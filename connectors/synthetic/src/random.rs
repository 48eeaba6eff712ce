//! A counter-based random generator (SplitMix64), which computes any row's value without the rows before it.

/// The increment of SplitMix64's counter.
const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// A deterministic random sequence with constant-time access to any position.
#[derive(Debug, Clone, Copy)]
pub struct Sequence(u64);

impl Sequence {
    /// Derives an independent sequence for each combination of seed and name.
    pub fn named(seed: u64, name: &str) -> Self {
        Self(mix(seed ^ hash(name)))
    }

    /// Returns the random number at `position`.
    #[inline]
    pub fn at(self, position: u64) -> u64 {
        mix(self.0.wrapping_add(position.wrapping_mul(STEP)))
    }
}

/// Scrambles a value with the SplitMix64 finalizer.
#[inline]
pub fn mix(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

/// Maps 32 random bits to `0..count`, using a multiplication instead of a division.
#[inline]
pub fn below(random: u32, count: u32) -> u32 {
    ((u64::from(random) * u64::from(count)) >> 32) as u32
}

/// Maps random bits to a float in `0.0..1.0`.
#[inline]
pub fn fraction(random: u64) -> f64 {
    (random >> 11) as f64 / (1u64 << 53) as f64
}

/// Computes the 64-bit FNV-1a hash.
fn hash(text: &str) -> u64 {
    text.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_differ_by_seed_and_name() {
        let (a, b) = (Sequence::named(0, "price"), Sequence::named(0, "bidder"));
        assert_ne!(a.at(1), b.at(1));
        assert_ne!(a.at(1), Sequence::named(1, "price").at(1));
        assert_eq!(a.at(7), Sequence::named(0, "price").at(7));
    }

    #[test]
    fn bounded_numbers_are_uniform_and_in_range() {
        assert_eq!(below(u32::MAX, 10), 9);
        assert_eq!(below(0, 10), 0);
        let numbers = Sequence::named(3, "x");
        let mut counts = [0u32; 4];
        (0..4_000).for_each(|position| counts[below(numbers.at(position) as u32, 4) as usize] += 1);
        assert!(counts.iter().all(|count| (900..1_100).contains(count)), "{counts:?}");
    }
}
