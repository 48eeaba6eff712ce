//! Which rows of a window have a value, and how the codes of those values get to their rows.

use std::ops::Range;

use arrow::buffer::{BooleanBuffer, Buffer};

/// One bit for each row, which is set unless the row is NULL.
#[derive(Default)]
pub struct Validity {
    /// Has a spare word, so that any 64 bits lie within two words.
    words: Vec<u64>,
    pub null_count: usize,
}

impl Validity {
    /// Starts a window in which no row is NULL.
    pub fn reset(&mut self, rows: usize) {
        self.words.clear();
        self.words.resize(rows / 64 + 2, u64::MAX);
        self.null_count = 0;
    }

    /// Marks row `first + i` as NULL for each set bit `i` of `nulls`.
    #[inline(always)]
    pub fn set_nulls(&mut self, first: usize, nulls: u64) {
        let shifted = u128::from(nulls) << (first % 64);
        let words = &mut self.words[first / 64..][..2];
        words[0] &= !(shifted as u64);
        words[1] &= !((shifted >> 64) as u64);
        self.null_count += nulls.count_ones() as usize;
    }

    #[inline(always)]
    pub fn is_valid(&self, row: usize) -> bool {
        self.words[row / 64] >> (row % 64) & 1 == 1
    }

    /// Copies the bits of some rows.
    pub fn slice(&self, rows: Range<usize>) -> BooleanBuffer {
        let words = rows.clone().step_by(64).map(|first| self.word(first).to_le());
        BooleanBuffer::new(Buffer::from_vec(words.collect()), 0, rows.len())
    }

    #[inline(always)]
    fn word(&self, first: usize) -> u64 {
        let words = &self.words[first / 64..][..2];
        ((u128::from(words[1]) << 64 | u128::from(words[0])) >> (first % 64)) as u64
    }

    /// Moves the first `present` codes to the valid rows, and gives the other rows code 0. `codes` has an entry
    /// for each row from `first` on.
    pub fn spread(&self, first: usize, codes: &mut [u32], mut present: usize) {
        let by_vectors = vectors::rows_of(codes.len());
        for row in (by_vectors..codes.len()).rev() {
            let is_valid = self.is_valid(first + row);
            present -= usize::from(is_valid);
            codes[row] = codes[present] * u32::from(is_valid);
        }
        vectors::spread(self, first, &mut codes[..by_vectors], present);
    }
}

#[cfg(not(target_arch = "x86_64"))]
mod vectors {
    pub fn rows_of(_: usize) -> usize {
        0
    }

    pub fn spread(_: &super::Validity, _: usize, _: &mut [u32], _: usize) {}
}

#[cfg(target_arch = "x86_64")]
mod vectors {
    use std::arch::x86_64::*;

    use super::Validity;

    /// For the bits of eight rows, the position of each row among the valid ones, or -1 for a NULL.
    static POSITIONS: [[i8; 8]; 256] = {
        let (mut positions, mut entry) = ([[-1; 8]; 256], 0usize);
        while entry < 256 * 8 {
            let (bits, row) = (entry / 8, entry % 8);
            if bits >> row & 1 == 1 {
                positions[bits][row] = (bits % (1 << row)).count_ones() as i8;
            }
            entry += 1;
        }
        positions
    };

    /// Returns how many of the first rows [`spread`] takes.
    pub fn rows_of(rows: usize) -> usize {
        if is_x86_feature_detected!("avx2") { rows / 64 * 64 } else { 0 }
    }

    pub fn spread(validity: &Validity, first: usize, codes: &mut [u32], present: usize) {
        if is_x86_feature_detected!("avx2") {
            // SAFETY: the processor has AVX2.
            unsafe { by_eights(validity, first, codes, present) }
        }
    }

    /// Goes backwards, so that no code is overwritten before it has moved.
    #[target_feature(enable = "avx2")]
    fn by_eights(validity: &Validity, first: usize, codes: &mut [u32], mut present: usize) {
        for word in (0..codes.len() / 64).rev() {
            for (byte, bits) in validity.word(first + word * 64).to_le_bytes().into_iter().enumerate().rev() {
                present -= bits.count_ones() as usize;
                let positions = i64::from_le_bytes(POSITIONS[usize::from(bits)].map(i8::cast_unsigned));
                let positions = _mm256_cvtepi8_epi32(_mm_cvtsi64_si128(positions));
                // SAFETY: both slices have 32 bytes.
                unsafe {
                    let dense = _mm256_loadu_si256(codes[present..present + 8].as_ptr().cast());
                    let moved = _mm256_permutevar8x32_epi32(dense, positions);
                    let target = codes[word * 64 + byte * 8..][..8].as_mut_ptr();
                    _mm256_storeu_si256(
                        target.cast(),
                        _mm256_andnot_si256(_mm256_srai_epi32::<31>(positions), moved),
                    );
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_reach_the_valid_rows_from_any_start() {
        let patterns: [fn(usize) -> bool; 3] = [|row| row % 23 == 5, |row| row % 7 != 0, |row| row > 90];
        for is_null in patterns {
            let mut validity = Validity::default();
            validity.reset(300);
            (0..300)
                .filter(|row| is_null(*row))
                .for_each(|row| validity.set_nulls(row - row % 50, 1 << (row % 50)));
            for first in [0, 1, 44, 63, 64, 250] {
                let mut codes: Vec<u32> =
                    (first..300).filter(|row| !is_null(*row)).map(|row| row as u32 + 1).collect();
                let present = codes.len();
                codes.resize(300 - first, 777);
                validity.spread(first, &mut codes, present);
                assert!(codes.into_iter().eq((first..300).map(|row| if is_null(row) {
                    0
                } else {
                    row as u32 + 1
                })));
                assert!(validity.slice(first..300).iter().eq((first..300).map(|row| !is_null(row))));
            }
        }
    }
}
