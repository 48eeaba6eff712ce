//! Finds the build rows that may match each probe row.

use std::sync::Arc;

use arrow::array::ArrayRef;
use datafusion::error::Result;

use super::key_set::KeySet;

/// The rows of a table, grouped by the slot of their key.
pub struct Index {
    pub keys: Arc<KeySet>,
    /// Where each slot starts in `rows`, and where the last one ends. Empty if each slot has one row.
    starts: Vec<u32>,
    rows: Vec<u32>,
}

/// Row numbers that belong together: `build[i]` and `probe[i]`.
#[derive(Default)]
pub struct Pairs {
    pub build: Vec<u32>,
    pub probe: Vec<u32>,
}

/// Lists the pairs of one probe batch that may match.
pub trait PairSource: Send {
    /// Returns about `limit` further pairs. Those of probe rows that are `matched` may be left out, unless the
    /// slice is empty.
    fn next_pairs(&mut self, limit: usize, matched: &[bool]) -> Pairs;

    /// Returns a probe row before which no row has further pairs, or `None` at the end.
    fn next_probe_row(&self) -> Option<usize>;
}

impl Index {
    /// Indexes a table by its key columns.
    pub fn new(keys: &[ArrayRef], nulls_match: bool, spare_bytes: usize) -> Result<Self> {
        let (keys, positions) = KeySet::new(&[keys.to_vec()], nulls_match, spare_bytes)?;
        let slotted = || {
            let present = positions.iter().enumerate().filter(|(_, position)| keys.has(**position));
            present.map(|(row, position)| (row as u32, keys.slot(*position) as usize))
        };
        let mut rows = vec![0; positions.iter().filter(|position| keys.has(**position)).count()];
        let mut starts = Vec::new();
        if rows.len() == keys.slots() {
            slotted().for_each(|(row, slot)| rows[slot] = row);
        } else {
            // A counting sort. Each entry first holds the end of its slot, and filling moves it to the start.
            starts = vec![0; keys.slots() + 1];
            slotted().for_each(|(_, slot)| starts[slot] += 1);
            (1..starts.len()).for_each(|slot| starts[slot] += starts[slot - 1]);
            for (row, slot) in slotted().rev() {
                starts[slot] -= 1;
                rows[starts[slot] as usize] = row;
            }
        }
        Ok(Self { keys: Arc::new(keys), starts, rows })
    }

    /// Returns the size of the index.
    pub fn bytes(&self) -> usize {
        self.keys.bytes() + (self.starts.len() + self.rows.len()) * size_of::<u32>()
    }

    /// Looks up the keys of a probe batch.
    pub fn find(&self, keys: &[ArrayRef]) -> Result<Candidates<'_>> {
        let mut slots = self.keys.positions(keys)?;
        let (mut probe, mut found) = (vec![0; slots.len()], 0);
        // Without a branch, because hits are unpredictable.
        for row in 0..slots.len() {
            let position = slots[row];
            (probe[found], slots[found]) = (row as u32, position);
            found += usize::from(self.keys.has(position));
        }
        probe.truncate(found);
        slots.truncate(found);
        slots.iter_mut().for_each(|position| *position = self.keys.slot(*position));
        Ok(Candidates { index: self, probe, slots, next: 0, taken: 0 })
    }

    /// Returns the number of rows in the slot of an average row.
    pub fn rows_per_key(&self) -> usize {
        let squares = self.starts.windows(2).map(|slot| ((slot[1] - slot[0]) as usize).pow(2));
        squares.sum::<usize>() / self.rows.len().max(1)
    }

    /// Returns the rows of a slot.
    #[inline]
    pub fn rows_of(&self, slot: u32) -> &[u32] {
        let slot = slot as usize;
        match self.starts.is_empty() {
            true => &self.rows[slot..=slot],
            false => &self.rows[self.starts[slot] as usize..self.starts[slot + 1] as usize],
        }
    }
}

/// The probe rows of one batch that have a slot, in ascending order.
pub struct Candidates<'a> {
    index: &'a Index,
    probe: Vec<u32>,
    slots: Vec<u32>,
    /// The first entry whose pairs have not all been returned, and how many of them have.
    next: usize,
    taken: usize,
}

impl Candidates<'_> {
    /// Returns each probe row with the build rows of its slot.
    pub fn by_probe_row(&self) -> impl Iterator<Item = (u32, &[u32])> {
        self.probe.iter().zip(&self.slots).map(|(row, slot)| (*row, self.index.rows_of(*slot)))
    }

    fn skip_probe_row(&mut self) {
        (self.next, self.taken) = (self.next + 1, 0);
    }
}

impl PairSource for Candidates<'_> {
    fn next_probe_row(&self) -> Option<usize> {
        self.probe.get(self.next).map(|row| *row as usize)
    }

    fn next_pairs(&mut self, limit: usize, matched: &[bool]) -> Pairs {
        if self.next_probe_row().is_some_and(|row| matched.get(row) == Some(&true)) {
            self.skip_probe_row();
        }
        if self.index.starts.is_empty() {
            let range = self.next..self.probe.len().min(self.next + limit);
            self.next = range.end;
            let build =
                self.slots[range.clone()].iter().map(|slot| self.index.rows[*slot as usize]).collect();
            return Pairs { build, probe: self.probe[range].to_vec() };
        }
        let mut pairs = Pairs { build: Vec::with_capacity(limit), probe: Vec::with_capacity(limit) };
        while self.next < self.probe.len() {
            for build in &self.index.rows_of(self.slots[self.next])[self.taken..] {
                if pairs.build.len() == limit {
                    return pairs;
                }
                pairs.build.push(*build);
                pairs.probe.push(self.probe[self.next]);
                self.taken += 1;
            }
            self.skip_probe_row();
        }
        pairs
    }
}
