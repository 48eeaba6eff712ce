//! String columns for generated events. Most rows are views into shared, precomputed buffers, which avoids
//! allocating or copying per row.

use arrow::{
    array::{StringViewArray, make_view},
    buffer::{Buffer, NullBuffer, ScalarBuffer},
};

use crate::random::{Sequence, below};

/// The size of the random buffer that long strings are cut from.
const LETTERS: usize = 1 << 16;

/// A fixed dictionary of strings, addressed by index.
#[derive(Debug, Clone)]
pub struct Strings {
    /// Backs the strings that are too long to be inlined in a view.
    buffer: Buffer,
    views: Vec<u128>,
}

impl Strings {
    /// Builds the dictionary. The strings must be ASCII.
    pub fn of(strings: impl IntoIterator<Item = String>) -> Self {
        let mut builder = StringColumnBuilder::default();
        strings.into_iter().for_each(|text| builder.push(text.as_bytes()));
        let StringColumnBuilder { bytes, views } = builder;
        Self { buffer: bytes.into(), views }
    }

    /// Builds a column from dictionary indices.
    pub fn column(&self, numbers: impl Iterator<Item = u32>) -> StringColumn {
        let views = numbers.map(|number| self.views[number as usize]).collect();
        StringColumn { views, buffer: self.buffer.clone() }
    }

    /// Returns the number of strings in the dictionary.
    pub fn len(&self) -> u32 {
        self.views.len() as u32
    }
}

/// A non-null string column whose views all point into one buffer.
#[derive(Debug, Clone)]
pub struct StringColumn {
    /// One Arrow string view per row.
    pub views: Vec<u128>,
    buffer: Buffer,
}

impl StringColumn {
    /// Returns a column with other views into the same buffer.
    pub fn with_views(&self, views: Vec<u128>) -> Self {
        Self { views, buffer: self.buffer.clone() }
    }

    /// Converts the column to an Arrow array without validating it.
    pub fn into_array(self, nulls: Option<NullBuffer>) -> StringViewArray {
        let views = ScalarBuffer::from(self.views);
        // SAFETY: `StringColumnBuilder` and `Letters` create only views into their own buffer, which holds
        // only ASCII. Rows of other event kinds have the empty view. Validation is too slow at millions of
        // rows per second.
        unsafe { thalweg_plan::unchecked::views(views, vec![self.buffer], nulls) }
    }
}

/// Builds a column by copying strings into a new buffer.
#[derive(Debug, Default)]
pub struct StringColumnBuilder {
    bytes: Vec<u8>,
    views: Vec<u128>,
}

impl StringColumnBuilder {
    /// Appends a string. Panics unless it is ASCII.
    pub fn push(&mut self, text: &[u8]) {
        assert!(text.is_ascii(), "generated strings must be ASCII");
        let start = u32::try_from(self.bytes.len()).expect("the strings of a column are far below 4 GB");
        self.bytes.extend_from_slice(text);
        self.views.push(make_view(text, 0, start));
    }

    /// Returns the column of all appended strings.
    pub fn finish(self) -> StringColumn {
        StringColumn { views: self.views, buffer: self.bytes.into() }
    }
}

/// A buffer of random letters, whose substrings serve as random strings.
#[derive(Debug, Clone)]
pub struct Letters {
    buffer: Buffer,
}

impl Letters {
    /// Fills the buffer. About one in `spaces` characters is a space, or none if `spaces` is 0.
    pub fn new(seed: u64, spaces: u32) -> Self {
        let random = Sequence::named(seed, if spaces == 0 { "letters" } else { "words" });
        let letter = |position: usize| {
            let random = random.at(position as u64);
            match spaces > 0 && below((random >> 32) as u32, spaces) == 0 {
                true => b' ',
                false => b'a' + below(random as u32, 26) as u8,
            }
        };
        Self { buffer: (0..LETTERS).map(letter).collect::<Vec<u8>>().into() }
    }

    /// Cuts one string per random number, with a length in `min..min + span`, and trims its spaces.
    pub fn column(&self, randoms: impl Iterator<Item = u64>, min: u32, span: u32) -> StringColumn {
        let min = min.min(LETTERS as u32 / 2);
        let span = span.min(LETTERS as u32 / 2).max(1);
        let views = randoms.map(|random| {
            let length = min + below(random as u32, span);
            let start = below((random >> 32) as u32, LETTERS as u32 - length) as usize;
            self.view(start, start + length as usize)
        });
        StringColumn { views: views.collect(), buffer: self.buffer.clone() }
    }

    #[inline]
    fn view(&self, mut start: usize, mut end: usize) -> u128 {
        let bytes = self.buffer.as_slice();
        while start < end && bytes[start] == b' ' {
            start += 1;
        }
        while start < end && bytes[end - 1] == b' ' {
            end -= 1;
        }
        make_view(&bytes[start..end], 0, start as u32)
    }
}

/// Returns `(min, span)` for the length of the padding: `average - used` bytes, plus or minus 20%.
pub fn padding_bounds(average: u32, used: u32) -> (u32, u32) {
    let missing = average.saturating_sub(used);
    let fifth = (f64::from(missing) * 0.2).round() as u32;
    (missing - fifth, 2 * fifth)
}

#[cfg(test)]
mod tests {
    use arrow::array::Array as _;

    use super::*;

    #[test]
    fn a_dictionary_column_returns_its_strings() {
        let strings =
            Strings::of(["short".to_owned(), "one that is longer than a view".to_owned(), String::new()]);
        let column = strings.column([1, 0, 2, 1].into_iter()).into_array(None);
        assert_eq!(
            column.iter().flatten().collect::<Vec<_>>(),
            ["one that is longer than a view", "short", "", "one that is longer than a view"]
        );
        column.to_data().validate_full().unwrap();
    }

    #[test]
    fn random_strings_have_the_requested_length() {
        let randoms = Sequence::named(0, "test");
        let column =
            Letters::new(0, 0).column((0..1_000).map(|row| randoms.at(row)), 54, 28).into_array(None);
        column.to_data().validate_full().unwrap();
        let lengths: Vec<usize> = column.iter().flatten().map(str::len).collect();
        assert_eq!((lengths.iter().min(), lengths.iter().max()), (Some(&54), Some(&81)));
        let words = Letters::new(0, 13).column((0..1_000).map(|row| randoms.at(row)), 3, 97).into_array(None);
        words.to_data().validate_full().unwrap();
        assert!(words.iter().flatten().all(|text| text.trim() == text && text.len() < 100));
        assert!(words.iter().flatten().any(|text| text.contains(' ')));
    }

    #[test]
    fn padding_reaches_the_average_event_size() {
        assert_eq!(padding_bounds(100, 32), (54, 28));
        assert_eq!(padding_bounds(100, 120), (0, 0));
    }
}
