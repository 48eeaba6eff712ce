//! The physical type `BYTE_ARRAY`, which holds text and binary strings. A plain value is its length in four
//! bytes, followed by its bytes.

use arrow::{
    array::{Array, ArrayRef, AsArray as _},
    compute::cast,
    datatypes::DataType,
};
use parquet::errors::Result;

use super::{
    bound::{self, Bounds},
    interner::{self, Interner},
    values::{Dictionary, Values},
};

const LENGTH_BYTES: usize = size_of::<u32>();
/// The cache of recent views has 2^this entries.
const RECENT_BITS: u32 = 8;

/// The values of a column of strings.
pub struct Strings {
    pub is_text: bool,
}

impl Values for Strings {
    fn stored(&self, array: &ArrayRef) -> Result<ArrayRef> {
        match array.data_type() {
            DataType::Utf8 => self.stored(&cast(array, &DataType::Utf8View)?),
            _ => Ok(cast(array, &DataType::BinaryView)?),
        }
    }

    fn plain_bytes(&self, array: &dyn Array) -> usize {
        let views = array.as_binary_view().views();
        let bytes = |view: &u128| LENGTH_BYTES + *view as u32 as usize;
        match array.nulls().filter(|nulls| nulls.null_count() > 0) {
            Some(nulls) => nulls.valid_indices().map(|row| bytes(&views[row])).sum(),
            None => views.iter().map(bytes).sum(),
        }
    }

    fn write_plain(&self, array: &dyn Array, out: &mut Vec<u8>) {
        array.as_binary_view().bytes_iter().for_each(|value| write_value(value, out));
    }

    fn bounds(&self, mut plain: &[u8]) -> Option<Bounds> {
        let mut values = std::iter::from_fn(|| {
            let (length, rest) = plain.split_first_chunk()?;
            let (value, after) = rest.split_at(u32::from_le_bytes(*length) as usize);
            plain = after;
            Some((head(rest, value.len()), value))
        });
        // Pairs compare by their heads first, which mostly decide.
        let first = values.next()?;
        let (mut min, mut max) = (first, first);
        for value in values {
            if value.0 <= min.0 && value < min {
                min = value;
            } else if value.0 >= max.0 && value > max {
                max = value;
            }
        }
        Some(bound::of_strings(min.1, max.1, self.is_text))
    }

    fn dictionary(&self) -> Box<dyn Dictionary> {
        Box::new(StringDictionary { hashes: Interner::default(), plain: Vec::new(), starts: vec![0] })
    }
}

fn write_value(value: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(value.len() as u32).to_le_bytes());
    out.extend_from_slice(value);
}

/// Returns the first eight of the `length` bytes at the start of `bytes`, as a number that sorts like them.
fn head(bytes: &[u8], length: usize) -> u64 {
    let word = bytes.first_chunk().copied().unwrap_or_else(|| {
        let mut padded = [0; 8];
        padded[..bytes.len()].copy_from_slice(bytes);
        padded
    });
    u64::from_be_bytes(word) & !u64::MAX.unbounded_shr(8 * length.min(8) as u32)
}

struct StringDictionary {
    hashes: Interner,
    /// The entries in the plain encoding.
    plain: Vec<u8>,
    /// Where each entry starts in `plain`, and where the last one ends.
    starts: Vec<usize>,
}

impl StringDictionary {
    fn entry(&self, index: u32) -> &[u8] {
        &self.plain[self.starts[index as usize]..self.starts[index as usize + 1]]
    }

    #[inline(never)]
    fn index(&mut self, value: &[u8]) -> u32 {
        let mut hash = interner::hash(value);
        loop {
            let index = self.hashes.index(hash);
            if index as usize == self.starts.len() - 1 {
                write_value(value, &mut self.plain);
                self.starts.push(self.plain.len());
                return index;
            }
            if self.entry(index)[LENGTH_BYTES..] == *value {
                return index;
            }
            // Another string has the same hash.
            hash = hash.wrapping_add(1);
        }
    }
}

impl Dictionary for StringDictionary {
    /// Within one array, equal views are equal strings. Short strings repeat their views, and so do long ones
    /// that were read from a dictionary, so most rows need neither hashing nor comparing.
    fn intern(&mut self, array: &dyn Array, indices: &mut Vec<u32>) {
        let array = array.as_binary_view();
        // No string is as long as this view claims.
        let (mut recent, mut recent_indices) = ([u128::MAX; 1 << RECENT_BITS], [0; 1 << RECENT_BITS]);
        indices.extend(array.views().iter().enumerate().map(|(row, view)| {
            let slot = interner::spread(*view as u64 ^ ((view >> 64) as u64).rotate_left(8), RECENT_BITS);
            if recent[slot] != *view {
                (recent[slot], recent_indices[slot]) = (*view, self.index(array.value(row)));
            }
            recent_indices[slot]
        }));
    }

    fn entries(&self) -> usize {
        self.starts.len() - 1
    }

    fn plain_bytes(&self) -> usize {
        self.plain.len()
    }

    fn write_plain(&self, indices: &[u32], out: &mut Vec<u8>) {
        // Consecutive entries are copied at once.
        for run in indices.chunk_by(|a, b| a + 1 == *b) {
            let first = run[0] as usize;
            out.extend_from_slice(&self.plain[self.starts[first]..self.starts[first + run.len()]]);
        }
    }

    fn held_bytes(&self) -> usize {
        self.hashes.held_bytes() + self.plain.capacity() + self.starts.capacity() * size_of::<usize>()
    }
}
