//! Builds a column of string views from parts of a text.

use arrow::{
    array::{MAX_INLINE_VIEW_LEN, StringViewArray},
    buffer::{Buffer, NullBuffer},
};
use thalweg_plan::{lanes::first, unchecked};

/// A view has 32 bits for the offset in a buffer.
const BUFFER_BYTES_MAX: usize = 1 << 30;
/// For each length, the bits of an inline string.
pub const INLINE_MASKS: [u128; MAX_INLINE_VIEW_LEN as usize + 1] = {
    let (mut masks, mut length) = ([0; _], 0);
    while length <= MAX_INLINE_VIEW_LEN as usize {
        masks[length] = (1 << (8 * length)) - 1;
        length += 1;
    }
    masks
};

/// Unlike Arrow's builder, it makes a short string's view by one load, whatever its length.
#[derive(Default)]
pub struct Views {
    views: Vec<u128>,
    full: Vec<Buffer>,
    open: Vec<u8>,
}

impl Views {
    pub fn len(&self) -> usize {
        self.views.len()
    }

    pub fn reserve(&mut self, strings: usize) {
        self.views.reserve(strings);
    }

    /// Makes room for strings that are too long to be inline.
    pub fn reserve_bytes(&mut self, bytes: usize) {
        self.open.reserve(bytes);
    }

    /// Appends `text[start..end]`.
    #[inline(always)]
    pub fn push(&mut self, text: &str, start: usize, end: usize) {
        let value = &text[start..end];
        let head = u128::from_le_bytes(first(&text.as_bytes()[start..]));
        if let Some(mask) = INLINE_MASKS.get(value.len()) {
            return self.views.push((head & mask) << 32 | value.len() as u128);
        }
        if self.open.len() >= BUFFER_BYTES_MAX {
            self.close_buffer();
        }
        let length = u32::try_from(value.len()).expect("a record is far smaller than 4 GB");
        let place = (self.open.len() as u128) << 32 | self.full.len() as u128;
        self.views.push(place << 64 | u128::from(head as u32) << 32 | u128::from(length));
        self.open.extend_from_slice(value.as_bytes());
    }

    pub fn push_empty(&mut self) {
        self.views.push(0);
    }

    /// `nulls` must have a bit for each string.
    pub fn finish(mut self, nulls: Option<NullBuffer>) -> StringViewArray {
        assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() == self.views.len()));
        if !self.open.is_empty() {
            self.close_buffer();
        }
        self.views.shrink_to_fit();
        // SAFETY: `push` made each view from a `str`, with zeros behind an inline one, and with the prefix,
        // buffer and offset of a longer one.
        unsafe { unchecked::views(self.views.into(), self.full, nulls) }
    }

    #[cold]
    fn close_buffer(&mut self) {
        self.open.shrink_to_fit();
        self.full.push(std::mem::take(&mut self.open).into());
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::Array as _;

    use super::*;

    proptest::proptest! {
        #[test]
        fn arrow_finds_the_views_valid(values in proptest::collection::vec("[a-zé😀\\x00]{0,16}", 0..8)) {
            let (text, mut views, mut start) = (values.concat(), Views::default(), 0);
            for (index, value) in values.iter().enumerate() {
                views.push(&text, start, start + value.len());
                start += value.len();
                if index == 3 {
                    views.close_buffer();
                }
            }
            let strings = views.finish(None);
            strings.to_data().validate_full().unwrap();
            assert_eq!(strings, StringViewArray::from_iter_values(values));
        }
    }
}
