//! Finds the 8-byte numbers in a block of Snappy with vector instructions.
//!
//! Most numbers are a literal with up to four low bytes, or none, and a copy of an earlier number's other
//! bytes. Where one ends depends on both tags. Reading those for each byte that might start a number takes
//! less time than waiting for them number by number.

/// Tags are read for this much input at once.
pub const BLOCK_BYTES: usize = 512;

/// A block, with the rest of a number that starts at its last byte.
pub type Block = [u8; BLOCK_BYTES + 8];

/// The literal and the copy of the number that would start at each byte of a block.
#[repr(align(32))]
pub struct NumberElements {
    /// The offset of the copy, or 0 where no number starts.
    pub offsets: [u16; BLOCK_BYTES],
    /// The size in the input.
    pub sizes: [u8; BLOCK_BYTES],
    pub literal_bits: [u8; BLOCK_BYTES],
}

impl NumberElements {
    /// Describes a block without numbers.
    pub const NONE: Self = Self { offsets: [0; _], sizes: [0; _], literal_bits: [0; _] };

    /// Describes `block`. Returns `false` if the processor lacks the instructions.
    #[cfg_attr(not(target_arch = "x86_64"), expect(unused_variables, reason = "only x86-64 has the loop"))]
    pub fn find(&mut self, block: &Block) -> bool {
        #[cfg(target_arch = "x86_64")]
        if is_x86_feature_detected!("avx2") {
            // SAFETY: the processor has AVX2.
            unsafe { vectors::find(self, block) };
            return true;
        }
        false
    }
}

#[cfg(target_arch = "x86_64")]
mod vectors {
    use std::arch::x86_64::{
        __m256i, _mm256_add_epi8 as add, _mm256_and_si256 as and, _mm256_andnot_si256 as unless,
        _mm256_cmpeq_epi8 as equal, _mm256_loadu_si256, _mm256_or_si256 as or, _mm256_permute4x64_epi64,
        _mm256_set1_epi8 as all, _mm256_srli_epi16 as shift_right, _mm256_storeu_si256,
        _mm256_sub_epi8 as subtract, _mm256_unpackhi_epi8, _mm256_unpacklo_epi8,
    };

    use super::{BLOCK_BYTES, Block, NumberElements};

    const LANES: usize = size_of::<__m256i>();

    #[target_feature(enable = "avx2")]
    pub fn find(numbers: &mut NumberElements, block: &Block) {
        for at in (0..BLOCK_BYTES).step_by(LANES) {
            // SAFETY: the slice has the size of a vector.
            let load =
                |ahead: usize| unsafe { _mm256_loadu_si256(block[at + ahead..][..LANES].as_ptr().cast()) };
            let first = load(0);
            // Both kinds of tag count the length from their third bit on.
            let has_literal = equal(and(first, all(!0b1100)), all(0));
            let literal_times_4 = and(has_literal, add(first, all(4)));
            let mut copy =
                [unless(has_literal, first), unless(has_literal, load(1)), unless(has_literal, load(2))];
            for length in 1..5 {
                let has_length = equal(literal_times_4, all(4 * length as i8));
                for (index, byte) in copy.iter_mut().enumerate() {
                    *byte = or(*byte, and(has_length, load(1 + length + index)));
                }
            }
            let [tag, low, high] = copy;
            // With the literal's length added, these are the tags of copies of eight bytes.
            let is_near = equal(add(and(tag, all(0x1f)), literal_times_4), all(4 << 2 | 1));
            let is_far = equal(tag, subtract(all(7 << 2 | 2), literal_times_4));
            let low = and(or(is_near, is_far), low);
            let high = or(and(is_near, and(shift_right::<5>(tag), all(7))), and(is_far, high));
            let (low, high) = (_mm256_permute4x64_epi64::<0xd8>(low), _mm256_permute4x64_epi64::<0xd8>(high));
            store(&mut numbers.offsets[at..], _mm256_unpacklo_epi8(low, high));
            store(&mut numbers.offsets[at + LANES / 2..], _mm256_unpackhi_epi8(low, high));
            // A comparison gives -1, so subtracting one adds a byte.
            let shortest = add(shift_right::<2>(literal_times_4), all(2));
            store(&mut numbers.sizes[at..], subtract(subtract(shortest, has_literal), is_far));
            store(&mut numbers.literal_bits[at..], add(literal_times_4, literal_times_4));
        }
    }

    #[target_feature(enable = "avx2")]
    fn store<T>(to: &mut [T], vector: __m256i) {
        assert!(size_of_val(to) >= LANES);
        // SAFETY: the slice has room, and the callers pass integers.
        unsafe { _mm256_storeu_si256(to.as_mut_ptr().cast(), vector) };
    }
}
