//! Compares 16 bytes of text at once: with SSE2 on x86-64, and by code that the compiler vectorises elsewhere.

#[cfg(not(target_arch = "x86_64"))]
use self::portable as native;
#[cfg(target_arch = "x86_64")]
use self::sse2 as native;

/// Returns the first `N` bytes, with zeros for those that are missing.
#[inline(always)]
pub fn first<const N: usize>(bytes: &[u8]) -> [u8; N] {
    #[cold]
    fn padded<const N: usize>(bytes: &[u8]) -> [u8; N] {
        let mut padded = [0; N];
        padded[..bytes.len()].copy_from_slice(bytes);
        padded
    }
    match bytes.first_chunk() {
        Some(chunk) => *chunk,
        None => padded(bytes),
    }
}

/// Starts to load the cache line of a byte, which may lie beyond the end.
#[inline(always)]
#[cfg_attr(
    not(target_arch = "x86_64"),
    expect(unused_variables, reason = "only x86-64 has a stable intrinsic")
)]
pub fn prefetch(bytes: &[u8], at: usize) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: all such processors have the instruction, and it accepts any address.
    unsafe {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        _mm_prefetch::<_MM_HINT_T0>(bytes.as_ptr().wrapping_add(at).cast());
    }
}

/// 16 bytes. A comparison gives a bit for each, the lowest for the first.
#[derive(Debug, Clone, Copy)]
pub struct Lanes([u8; 16]);

impl Lanes {
    pub const BYTES: usize = 16;

    /// Loads the first bytes, with zeros for those that are missing.
    #[inline(always)]
    pub fn of(bytes: &[u8]) -> Self {
        Self(first(bytes))
    }

    /// Marks the bytes that equal `byte`.
    #[inline(always)]
    pub fn equal(self, byte: u8) -> u16 {
        native::equal(self.0, [byte; 16])
    }

    /// Marks the bytes that equal their counterparts in `other`.
    #[inline(always)]
    pub fn equal_each(self, other: Self) -> u16 {
        native::equal(self.0, other.0)
    }

    /// Marks the bytes in `low..=high`.
    #[inline(always)]
    pub fn between(self, low: u8, high: u8) -> u16 {
        native::between(self.0, low, high)
    }
}

/// Marks those of 32 bytes that equal their counterparts in one of `others`.
#[inline(always)]
pub fn equal_any<const N: usize>(bytes: &[u8; 32], others: [&[u8; 32]; N]) -> u32 {
    #[cfg(all(target_arch = "x86_64", target_feature = "avx2"))]
    // SAFETY: the target has AVX2, and each load reads the 32 bytes of an array.
    unsafe {
        use std::arch::x86_64::{
            _mm256_cmpeq_epi8, _mm256_loadu_si256, _mm256_movemask_epi8, _mm256_or_si256,
            _mm256_setzero_si256,
        };
        let load = |bytes: &[u8; 32]| _mm256_loadu_si256(bytes.as_ptr().cast());
        let add = |marks, other| _mm256_or_si256(marks, _mm256_cmpeq_epi8(load(bytes), load(other)));
        _mm256_movemask_epi8(others.into_iter().fold(_mm256_setzero_si256(), add)) as u32
    }
    #[cfg(not(all(target_arch = "x86_64", target_feature = "avx2")))]
    others.into_iter().fold(0, |marks, other| {
        let half = |at: usize| u32::from(Lanes::of(&bytes[at..]).equal_each(Lanes::of(&other[at..]))) << at;
        marks | half(0) | half(Lanes::BYTES)
    })
}

/// 64 bytes, for masks that fill a register.
#[derive(Debug, Clone, Copy)]
pub struct Window([u8; 64]);

impl Window {
    pub const BYTES: usize = 64;

    /// Loads the first bytes, with zeros for those that are missing.
    #[inline(always)]
    pub fn of(bytes: &[u8]) -> Self {
        Self(first(bytes))
    }

    /// Marks the bytes that equal `byte`.
    #[inline(always)]
    pub fn equal(&self, byte: u8) -> u64 {
        let (lanes, _) = self.0.as_chunks();
        let part = |index: usize| u64::from(Lanes(lanes[index]).equal(byte)) << (index * Lanes::BYTES);
        part(0) | part(1) | part(2) | part(3)
    }
}

