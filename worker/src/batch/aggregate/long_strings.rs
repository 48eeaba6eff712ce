//! Gives equal strings equal views, so that they can be compared as words. Short strings have that already.

use arrow::{array::StringViewArray, buffer::Buffer};
use xxhash_rust::xxh3::xxh3_64;

use super::word_table::WordTable;

/// A string of up to this many bytes lies in its view.
pub const INLINE_BYTES_MAX: u32 = 12;
/// Buffers grow to this size, so that a view's offset cannot overflow and growing copies little.
const BUFFER_BYTES: usize = 2 << 20;

/// The distinct long strings of one key column.
pub struct LongStrings {
    /// Numbers each string by its hash. After a collision, the next hash is tried.
    hashes: WordTable,
    views: Vec<u128>,
    buffers: Vec<Vec<u8>>,
    /// The capacity of all buffers but the last.
    full_bytes: usize,
}

impl LongStrings {
    pub fn new() -> Self {
        Self { hashes: WordTable::new(1), views: Vec::new(), buffers: Vec::new(), full_bytes: 0 }
    }

    pub fn bytes(&self) -> usize {
        let open_bytes = self.buffers.last().map_or(0, Vec::capacity);
        self.hashes.bytes() + self.views.capacity() * size_of::<u128>() + self.full_bytes + open_bytes
    }

    /// Returns a view for each row, which refers to [`Self::into_buffers`] if the string is long.
    pub fn intern(&mut self, strings: &StringViewArray) -> Vec<u128> {
        self.intern_by(strings, xxh3_64)
    }

    #[inline(always)]
    fn intern_by(&mut self, strings: &StringViewArray, hash: impl Fn(&[u8]) -> u64) -> Vec<u128> {
        let mut views = strings.views().to_vec();
        let mut rows: Vec<usize> =
            (0..views.len()).filter(|row| views[*row] as u32 > INLINE_BYTES_MAX).collect();
        let (mut hashes, mut numbers) =
            (rows.iter().map(|row| hash(strings.value(*row).as_bytes())).collect::<Vec<_>>(), Vec::new());
        while !rows.is_empty() {
            self.hashes.intern(&hashes, &mut numbers);
            let mut collided = 0;
            for (index, number) in numbers.iter().enumerate() {
                let (row, string) = (rows[index], strings.value(rows[index]).as_bytes());
                if *number == self.views.len() {
                    self.push(views[row], string);
                } else if self.string(self.views[*number]) != string {
                    (rows[collided], hashes[collided]) = (row, hashes[index].wrapping_add(1));
                    collided += 1;
                    continue;
                }
                views[row] = self.views[*number];
            }
            rows.truncate(collided);
            hashes.truncate(collided);
        }
        views
    }

    pub fn into_buffers(self) -> Vec<Buffer> {
        self.buffers.into_iter().map(Buffer::from_vec).collect()
    }

    fn string(&self, view: u128) -> &[u8] {
        &self.buffers[(view >> 64) as u32 as usize][(view >> 96) as usize..][..view as u32 as usize]
    }

    /// Copies a string. Its view keeps the length and the prefix, which are the lower half.
    fn push(&mut self, view: u128, string: &[u8]) {
        if self.buffers.last().is_none_or(|last| last.len() + string.len() > BUFFER_BYTES) {
            self.full_bytes += self.buffers.last_mut().map_or(0, |last| {
                last.shrink_to_fit();
                last.capacity()
            });
            self.buffers.push(Vec::new());
        }
        let index = self.buffers.len() - 1;
        let buffer = &mut self.buffers[index];
        self.views.push(u128::from(view as u64) | (index as u128) << 64 | (buffer.len() as u128) << 96);
        buffer.extend_from_slice(string);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_with_the_same_hash_stay_apart() {
        let strings = StringViewArray::from_iter_values(
            (0..90).map(|row| format!("a long enough string {}", row * 7 % 30)),
        );
        let mut interned = LongStrings::new();
        let mut views = interned.intern_by(&strings.slice(0, 20), |string| string.len() as u64);
        views.extend(interned.intern_by(&strings.slice(20, 70), |string| string.len() as u64));
        assert!(views[..30] == views[30..60] && views[..30] == views[60..]);
        assert_eq!(StringViewArray::new(views.into(), interned.into_buffers(), None), strings);
    }
}
