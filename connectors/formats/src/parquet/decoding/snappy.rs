//! Decompresses raw Snappy, with loops that are fitted to Parquet's pages (docs/internals/decisions/0041).
//!
//! A stream is a sequence of elements: literals, and copies of earlier output. They are a few bytes each, so
//! the time goes into finding the next element, and into branches that the processor cannot predict.

use std::{hint::select_unpredictable, ptr};

use thalweg_plan::lanes::first;

use super::snappy_numbers::{BLOCK_BYTES, Block, NumberElements};
use crate::varint;

/// A short element is moved as this many bytes, whatever its length.
const MOVE_BYTES: usize = 32;
/// A copy, and a literal whose length is in its tag, have at most this many bytes.
const LONG_BYTES: usize = 64;
/// A block in which more elements than this are not whole numbers is faster in the general loop.
const IRREGULAR_MAX: usize = 16;
/// The general loop then decodes this many blocks.
const GENERAL_BLOCKS: usize = 8;
/// Three bytes of input give at most 64 of output.
const RATIO_MAX: usize = 22;

/// What a page holds. Either choice gives the same bytes.
#[derive(Clone, Copy, Debug)]
pub enum Content {
    /// Numbers of eight bytes.
    Words,
    Other,
}

/// What the first byte of an element says. Its two lowest bits are 0 for a literal, and 1 to 3 for a copy.
#[derive(Clone, Copy)]
#[repr(align(8))]
struct Tag {
    /// The length, or more than [`MOVE_BYTES`] if the tag does not hold it or the offset has four bytes.
    length: u16,
    /// The bits of a copy's offset that are in the tag. A literal has its length here, as if it were a copy
    /// that does not overlap itself.
    offset: u16,
    /// Selects the other bits of the offset from the two bytes after the tag.
    mask: u16,
}

static TAGS: [Tag; 256] = {
    let (mut tags, mut tag) = ([Tag { length: u16::MAX, offset: 0, mask: 0 }; 256], 0);
    while tag < 256 {
        let high = tag as u16 >> 2;
        match tag & 3 {
            0 => tags[tag] = Tag { length: high + 1, offset: high + 1, mask: 0 },
            1 => tags[tag] = Tag { length: (high & 7) + 4, offset: high >> 3 << 8, mask: 0xff },
            2 => tags[tag] = Tag { length: high + 1, offset: 0, mask: 0xffff },
            _ => {}
        }
        tag += 1;
    }
    tags
};

/// Returns the decompressed bytes, or `None` if the input is corrupt.
pub fn decompress(mut input: &[u8], content: Content) -> Option<Vec<u8>> {
    let length = usize::try_from(varint::take(&mut input)?).ok()?;
    if length > input.len().saturating_mul(RATIO_MAX) {
        return None;
    }
    let mut output = Vec::with_capacity(length);
    let mut stream =
        Stream { input, start: output.as_mut_ptr(), output: &mut output, length, read: 0, written: 0 };
    if let Content::Words = content {
        stream.words()?;
    }
    stream.blocks(input.len())?;
    while stream.read < input.len() {
        stream.element()?;
    }
    stream.commit();
    (output.len() == length).then_some(output)
}

/// Returns where the bytes start if the input is a single literal, as it is for most pages of packed codes.
pub fn only_literal(input: &[u8]) -> Option<usize> {
    let mut rest = input;
    let length = varint::take(&mut rest)?;
    let tag = *rest.split_off_first().filter(|tag| **tag & 3 == 0 && **tag >> 2 >= 60)?;
    let stored = rest.split_off(..usize::from(tag >> 2) - 59)?;
    let stored = stored.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte));
    (stored + 1 == length && length == rest.len() as u64).then_some(input.len() - rest.len())
}

/// All methods are inlined, so that the fields stay in registers.
struct Stream<'a> {
    input: &'a [u8],
    /// Has room for `length` bytes, of which the first `written` are initialized.
    output: &'a mut Vec<u8>,
    /// The address of `output`.
    start: *mut u8,
    length: usize,
    read: usize,
    written: usize,
}

