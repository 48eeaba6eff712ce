//! String columns, and the search for bytes that need quotes or escapes.

use arrow::{
    array::{Array, AsArray as _, StringArray, StringViewArray},
    datatypes::DataType,
};

/// The values of a string column.
pub enum Strings<'a> {
    Views(&'a StringViewArray),
    Offsets(&'a StringArray),
}

impl<'a> Strings<'a> {
    /// Returns `None` for a column of another type.
    pub fn of(array: &'a dyn Array) -> Option<Self> {
        match array.data_type() {
            DataType::Utf8View => Some(Self::Views(array.as_string_view())),
            DataType::Utf8 => Some(Self::Offsets(array.as_string())),
            _ => None,
        }
    }

    /// Returns the value of a row.
    #[inline]
    pub fn value(&self, row: usize) -> &'a str {
        match self {
            Self::Views(array) => array.value(row),
            Self::Offsets(array) => array.value(row),
        }
    }
}

/// Returns whether any byte is special. If `is_special` has no branch, the compiler tests 16 bytes at once.
#[inline]
pub fn has_any(text: &[u8], is_special: impl Fn(u8) -> bool) -> bool {
    let in_chunk =
        |chunk: &[u8; 16]| chunk.iter().fold(0, |found, byte| found | u8::from(is_special(*byte))) != 0;
    match text.last_chunk() {
        Some(last) => text.as_chunks().0.iter().any(in_chunk) || in_chunk(last),
        None => !text.is_empty() && in_chunk(&widened(text)),
    }
}

/// Returns 16 bytes that repeat those of a shorter text, which is not empty.
#[inline]
fn widened(text: &[u8]) -> [u8; 16] {
    let twice = |half: u64| (half, half);
    let (low, high) = if let (Some(first), Some(last)) = (text.first_chunk(), text.last_chunk()) {
        (u64::from_le_bytes(*first), u64::from_le_bytes(*last))
    } else if let (Some(first), Some(last)) = (text.first_chunk(), text.last_chunk()) {
        twice(u64::from(u32::from_le_bytes(*first)) << 32 | u64::from(u32::from_le_bytes(*last)))
    } else {
        let [first, middle, last] = [0, text.len() / 2, text.len() - 1].map(|index| text[index]);
        twice(u64::from_le_bytes([first, middle, last, last, last, last, last, last]))
    };
    (u128::from(high) << 64 | u128::from(low)).to_le_bytes()
}
