//! Gives each string a code, so that strings can be compared as words.
//!
//! A string that lies in its view is its own code, with 1 added to each byte so that zeros mark its end. A
//! longer one gets a number. Only strings of 9 to 12 bytes thus need the high word of their code.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, MAX_INLINE_VIEW_LEN, StringViewArray},
    buffer::NullBuffer,
    datatypes::StringViewType,
};
use thalweg_plan::unchecked;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    chains::GOLDEN_RATIO,
    long_strings::{LongStrings, Store},
};

/// Marks the number of a long string. No short one has this byte, because those of UTF-8 end at `0xF4`.
const LONG: u128 = 0xFF << 56;
/// For each length, a 1 in each byte of a short string.
const ONES: [u128; MAX_INLINE_VIEW_LEN as usize + 1] = {
    let (mut ones, mut length) = ([0; _], 1);
    while length <= MAX_INLINE_VIEW_LEN as usize {
        ones[length] = ones[length - 1] << 8 | 1;
        length += 1;
    }
    ones
};
/// A batch remembers where about 2^10 of its long strings lie.
const RECENT_BITS: u32 = 10;

/// The codes of one key column.
#[derive(Default)]
pub struct StringCodes(LongStrings);

impl StringCodes {
    pub fn bytes(&self) -> usize {
        self.0.bytes()
    }

    /// Returns the code of each row, and adds the long strings that are new.
    pub fn intern(&mut self, strings: &StringViewArray) -> Vec<u128> {
        self.intern_by(strings, |string| xxh3_64(string) as u32)
    }

    #[inline(always)]
    fn intern_by(&mut self, strings: &StringViewArray, hash: impl Fn(&[u8]) -> u32) -> Vec<u128> {
        let views = strings.views();
        let mut codes: Vec<u128> = views.iter().map(short_code).collect();
        // Rows from a dictionary or from a join have equal views, and only the first needs a lookup.
        let (mut recent, mut rows, mut repeats) = ([usize::MAX; 1 << RECENT_BITS], Vec::new(), Vec::new());
        for (row, view) in views.iter().enumerate().filter(|(_, view)| **view as u32 > MAX_INLINE_VIEW_LEN) {
            let place = ((view >> 64) as u64).rotate_left(32).wrapping_mul(GOLDEN_RATIO);
            let earlier = &mut recent[(place >> (u64::BITS - RECENT_BITS)) as usize];
            if views.get(*earlier) == Some(view) {
                repeats.push((row, *earlier));
            } else {
                *earlier = row;
                rows.push(row);
            }
        }
        self.0.intern(strings, &rows, hash, |row, number| codes[row] = LONG | u128::from(number));
        repeats.into_iter().for_each(|(row, earlier)| codes[row] = codes[earlier]);
        codes
    }

    /// Returns a copy of the strings with these codes.
    ///
    /// # Safety
    /// Each code must be zero, or come from this table or from [`short_code`] of a short string.
    pub unsafe fn strings(&self, codes: impl Iterator<Item = u128>, nulls: Option<NullBuffer>) -> ArrayRef {
        let (mut views, mut copies) = (self.views_of(codes), Store::default());
        for view in views.iter_mut().filter(|view| **view as u32 > MAX_INLINE_VIEW_LEN) {
            *view = copies.push(*view, self.0.store().string(*view));
        }
        // SAFETY: each view is the inline view of a valid string, or `copies` has made it for a copy of one.
        Arc::new(unsafe { unchecked::views::<StringViewType>(views.into(), copies.into_buffers(), nulls) })
    }

    /// Returns the strings with these codes.
    ///
    /// # Safety
    /// As for [`Self::strings`].
    pub unsafe fn into_strings(
        self,
        codes: impl Iterator<Item = u128>,
        nulls: Option<NullBuffer>,
    ) -> ArrayRef {
        let views = self.views_of(codes);
        // SAFETY: each view is the inline view of a valid string, or the store has made it for a copy of one.
        Arc::new(unsafe {
            unchecked::views::<StringViewType>(views.into(), self.0.into_store().into_buffers(), nulls)
        })
    }

    fn views_of(&self, codes: impl Iterator<Item = u128>) -> Vec<u128> {
        let view = |code: u128| {
            if code & LONG == LONG {
                return self.0.view(code as u32);
            }
            let length = (u128::BITS - code.leading_zeros()).div_ceil(8);
            (code - ONES[length as usize]) << 32 | u128::from(length)
        };
        codes.map(view).collect()
    }
}

/// Returns the code of a string that lies in its view.
#[inline(always)]
pub fn short_code(view: &u128) -> u128 {
    (view >> 32) + ONES[(*view as u32).min(MAX_INLINE_VIEW_LEN) as usize]
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use arrow::{
        array::{AsArray as _, UInt32Array},
        compute::take,
    };

    use super::*;

    fn assert_decoded(table: StringCodes, codes: Vec<u128>, strings: &StringViewArray) {
        // SAFETY: the table has made the codes.
        assert_eq!(unsafe { table.into_strings(codes.into_iter(), None) }.as_string_view(), strings);
    }

    #[test]
    fn strings_with_the_same_hash_stay_apart() {
        let strings = StringViewArray::from_iter_values(
            (0..90).map(|row| format!("a long enough string {}", row * 7 % 30)),
        );
        let mut table = StringCodes::default();
        let mut codes = table.intern_by(&strings.slice(0, 20), |string| !(string.len() as u32));
        codes.extend(table.intern_by(&strings.slice(20, 70), |string| !(string.len() as u32)));
        assert!(codes[..30] == codes[30..60] && codes[..30] == codes[60..]);
        assert_decoded(table, codes, &strings);
    }

    #[test]
    fn rows_that_share_views_get_the_codes_of_their_strings_in_a_large_table() {
        let entries =
            StringViewArray::from_iter_values((0..30_000).map(|row| format!("{:0>20}", row % 9_000)));
        let rows = UInt32Array::from_iter_values((0..90_000).map(|row| row / 3 * 7 % 30_000));
        let (strings, mut table) = (take(&entries, &rows, None).unwrap(), StringCodes::default());
        let codes = table.intern(strings.as_string_view());
        assert_eq!(codes.iter().collect::<HashSet<_>>().len(), 9_000);
        assert_decoded(table, codes, strings.as_string_view());
    }

    #[test]
    fn strings_of_the_lowest_and_highest_bytes_have_codes_of_their_own() {
        let texts = (0..16).flat_map(|zeros| ["", "\u{10FFFF}"].map(|end| "\0".repeat(zeros) + end));
        let (strings, mut table) = (StringViewArray::from_iter_values(texts), StringCodes::default());
        let codes = table.intern(&strings);
        assert_eq!(codes.iter().collect::<HashSet<_>>().len(), 32);
        for (code, length) in codes.iter().zip(strings.lengths()) {
            assert_eq!(code >> 64 != 0, (9..=12).contains(&length));
        }
        assert_decoded(table, codes, &strings);
    }
}