impl Stream<'_> {
    /// Returns whether the next element may be moved without a check of either buffer's end.
    #[inline(always)]
    fn has_room(&self) -> bool {
        self.read + MOVE_BYTES < self.input.len() && self.written + MOVE_BYTES <= self.length
    }

    /// Decodes the whole blocks of a page of numbers.
    #[inline(always)]
    fn words(&mut self) -> Option<()> {
        let mut numbers = NumberElements::NONE;
        while let Some(block) = self.input[self.read..].first_chunk()
            && numbers.find(block)
        {
            let (start, mut irregular) = (self.read, 0);
            loop {
                self.read = start + self.join_numbers(block, &numbers, self.read - start);
                if self.read >= start + BLOCK_BYTES {
                    break;
                }
                self.element()?;
                irregular += 1;
                if irregular > IRREGULAR_MAX {
                    self.blocks(start + GENERAL_BLOCKS * BLOCK_BYTES)?;
                }
            }
        }
        Some(())
    }

    /// Decodes the numbers of a block from `at` on, and returns where they end. Each is joined in a register,
    /// and stored once.
    #[inline(always)]
    fn join_numbers(&mut self, block: &Block, numbers: &NumberElements, mut at: usize) -> usize {
        while at < BLOCK_BYTES && self.written + 8 <= self.length {
            let offset = usize::from(numbers.offsets[at]);
            if offset < 8 || offset > self.written {
                break;
            }
            let literal = u64::from_le_bytes(first(&block[at + 1..]));
            let high = !0 << numbers.literal_bits[at];
            // SAFETY: the word that is read lies within the written bytes, and there is room for another.
            unsafe {
                let to = self.start.add(self.written);
                let earlier = u64::from_le(to.sub(offset).cast::<u64>().read_unaligned());
                to.cast::<u64>().write_unaligned((literal & !high | earlier & high).to_le());
            }
            at += usize::from(numbers.sizes[at]);
            self.written += 8;
        }
        at
    }

    /// Decodes the whole blocks that start before `end`. Vector instructions compute the size of an element for
    /// each byte that might start one, so that one load finds the next.
    #[inline(always)]
    fn blocks(&mut self, end: usize) -> Option<()> {
        while self.read < end
            && let Some(block) = self.input[self.read..].first_chunk::<BLOCK_BYTES>()
        {
            let (start, sizes) = (self.read, block.map(short_size));
            while let Some(size) = sizes.get(self.read - start) {
                // SAFETY: there is room.
                if self.has_room() && unsafe { self.move_short() } {
                    self.read += usize::from(*size);
                } else {
                    self.element()?;
                }
            }
        }
        Some(())
    }

    /// Writes the next element if it is short and does not overlap itself, and leaves `read` to the caller.
    ///
    /// # Safety
    /// [`Self::has_room`] must hold.
    #[inline(always)]
    unsafe fn move_short(&mut self) -> bool {
        // SAFETY: `MOVE_BYTES` of input follow the tag, and fit in the output. A copy's source starts within
        // the written bytes and has `length` of them. `ptr::copy` allows the rest to overlap or be
        // uninitialized, and that rest does not count as written.
        unsafe {
            let (from, to) = (self.input.as_ptr().add(self.read), self.start.add(self.written));
            let (tag, after) = (TAGS[usize::from(*from)], from.add(1).cast::<u16>().read_unaligned());
            let offset = usize::from(tag.offset | u16::from_le(after) & tag.mask);
            let length = usize::from(tag.length);
            if length > MOVE_BYTES || offset < length || offset > self.written {
                return false;
            }
            ptr::copy(select_unpredictable(tag.mask == 0, from.add(1), to.sub(offset)), to, MOVE_BYTES);
            self.written += length;
            true
        }
    }

    /// Decodes the next element if its tag has its length, and it repeats no pattern shorter than a word. Long
    /// strings, and numbers that repeat, leave many that are not short.
    #[inline(always)]
    fn move_by_words(&mut self) -> bool {
        let Some(input) = self.input[self.read..].first_chunk::<{ 1 + LONG_BYTES }>() else { return false };
        let tag = TAGS[usize::from(input[0])];
        let offset = usize::from(tag.offset | u16::from_le_bytes([input[1], input[2]]) & tag.mask);
        let (length, is_literal) = (usize::from(tag.length), tag.mask == 0);
        let is_known = if is_literal { length <= 60 } else { (8..=self.written).contains(&offset) };
        if !is_known || self.written + LONG_BYTES > self.length {
            return false;
        }
        // SAFETY: `LONG_BYTES` follow the tag, and fit in the output. Each word of a copy's source starts within
        // the output and ends before its target, so it has been written.
        unsafe {
            let to = self.start.add(self.written);
            let from = if is_literal { input.as_ptr().add(1) } else { to.sub(offset).cast_const() };
            if is_literal || offset >= length {
                ptr::copy(from, to, LONG_BYTES);
            } else {
                (0..length).step_by(8).for_each(|at| ptr::copy_nonoverlapping(from.add(at), to.add(at), 8));
            }
        }
        self.read += usize::from(short_size(input[0]));
        self.written += length;
        true
    }

    /// Decodes the next element, whatever it is.
    #[inline(always)]
    fn element(&mut self) -> Option<()> {
        if self.move_by_words() {
            return Some(());
        }
        self.commit();
        let rest = append_element(&self.input[self.read..], self.output, self.length)?;
        (self.read, self.written) = (self.input.len() - rest.len(), self.output.len());
        self.start = self.output.as_mut_ptr();
        Some(())
    }

    #[inline(always)]
    fn commit(&mut self) {
        // SAFETY: the first `written` bytes are initialized.
        unsafe { self.output.set_len(self.written) };
    }
}

