//! The vertices that a search must still visit, the nearest first.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, VecDeque},
};

/// A vertex has an entry for each time that its distance was lowered. Distances are stored as bits, which
/// have the same order.
#[derive(Clone, Default)]
pub struct DistanceQueue {
    /// The entries that arrived in ascending order, as they do in a breadth-first search.
    sorted: VecDeque<(u64, u32)>,
    others: BinaryHeap<Reverse<(u64, u32)>>,
}

impl DistanceQueue {
    pub fn len(&self) -> usize {
        self.sorted.len() + self.others.len()
    }

    pub fn push(&mut self, position: usize, distance: f64) {
        let entry = (distance.to_bits(), position as u32);
        match self.sorted.back() {
            Some(last) if last.0 > entry.0 => self.others.push(Reverse(entry)),
            _ => self.sorted.push_back(entry),
        }
    }

    /// Returns the smallest distance, or infinity if the queue is empty.
    pub fn nearest(&self) -> f64 {
        let firsts = self.sorted.front().into_iter().chain(self.others.peek().map(|first| &first.0));
        firsts.map(|first| first.0).min().map_or(f64::INFINITY, f64::from_bits)
    }

    /// Removes the nearest entry, unless it is beyond `limit`.
    pub fn pop(&mut self, limit: f64) -> Option<(usize, f64)> {
        let distance = self.nearest();
        let (_, position) = match self.sorted.front() {
            _ if distance > limit => return None,
            Some(first) if first.0 == distance.to_bits() => self.sorted.pop_front()?,
            _ => self.others.pop()?.0,
        };
        Some((position as usize, distance))
    }

    /// Keeps only the entries that have the present distance of their vertex.
    pub fn remove_outdated(&mut self, distances: &[f64]) {
        let is_current = |(bits, position): &(u64, u32)| distances[*position as usize].to_bits() == *bits;
        self.sorted.retain(is_current);
        self.others.retain(|entry| is_current(&entry.0));
    }
}