/// Marks those of the first 64 bytes that equal `byte`. For a short text this is faster than a [`Window`],
/// because the last lanes overlap instead of being padded.
#[inline(always)]
pub fn equal_in(bytes: &[u8], byte: u8) -> u64 {
    let Some(last) = bytes.len().min(Window::BYTES).checked_sub(Lanes::BYTES) else {
        return bytes.iter().rfold(0, |bits, other| bits << 1 | u64::from(*other == byte));
    };
    let from = |start: usize| u64::from(Lanes::of(&bytes[start..]).equal(byte)) << start;
    from(0) | from(last.min(16)) | from(last.min(32)) | from(last)
}

/// Returns the bits from each opening quote up to, but without, its closing quote.
#[inline(always)]
pub fn quoted(quotes: u64, starts_quoted: bool) -> u64 {
    let mut bits = quotes ^ u64::from(starts_quoted);
    bits ^= bits << 1;
    bits ^= bits << 2;
    bits ^= bits << 4;
    bits ^= bits << 8;
    bits ^= bits << 16;
    bits ^ bits << 32
}

/// Yields the places of the set bits, lowest first.
#[inline(always)]
pub fn places(mut bits: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let place = (bits != 0).then_some(bits.trailing_zeros() as usize);
        bits &= bits.wrapping_sub(1);
        place
    })
}

#[cfg(target_arch = "x86_64")]
mod sse2 {
    use std::arch::x86_64::{
        _mm_cmpeq_epi8, _mm_loadu_si128, _mm_min_epu8, _mm_movemask_epi8, _mm_set1_epi8, _mm_sub_epi8,
    };

    #[inline(always)]
    pub fn equal(bytes: [u8; 16], others: [u8; 16]) -> u16 {
        // SAFETY: every x86-64 has SSE2, and each load reads the 16 bytes of an array.
        unsafe {
            let (bytes, others) =
                (_mm_loadu_si128(bytes.as_ptr().cast()), _mm_loadu_si128(others.as_ptr().cast()));
            _mm_movemask_epi8(_mm_cmpeq_epi8(bytes, others)) as u16
        }
    }

    #[inline(always)]
    pub fn between(bytes: [u8; 16], low: u8, high: u8) -> u16 {
        // SAFETY: as above.
        unsafe {
            let above = _mm_sub_epi8(_mm_loadu_si128(bytes.as_ptr().cast()), _mm_set1_epi8(low as i8));
            let capped = _mm_min_epu8(above, _mm_set1_epi8((high - low) as i8));
            _mm_movemask_epi8(_mm_cmpeq_epi8(above, capped)) as u16
        }
    }
}

#[cfg(any(test, not(target_arch = "x86_64")))]
mod portable {
    #[inline(always)]
    pub fn equal(bytes: [u8; 16], others: [u8; 16]) -> u16 {
        bits(std::array::from_fn(|at| u8::from(bytes[at] == others[at])))
    }

    #[inline(always)]
    pub fn between(bytes: [u8; 16], low: u8, high: u8) -> u16 {
        bits(bytes.map(|byte| u8::from(byte.wrapping_sub(low) <= high - low)))
    }

    #[inline(always)]
    fn bits(flags: [u8; 16]) -> u16 {
        let flags = u128::from_le_bytes(flags);
        // The product gathers the lowest bit of each byte in its highest byte.
        let gather = |flags: u64| (flags.wrapping_mul(0x0102_0408_1020_4080) >> 56) as u16;
        gather(flags as u64) | gather((flags >> 64) as u64) << 8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_text_of_any_length_is_marked_as_by_a_loop(bytes in proptest::collection::vec(0_u8..3, 0..80)) {
            let expected = (0..bytes.len().min(64)).filter(|at| bytes[*at] == 0);
            assert!(places(equal_in(&bytes, 0)).eq(expected));
        }

        #[test]
        fn both_implementations_agree_with_a_loop(bytes: [u8; 16], one: u8, other: u8, place in 0..16_usize) {
            let (low, high, byte) = (one.min(other), one.max(other), bytes[place]);
            let mask = |low, high| (0..16).filter(|at| (low..=high).contains(&bytes[*at])).map(|at| 1 << at).sum();
            let expected: (u16, u16) = (mask(byte, byte), mask(low, high));
            assert_eq!((Lanes(bytes).equal(byte), Lanes(bytes).between(low, high)), expected);
            assert_eq!((portable::equal(bytes, [byte; 16]), portable::between(bytes, low, high)), expected);
        }
    }
}
