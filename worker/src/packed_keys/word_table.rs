//! Numbers the distinct keys in a sequence, where a key is a fixed number of 64-bit words.
//!
//! The table has the cheapest index that the keys so far allow, and builds another when they outgrow it.

use super::{
    chains::Chains,
    slots::{Bounds, Slots},
};

/// Up to this many slots take too little memory to matter, and may be sparse.
const SPARSE_SLOTS_MAX: usize = 2 << 20;

/// Distinct keys in the order of their first occurrence.
pub struct WordTable {
    width: usize,
    known: Vec<u64>,
    index: Index,
}

enum Index {
    /// While single words arrive in ascending order, each is new or the last known one.
    None,
    Slots(Slots),
    Chains(Chains),
}

impl WordTable {
    /// Creates a table of keys with `width` words.
    pub fn new(width: usize) -> Self {
        Self { width, known: Vec::new(), index: Index::None }
    }

    pub fn width(&self) -> usize {
        self.width
    }

    pub fn len(&self) -> usize {
        self.known.len() / self.width
    }

    pub fn bytes(&self) -> usize {
        let index_bytes = match &self.index {
            Index::None => 0,
            Index::Slots(slots) => slots.bytes(),
            Index::Chains(chains) => chains.bytes(),
        };
        self.known.capacity() * size_of::<u64>() + index_bytes
    }

    /// Returns the words of the keys with these numbers.
    pub fn take(&self, numbers: &[u32]) -> Vec<u64> {
        let mut keys = vec![0; numbers.len() * self.width];
        // A word at a time is faster than a call that copies each key.
        for word in 0..self.width {
            for (key, number) in keys.chunks_exact_mut(self.width).zip(numbers) {
                key[word] = self.known[*number as usize * self.width + word];
            }
        }
        keys
    }

    /// Returns the words of all keys.
    pub fn into_keys(self) -> Vec<u64> {
        self.known
    }

    /// Appends a word of zeros to each key, and returns its position.
    pub fn widen(&mut self) -> usize {
        self.index = Index::None;
        self.known =
            self.known.chunks_exact(self.width).flat_map(|key| key.iter().copied().chain([0])).collect();
        self.width += 1;
        self.width - 1
    }

    /// Sets `numbers` to the number of each key in `keys`, and adds those that are new.
    pub fn intern(&mut self, keys: &[u64], numbers: &mut Vec<usize>) {
        numbers.resize(keys.len() / self.width, 0);
        if keys.is_empty() {
            return;
        }
        let most = self.len() + numbers.len();
        assert!(most < u32::MAX as usize, "an operator spills long before it has so many keys");
        let is_usable = match &mut self.index {
            Index::None => self.width == 1 && ascend(self.known.last(), keys),
            Index::Slots(slots) => slots.admit(keys),
            Index::Chains(chains) => most <= chains.capacity(),
        };
        if !is_usable {
            // The old index is freed first.
            self.index = Index::None;
            self.index = self.index_for(keys, most);
        }
        match &mut self.index {
            Index::None => intern_ascending(&mut self.known, keys, numbers),
            Index::Slots(slots) => slots.intern(&mut self.known, keys, numbers),
            Index::Chains(chains) => chains.intern(&mut self.known, self.width, keys, numbers),
        }
    }

    /// Returns an index of the known keys that can take `keys`, and so `most` in all.
    fn index_for(&self, keys: &[u64], most: usize) -> Index {
        // Two slots take the memory of one key in chains.
        let capacity = most.next_power_of_two();
        let slots_max = (8 * capacity).min(SPARSE_SLOTS_MAX).max(2 * capacity);
        let bounds = (self.width == 1).then(|| Bounds::NONE.with(&self.known).with(keys));
        match bounds.filter(|bounds| bounds.fit(slots_max)) {
            Some(bounds) => Index::Slots(Slots::new(&self.known, bounds)),
            None => Index::Chains(Chains::new(&self.known, self.width, capacity)),
        }
    }
}

fn ascend(last: Option<&u64>, keys: &[u64]) -> bool {
    let pairs = keys.iter().zip(&keys[1..]);
    last.is_none_or(|last| *last as i64 <= keys[0] as i64)
        && pairs.fold(true, |all, (key, next)| all & (*key as i64 <= *next as i64))
}

/// Has no branch, because the processor could not predict where a run of equal keys ends.
fn intern_ascending(known: &mut Vec<u64>, keys: &[u64], numbers: &mut [usize]) {
    let (mut count, mut last) = (known.len(), known.last().copied().unwrap_or(!keys[0]));
    known.resize(count + keys.len(), 0);
    for (key, number) in keys.iter().zip(numbers) {
        count += usize::from(*key != last);
        (known[count - 1], *number, last) = (*key, count - 1, *key);
    }
    known.truncate(count);
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    /// Checks the number of each key, and returns the kinds of index that the table went through.
    fn indexes(batches: impl IntoIterator<Item = Vec<i64>>, width: usize) -> Vec<&'static str> {
        let (mut table, mut numbers) = (WordTable::new(width), Vec::new());
        let (mut right, mut kinds) = (HashMap::new(), Vec::new());
        for batch in batches {
            let keys: Vec<u64> = batch.iter().map(|key| *key as u64).collect();
            table.intern(&keys, &mut numbers);
            let number = |key: &[u64]| {
                let next = right.len();
                *right.entry(key.to_vec()).or_insert(next)
            };
            assert!(keys.chunks(width).map(number).eq(numbers.iter().copied()));
            kinds.push(match table.index {
                Index::None => "none",
                Index::Slots(_) => "slots",
                Index::Chains(_) => "chains",
            });
        }
        assert!(table.into_keys().chunks(width).map(|key| right[key]).eq(0..right.len()));
        kinds.dedup();
        kinds
    }

    #[test]
    fn keys_keep_their_numbers_when_the_index_changes() {
        let ascending = [vec![-2, -2, 0], vec![], vec![0, 1, 1, 5]];
        let narrow = [vec![4, -2], vec![], vec![6, -2, 6], vec![-20, 12, 4]];
        let filling = [vec![3_000, 5], (-30..3_000).rev().collect()];
        let extreme = [vec![i64::MAX, 7, i64::MIN, i64::MAX]];
        let batches = [&ascending[..], &narrow, &filling, &extreme].concat();
        assert_eq!(indexes(batches, 1), ["none", "slots", "chains", "slots", "chains"]);
        assert_eq!(indexes([vec![i64::MIN, -1, i64::MAX], vec![i64::MAX]], 1), ["none"]);
        assert_eq!(indexes([vec![i64::MAX, i64::MAX - 1], vec![i64::MIN]], 1), ["slots", "chains"]);
    }

    #[test]
    fn keys_are_found_in_a_table_beyond_the_cache() {
        for width in [1, 2, 7] {
            let key = |row: i64| (0..width).map(move |word| (row * row % 50_021 + word) << 30);
            let batches = (0..10).map(|batch| (batch * 3_001..(batch + 1) * 3_001).flat_map(key).collect());
            assert_eq!(indexes(batches, width as usize), ["chains"]);
        }
    }
}
