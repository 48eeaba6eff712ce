//! Gives each string a code, so that strings can be compared as words.
//!
//! A string that lies in its view is its own code, with 1 added to each byte so that zeros mark its end. A
//! longer one gets a number. Only strings of 9 to 12 bytes thus need the high word of their code.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, MAX_INLINE_VIEW_LEN, StringViewArray},
    buffer::{Buffer, NullBuffer},
    datatypes::StringViewType,
};
use thalweg_plan::unchecked;
use xxhash_rust::xxh3::xxh3_64;

use super::word_table::WordTable;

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
/// Buffers grow to this size, so that a view's offset cannot overflow and growing copies little.
const BUFFER_BYTES: usize = 2 << 20;

/// The distinct long strings of one key column.
pub struct StringCodes {
    /// Numbers each string by its hash. After a collision, the next hash is tried.
    hashes: WordTable,
    views: Vec<u128>,
    store: Store,
}

/// The bytes of long strings.
#[derive(Default)]
struct Store {
    buffers: Vec<Vec<u8>>,
    /// The capacity of all buffers but the last.
    full_bytes: usize,
}

impl StringCodes {
    pub fn new() -> Self {
        Self { hashes: WordTable::new(1), views: Vec::new(), store: Store::default() }
    }

    pub fn bytes(&self) -> usize {
        self.hashes.bytes() + self.views.capacity() * size_of::<u128>() + self.store.bytes()
    }

    /// Returns the code of each row, and adds the long strings that are new.
    pub fn intern(&mut self, strings: &StringViewArray) -> Vec<u128> {
        self.intern_by(strings, xxh3_64)
    }

    #[inline(always)]
    fn intern_by(&mut self, strings: &StringViewArray, hash: impl Fn(&[u8]) -> u64) -> Vec<u128> {
        let views = strings.views();
        let mut codes: Vec<u128> = views.iter().map(short_code).collect();
        let mut rows: Vec<usize> =
            (0..views.len()).filter(|row| views[*row] as u32 > MAX_INLINE_VIEW_LEN).collect();
        let (mut hashes, mut numbers) =
            (rows.iter().map(|row| hash(strings.value(*row).as_bytes())).collect::<Vec<_>>(), Vec::new());
        while !rows.is_empty() {
            self.hashes.intern(&hashes, &mut numbers);
            let mut collided = 0;
            for (index, number) in numbers.iter().enumerate() {
                let (row, string) = (rows[index], strings.value(rows[index]).as_bytes());
                if *number == self.views.len() {
                    self.views.push(self.store.push(views[row], string));
                } else if self.store.string(self.views[*number]) != string {
                    (rows[collided], hashes[collided]) = (row, hashes[index].wrapping_add(1));
                    collided += 1;
                    continue;
                }
                codes[row] = LONG | *number as u128;
            }
            rows.truncate(collided);
            hashes.truncate(collided);
        }
        codes
    }

    /// Returns a copy of the strings with these codes.
    ///
    /// # Safety
    /// Each code must be zero, or come from this table or from [`short_code`] of a short string.
    pub unsafe fn strings(&self, codes: impl Iterator<Item = u128>, nulls: Option<NullBuffer>) -> ArrayRef {
        let (mut views, mut copies) = (self.views_of(codes), Store::default());
        for view in views.iter_mut().filter(|view| **view as u32 > MAX_INLINE_VIEW_LEN) {
            *view = copies.push(*view, self.store.string(*view));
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
            unchecked::views::<StringViewType>(views.into(), self.store.into_buffers(), nulls)
        })
    }

    fn views_of(&self, codes: impl Iterator<Item = u128>) -> Vec<u128> {
        let view = |code: u128| {
            if code & LONG == LONG {
                return self.views[code as u32 as usize];
            }
            let length = (u128::BITS - code.leading_zeros()).div_ceil(8);
            (code - ONES[length as usize]) << 32 | u128::from(length)
        };
        codes.map(view).collect()
    }
}

impl Store {
    fn bytes(&self) -> usize {
        self.full_bytes + self.buffers.last().map_or(0, Vec::capacity)
    }

    fn into_buffers(mut self) -> Vec<Buffer> {
        self.buffers.last_mut().into_iter().for_each(Vec::shrink_to_fit);
        self.buffers.into_iter().map(Buffer::from_vec).collect()
    }

    fn string(&self, view: u128) -> &[u8] {
        &self.buffers[(view >> 64) as u32 as usize][(view >> 96) as usize..][..view as u32 as usize]
    }

    /// Copies a string, and returns the view of the copy. That keeps the length and the prefix, which are the lower half.
    fn push(&mut self, view: u128, string: &[u8]) -> u128 {
        if self.buffers.last().is_none_or(|last| last.len() + string.len() > BUFFER_BYTES) {
            self.full_bytes += self.buffers.last_mut().map_or(0, |last| {
                last.shrink_to_fit();
                last.capacity()
            });
            self.buffers.push(Vec::new());
        }
        let index = self.buffers.len() - 1;
        let buffer = &mut self.buffers[index];
        let offset = buffer.len();
        buffer.extend_from_slice(string);
        u128::from(view as u64) | (index as u128) << 64 | (offset as u128) << 96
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

    use arrow::array::AsArray as _;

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
        let mut table = StringCodes::new();
        let mut codes = table.intern_by(&strings.slice(0, 20), |string| string.len() as u64);
        codes.extend(table.intern_by(&strings.slice(20, 70), |string| string.len() as u64));
        assert!(codes[..30] == codes[30..60] && codes[..30] == codes[60..]);
        assert_decoded(table, codes, &strings);
    }

    #[test]
    fn strings_of_the_lowest_and_highest_bytes_have_codes_of_their_own() {
        let texts = (0..16).flat_map(|zeros| ["", "\u{10FFFF}"].map(|end| "\0".repeat(zeros) + end));
        let (strings, mut table) = (StringViewArray::from_iter_values(texts), StringCodes::new());
        let codes = table.intern(&strings);
        assert_eq!(codes.iter().collect::<HashSet<_>>().len(), 32);
        for (code, length) in codes.iter().zip(strings.lengths()) {
            assert_eq!(code >> 64 != 0, (9..=12).contains(&length));
        }
        assert_decoded(table, codes, &strings);
    }
}
