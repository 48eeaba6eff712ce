//! Numbers the distinct strings that are too long to lie in their views, and keeps a copy of each.
//!
//! Finding a known string reads a slot, a view and the bytes, each of which may miss the cache. A large table
//! therefore reads each of the three for many rows at once, so that their misses overlap.

use std::hint::black_box;

use arrow::{array::StringViewArray, buffer::Buffer};

/// Buffers grow to this size, so that a view's offset cannot overflow and growing copies little.
const BUFFER_BYTES: usize = 2 << 20;
/// A table of up to this many strings stays in the processor's cache.
const CACHED_STRINGS: usize = 4 << 10;
/// Rows are looked up in steps of this many, so that what one pass has loaded is in the cache for the next.
const STEP_ROWS: usize = 256;
const NONE: u32 = u32::MAX;

/// Distinct strings in the order of their first rows.
#[derive(Default)]
pub struct LongStrings {
    /// A table with linear probing. Its length is a power of two, and at most half of it is used.
    slots: Vec<Slot>,
    views: Vec<u128>,
    store: Store,
}

#[derive(Clone, Copy)]
struct Slot {
    /// Its high bits choose the slot, so the table grows in one sequential pass that reads no string.
    hash: u32,
    number: u32,
}

/// The bytes of long strings.
#[derive(Default)]
pub struct Store {
    buffers: Vec<Vec<u8>>,
    /// The capacity of all buffers but the last.
    full_bytes: usize,
}

impl LongStrings {
    /// Returns the size of the table and its strings.
    pub fn bytes(&self) -> usize {
        size_of_val(&self.slots[..]) + self.views.capacity() * size_of::<u128>() + self.store.bytes()
    }

    /// Returns the view of a string in the [store](Self::store).
    pub fn view(&self, number: u32) -> u128 {
        self.views[number as usize]
    }

    pub fn store(&self) -> &Store {
        &self.store
    }

    pub fn into_store(self) -> Store {
        self.store
    }

    /// Calls `found` with each of `rows` and the number of its string, and adds the strings that are new.
    #[inline(always)]
    pub fn intern(
        &mut self,
        strings: &StringViewArray,
        rows: &[usize],
        hash: impl Fn(&[u8]) -> u32,
        mut found: impl FnMut(usize, u32),
    ) {
        let mut hashes = [0; STEP_ROWS];
        for rows in rows.chunks(STEP_ROWS) {
            self.reserve(rows.len());
            let hashes = &mut hashes[..rows.len()];
            hashes.iter_mut().zip(rows).for_each(|(its, row)| *its = hash(strings.value(*row).as_bytes()));
            if self.views.len() > CACHED_STRINGS {
                self.load_into_cache(hashes);
            }
            for (row, hash) in rows.iter().zip(hashes) {
                found(*row, self.find_or_add(strings.views()[*row], strings.value(*row).as_bytes(), *hash));
            }
        }
    }

    fn reserve(&mut self, more: usize) {
        let count = (2 * (self.views.len() + more)).next_power_of_two();
        if count > self.slots.len() {
            let old = std::mem::replace(&mut self.slots, vec![Slot { hash: 0, number: NONE }; count]);
            for slot in old.into_iter().filter(|slot| slot.number != NONE) {
                let position = self.probe(slot.hash, |_| false);
                self.slots[position] = slot;
            }
        }
    }

    fn load_into_cache(&self, hashes: &[u32]) {
        black_box(hashes.iter().fold(0, |all, hash| all ^ self.slots[self.home(*hash)].number));
        let (mut numbers, mut count) = ([0; STEP_ROWS], 0);
        for hash in hashes {
            numbers[count] = self.slots[self.probe(*hash, |_| true)].number;
            count += usize::from(numbers[count] != NONE);
        }
        let views = numbers[..count].iter().map(|number| self.view(*number));
        black_box(views.clone().fold(0, |all, view| all ^ view));
        let strings = views.map(|view| self.store.string(view));
        black_box(
            strings.fold(0, |all, bytes| all ^ bytes[0] ^ bytes[bytes.len() / 2] ^ bytes[bytes.len() - 1]),
        );
    }

    #[inline(always)]
    fn find_or_add(&mut self, view: u128, string: &[u8], hash: u32) -> u32 {
        let position = self.probe(hash, |number| self.store.string(self.view(number)) == string);
        let slot = &mut self.slots[position];
        if slot.number == NONE {
            *slot = Slot { hash, number: self.views.len() as u32 };
            self.views.push(self.store.push(view, string));
        }
        slot.number
    }

    /// Returns the first slot that is empty, or that has this hash and the wanted number.
    #[inline(always)]
    fn probe(&self, hash: u32, is_wanted: impl Fn(u32) -> bool) -> usize {
        let mut position = self.home(hash);
        loop {
            let slot = self.slots[position];
            if slot.number == NONE || (slot.hash == hash && is_wanted(slot.number)) {
                return position;
            }
            position = (position + 1) & (self.slots.len() - 1);
        }
    }

    #[inline(always)]
    fn home(&self, hash: u32) -> usize {
        ((u128::from(hash) * self.slots.len() as u128) >> u32::BITS) as usize
    }
}

impl Store {
    fn bytes(&self) -> usize {
        self.full_bytes + self.buffers.last().map_or(0, Vec::capacity)
    }

    pub fn into_buffers(mut self) -> Vec<Buffer> {
        self.buffers.last_mut().into_iter().for_each(Vec::shrink_to_fit);
        self.buffers.into_iter().map(Buffer::from_vec).collect()
    }

    pub fn string(&self, view: u128) -> &[u8] {
        &self.buffers[(view >> 64) as u32 as usize][(view >> 96) as usize..][..view as u32 as usize]
    }

    /// Copies a string, and returns the view of the copy. That keeps the length and the prefix, which are the
    /// lower half.
    pub fn push(&mut self, view: u128, string: &[u8]) -> u128 {
        if self.buffers.last().is_none_or(|last| last.len() + string.len() > BUFFER_BYTES) {
            self.full_bytes += self.buffers.last_mut().map_or(0, |last| {
                last.shrink_to_fit();
                last.capacity()
            });
            self.buffers.push(Vec::with_capacity(self.full_bytes.min(BUFFER_BYTES)));
        }
        let index = self.buffers.len() - 1;
        let buffer = &mut self.buffers[index];
        let offset = buffer.len();
        buffer.extend_from_slice(string);
        u128::from(view as u64) | (index as u128) << 64 | (offset as u128) << 96
    }
}
