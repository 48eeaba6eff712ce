//! Unpacks integers of up to 32 bits that are stored without gaps, lowest bit first.

/// Fills `values` with the integers from position `first` on. Bits beyond `bytes` are zeros.
pub fn unpack(bytes: &[u8], width: usize, first: usize, values: &mut [u32]) {
    // Each eighth integer starts at a byte.
    let (head, body) = values.split_at_mut((first.next_multiple_of(8) - first).min(values.len()));
    one_by_one(bytes, width, first, head);
    let first = first + head.len();
    let done = vectors::unpack(bytes.get(first / 8 * width..).unwrap_or_default(), width, body);
    one_by_one(bytes, width, first + done, &mut body[done..]);
}

fn one_by_one(bytes: &[u8], width: usize, first: usize, values: &mut [u32]) {
    let mask = (1u64 << width) - 1;
    for (position, value) in (first..).zip(values) {
        let bit = position * width;
        let rest = bytes.get(bit / 8..).unwrap_or_default();
        let word = match rest.first_chunk() {
            Some(word) => u64::from_le_bytes(*word),
            None => rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)),
        };
        *value = (word >> (bit % 8) & mask) as u32;
    }
}

#[cfg(not(target_arch = "x86_64"))]
mod vectors {
    pub fn unpack(_: &[u8], _: usize, _: &mut [u32]) -> usize {
        0
    }
}

#[cfg(target_arch = "x86_64")]
mod vectors {
    use std::{arch::x86_64::*, array};

    /// An integer must lie within four bytes, wherever it starts in the first.
    const WIDTH_MAX: usize = 25;

    /// Unpacks the first integers if the processor has AVX2, and returns how many.
    pub fn unpack(bytes: &[u8], width: usize, values: &mut [u32]) -> usize {
        if width > WIDTH_MAX || !is_x86_feature_detected!("avx2") {
            return 0;
        }
        // SAFETY: the processor has AVX2.
        unsafe { by_eights(bytes, width, values) }
    }

    /// Each half of a vector loads the bytes of four integers, and moves each one's bytes to its lane.
    #[target_feature(enable = "avx2")]
    fn by_eights(bytes: &[u8], width: usize, values: &mut [u32]) -> usize {
        let second_half = width / 2;
        let starts: [i32; 8] = array::from_fn(|lane| (lane * width - lane / 4 * second_half * 8) as i32);
        // SAFETY: the array has 32 bytes.
        let starts = unsafe { _mm256_loadu_si256(starts.as_ptr().cast()) };
        let first_bytes = _mm256_mullo_epi32(_mm256_srli_epi32::<3>(starts), _mm256_set1_epi32(0x0101_0101));
        let shuffle = _mm256_add_epi32(first_bytes, _mm256_set1_epi32(0x0302_0100));
        let (shifts, mask) =
            (_mm256_and_si256(starts, _mm256_set1_epi32(7)), _mm256_set1_epi32((1 << width) - 1));
        let mut done = 0;
        for (group, eight) in values.as_chunks_mut::<8>().0.iter_mut().enumerate() {
            let Some(source) = bytes.get(group * width..group * width + 32) else { break };
            // SAFETY: both halves lie within the 32 bytes of `source`, and `eight` has 32 bytes.
            unsafe {
                let halves =
                    _mm256_loadu2_m128i(source.as_ptr().add(second_half).cast(), source.as_ptr().cast());
                let lanes = _mm256_srlv_epi32(_mm256_shuffle_epi8(halves, shuffle), shifts);
                _mm256_storeu_si256(eight.as_mut_ptr().cast(), _mm256_and_si256(lanes, mask));
            }
            done += 8;
        }
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_width_and_start_gives_the_stored_bits() {
        let bytes: Vec<u8> = (0..400u32).map(|at| (at.wrapping_mul(0x9e37_79b9) >> 13) as u8).collect();
        let bit = |at: usize| u32::from(bytes[at / 8] >> (at % 8) & 1);
        for (width, first) in (0..=32).flat_map(|width| (0..10).map(move |first| (width, first))) {
            let (mut values, bytes) = (vec![7; 100 - first], &bytes[..(100usize * width).div_ceil(8)]);
            unpack(bytes, width, first, &mut values);
            let expected = |at: usize| (0..width).map(|low| bit(at * width + low) << low).sum::<u32>();
            assert_eq!(values, (first..100).map(expected).collect::<Vec<_>>(), "{width} bits from {first}");
        }
    }
}