/// Returns the size in the input of a short element with this tag.
#[inline(always)]
fn short_size(tag: u8) -> u8 {
    select_unpredictable(tag & 3 == 0, (tag >> 2) + 2, (tag & 3) + 1)
}

/// Appends the first element of `input` to `output`, which may grow to `limit`. Returns the rest.
#[cold]
fn append_element<'a>(mut input: &'a [u8], output: &mut Vec<u8>, limit: usize) -> Option<&'a [u8]> {
    let tag = usize::from(*input.split_off_first()?);
    let mut number = |bytes| {
        let taken = input.split_off(..bytes)?;
        Some(taken.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
    };
    let (length, offset) = match (tag & 3, tag >> 2) {
        (0, high @ ..60) => (high + 1, None),
        (0, high) => (number(high - 59)?.checked_add(1)?, None),
        (1, high) => ((high & 7) + 4, Some(high >> 3 << 8 | number(1)?)),
        (2, high) => (high + 1, Some(number(2)?)),
        (_, high) => (high + 1, Some(number(4)?)),
    };
    let end = output.len().checked_add(length).filter(|end| *end <= limit)?;
    let Some(offset) = offset else {
        output.extend_from_slice(input.split_off(..length)?);
        return Some(input);
    };
    let start = output.len().checked_sub(offset).filter(|_| offset > 0)?;
    // A copy that overlaps itself repeats a pattern, which doubles with each round.
    while output.len() < end {
        output.extend_from_within(start..output.len().min(start + end - output.len()));
    }
    Some(input)
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn pages() -> impl Strategy<Value = Vec<u8>> {
        let numbers =
            (vec(any::<u64>(), 0..1500), 0..64u32, any::<bool>()).prop_map(|(values, shift, sorted)| {
                let value = |(row, value): (usize, u64)| if sorted { row as u64 * 3 } else { value >> shift };
                values.into_iter().enumerate().map(value).flat_map(u64::to_le_bytes).collect()
            });
        let text = vec(("[a-c]{1,9}", 1..12usize), 0..500).prop_map(|words| {
            words.into_iter().flat_map(|(word, times)| word.repeat(times).into_bytes()).collect()
        });
        // Few distinct numbers give copies without a literal, and runs make the loops take turns.
        let repeating =
            vec((0..300u64, prop_oneof![9 => Just(1), 1 => 1..9usize]), 0..6000).prop_map(|runs| {
                runs.into_iter().flat_map(|(value, times)| value.pow(3).to_le_bytes().repeat(times)).collect()
            });
        prop_oneof![numbers, repeating, text]
    }

    proptest! {
        #[test]
        fn sound_and_damaged_pages_are_read_as_by_the_snap_crate(
            page in pages(),
            damage in vec((any::<prop::sample::Index>(), any::<u8>()), 0..3),
        ) {
            let mut compressed = snap::raw::Encoder::new().compress_vec(&page).unwrap();
            // The length stays, because the crate allocates whatever it says.
            let body = compressed.iter().position(|byte| *byte < 0x80).unwrap() + 1;
            for (at, byte) in damage.into_iter().filter(|_| !page.is_empty()) {
                *at.get_mut(&mut compressed[body..]) = byte;
            }
            let expected = snap::raw::Decoder::new().decompress_vec(&compressed).ok();
            for content in [Content::Words, Content::Other] {
                prop_assert!(decompress(&compressed, content) == expected, "{content:?}");
            }
        }
    }

    #[test]
    fn an_impossible_length_allocates_nothing() {
        assert_eq!(decompress(&[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 0, 1], Content::Other), None);
    }
}
