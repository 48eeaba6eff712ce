//! Tracks which keys, groups or rows have been touched or are dirty.

/// An insertion-ordered set of dense ids. Draining it costs time only for the ids that it contains.
#[derive(Default)]
pub struct IdSet {
    marked: Vec<bool>,
    list: Vec<u32>,
}

impl IdSet {
    /// Adds an id and returns whether it was new.
    #[inline]
    pub fn mark(&mut self, number: usize) -> bool {
        if number >= self.marked.len() {
            // New ids come one after the other, and each resize is a call.
            self.marked.resize((number + 1).next_multiple_of(64), false);
        }
        let new = !std::mem::replace(&mut self.marked[number], true);
        if new {
            self.list.push(number as u32);
        }
        new
    }

    /// Returns the ids in insertion order.
    pub fn list(&self) -> &[u32] {
        &self.list
    }

    /// Removes and returns all ids, in insertion order.
    pub fn take(&mut self) -> Vec<u32> {
        let list = std::mem::take(&mut self.list);
        list.iter().for_each(|number| self.marked[*number as usize] = false);
        list
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.marked.capacity() + self.list.capacity() * size_of::<u32>()
    }

    /// Clears the set and frees its memory, typically after the ids were renumbered.
    pub fn reset(&mut self) {
        *self = Self::default();
    }
}
