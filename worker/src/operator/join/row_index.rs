//! Finds a stored row by its key and hash. Without it, each change of a key with many rows would walk the
//! key's whole list.

use std::hash::BuildHasher as _;

use foldhash::fast::FixedState;
use hashbrown::{HashTable, hash_table::Entry};

use super::side::NONE;

/// The key id and the hash of each stored row.
#[derive(Clone, Copy)]
pub(super) struct KeysAndHashes<'a> {
    pub keys: &'a [u32],
    pub hashes: &'a [u64],
}

impl KeysAndHashes<'_> {
    fn of(self, row: u32) -> (u32, u64) {
        (self.keys[row as usize], self.hashes[row as usize])
    }
}

/// An index of the rows that are linked in the lists of one join side.
#[derive(Default)]
pub(super) struct RowIndex {
    /// The newest copy of each distinct row.
    newest: HashTable<u32>,
    /// For each row, its next older copy.
    older: Vec<u32>,
    /// For each row, the row before it in its key's list.
    before: Vec<u32>,
}

impl RowIndex {
    /// Adds a row that was linked at the head of its list, in front of `next`.
    pub fn insert(&mut self, row: u32, next: u32, rows: KeysAndHashes<'_>) {
        self.older.resize(rows.keys.len(), NONE);
        self.before.resize(rows.keys.len(), NONE);
        self.set_before(next, row);
        let identity = rows.of(row);
        match self.newest.entry(hash(identity), |it| rows.of(*it) == identity, |it| hash(rows.of(*it))) {
            Entry::Occupied(copy) => self.older[row as usize] = std::mem::replace(copy.into_mut(), row),
            Entry::Vacant(place) => _ = place.insert(row),
        }
    }

    /// Returns the row before the newest copy of a row, and that copy.
    pub fn find(&self, identity: (u32, u64), rows: KeysAndHashes<'_>) -> Option<(u32, u32)> {
        let row = *self.newest.find(hash(identity), |it| rows.of(*it) == identity)?;
        Some((self.before[row as usize], row))
    }

    /// Removes the newest copy of a row, which was linked in front of `next`.
    pub fn remove(&mut self, row: u32, next: u32, rows: KeysAndHashes<'_>) {
        self.set_before(next, self.before[row as usize]);
        if let Ok(entry) = self.newest.find_entry(hash(rows.of(row)), |it| *it == row) {
            match self.older[row as usize] {
                NONE => _ = entry.remove(),
                older => *entry.into_mut() = older,
            }
        }
    }

    pub fn bytes(&self) -> usize {
        self.newest.allocation_size() + (self.older.capacity() + self.before.capacity()) * size_of::<u32>()
    }

    fn set_before(&mut self, row: u32, before: u32) {
        if row != NONE {
            self.before[row as usize] = before;
        }
    }
}

fn hash(identity: (u32, u64)) -> u64 {
    FixedState::default().hash_one(identity)
}
