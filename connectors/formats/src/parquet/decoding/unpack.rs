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

/// Decodes the first runs of a hybrid encoding, while they have a header of one byte and lie well within
/// `bytes` and `values`. Returns how many bytes and values they have. Later values may be overwritten.
pub fn short_runs(bytes: &[u8], width: usize, values: &mut [u32]) -> (usize, usize) {
    vectors::short_runs(bytes, width, values)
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

    pub fn short_runs(_: &[u8], _: usize, _: &mut [u32]) -> (usize, usize) {
        (0, 0)
    }
}

#[cfg(target_arch = "x86_64")]
mod vectors {
    use std::{arch::x86_64::*, array, hint::select_unpredictable};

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

    pub fn short_runs(bytes: &[u8], width: usize, values: &mut [u32]) -> (usize, usize) {
        if width > WIDTH_MAX || !is_x86_feature_detected!("avx2") {
            return (0, 0);
        }
        // SAFETY: the processor has AVX2.
        unsafe { by_runs(bytes, width, values) }
    }

    /// Where eight integers lie in their bytes.
    struct Group {
        /// The size of the group. The next one follows.
        bytes: usize,
        shuffle: __m256i,
        shifts: __m256i,
        mask: __m256i,
    }

    impl Group {
        /// Describes integers of `width` bits, each of which starts `step` bits after the last.
        #[target_feature(enable = "avx2")]
        #[inline]
        fn new(width: usize, step: usize) -> Self {
            let starts: [i32; 8] = array::from_fn(|lane| (lane * step - lane / 4 * (step / 2) * 8) as i32);
            // SAFETY: the array has 32 bytes.
            let starts = unsafe { _mm256_loadu_si256(starts.as_ptr().cast()) };
            let first_bytes =
                _mm256_mullo_epi32(_mm256_srli_epi32::<3>(starts), _mm256_set1_epi32(0x0101_0101));
            Self {
                bytes: step,
                shuffle: _mm256_add_epi32(first_bytes, _mm256_set1_epi32(0x0302_0100)),
                shifts: _mm256_and_si256(starts, _mm256_set1_epi32(7)),
                mask: _mm256_set1_epi32((1 << width) - 1),
            }
        }

        /// Each half of a vector loads the bytes of four integers, and moves each one's bytes to its lane.
        ///
        /// # Safety
        /// There must be 32 bytes at `source` and at `target`.
        #[target_feature(enable = "avx2")]
        #[inline]
        unsafe fn unpack(&self, source: *const u8, target: *mut u32) {
            // SAFETY: the second half starts at most 12 bytes in, so both lie within the 32.
            unsafe {
                let halves = _mm256_loadu2_m128i(source.add(self.bytes / 2).cast(), source.cast());
                let lanes = _mm256_srlv_epi32(_mm256_shuffle_epi8(halves, self.shuffle), self.shifts);
                _mm256_storeu_si256(target.cast(), _mm256_and_si256(lanes, self.mask));
            }
        }
    }

    #[target_feature(enable = "avx2")]
    fn by_eights(bytes: &[u8], width: usize, values: &mut [u32]) -> usize {
        let (group, mut done) = (Group::new(width, width), 0);
        for (number, eight) in values.as_chunks_mut::<8>().0.iter_mut().enumerate() {
            let Some(source) = bytes.get(number * width..number * width + 32) else { break };
            // SAFETY: `source` and `eight` have 32 bytes.
            unsafe { group.unpack(source.as_ptr(), eight.as_mut_ptr()) };
            done += 8;
        }
        done
    }

    /// Where values repeat about ten times, the kind and the length of a run are unpredictable. So a repeated
    /// value is unpacked like the others, with a step of 0, and each run writes at least 16 values.
    #[target_feature(enable = "avx2")]
    fn by_runs(bytes: &[u8], width: usize, values: &mut [u32]) -> (usize, usize) {
        let (groups, value_bytes) = ([Group::new(width, 0), Group::new(width, width)], width.div_ceil(8));
        let excess_bits = ((1u64 << (8 * value_bytes)) - (1 << width)) as u32;
        let (mut read, mut done) = (0, 0);
        while let Some(&[header @ ..0x80, ref value @ ..]) = bytes[read..].first_chunk::<5>() {
            let (is_packed, length) = (header & 1 == 1, usize::from(header >> 1));
            let count = select_unpredictable(is_packed, length * 8, length);
            let end = read + 1 + select_unpredictable(is_packed, length * width, value_bytes);
            let excess = select_unpredictable(is_packed, 0, u32::from_le_bytes(*value) & excess_bits);
            if excess != 0 || done + count + 16 > values.len() || end + width + 32 > bytes.len() {
                break;
            }
            let group = &groups[usize::from(is_packed)];
            for pair in 0..count.div_ceil(16).max(1) {
                // SAFETY: at most 16 values beyond the run are written, and the last group that is read starts
                // at most `width` bytes after the run. The check above has left room for both.
                unsafe {
                    let source = bytes.as_ptr().add(read + 1 + 2 * pair * group.bytes);
                    let target = values.as_mut_ptr().add(done + 16 * pair);
                    group.unpack(source, target);
                    group.unpack(source.add(group.bytes), target.add(8));
                }
            }
            (read, done) = (end, done + count);
        }
        (read, done)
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
