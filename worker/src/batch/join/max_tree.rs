//! Finds the values of a sequence that reach a minimum, each in logarithmic time.

use std::{
    ops::Range,
    sync::atomic::{AtomicI64, Ordering::Relaxed},
};

/// A binary tree in which each node holds the largest value below it.
///
/// Threads may remove values while others search. Values only decrease, so a stale node is too large, and
/// hides no value.
pub struct MaxTree {
    /// The children of node `n` are `2n` and `2n + 1`. The second half are the leaves.
    nodes: Vec<AtomicI64>,
}

impl MaxTree {
    /// Builds the tree over a sequence.
    pub fn new(values: impl ExactSizeIterator<Item = i64>) -> Self {
        let leaves = values.len().next_power_of_two();
        let mut nodes = vec![i64::MIN; 2 * leaves];
        nodes[leaves..].iter_mut().zip(values).for_each(|(leaf, value)| *leaf = value);
        (1..leaves).rev().for_each(|node| nodes[node] = nodes[2 * node].max(nodes[2 * node + 1]));
        Self { nodes: nodes.into_iter().map(AtomicI64::new).collect() }
    }

    /// Returns the size of the tree.
    pub fn bytes(&self) -> usize {
        size_of_val(self.nodes.as_slice())
    }

    /// Returns the last position in `range` whose value is at least `min`, or was so until just now.
    pub fn last_at_least(&self, range: Range<usize>, min: i64) -> Option<usize> {
        let leaves = self.nodes.len() / 2;
        let (mut node, mut height) = (leaves + range.clone().next_back()?, 0);
        while self.value(node) < min {
            if (node << height) - leaves <= range.start {
                return None;
            }
            // The largest subtree that ends where this one starts.
            let levels = node.trailing_zeros();
            (node, height) = ((node >> levels) - 1, height + levels);
        }
        while node < leaves {
            node = 2 * node + usize::from(self.value(2 * node + 1) >= min);
        }
        Some(node - leaves).filter(|position| *position >= range.start)
    }

    /// Makes the value at a position the smallest possible.
    pub fn remove(&self, position: usize) {
        let (mut node, mut value) = (self.nodes.len() / 2 + position, i64::MIN);
        while self.nodes[node].fetch_min(value, Relaxed) > value && node > 1 {
            value = value.max(self.value(node ^ 1));
            node /= 2;
        }
    }

    fn value(&self, node: usize) -> i64 {
        self.nodes[node].load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_finds_what_a_scan_finds() {
        let mut values: Vec<i64> = (0..21).map(|position| position * 7 % 11).collect();
        let tree = MaxTree::new(values.iter().copied());
        for removed in [3, 20, 0, 14, 15] {
            for (start, end, min) in (0..22 * 22 * 12).map(|case| (case % 22, case / 22 % 22, case / 484)) {
                let expected = (start..end).rfind(|position| values[*position] >= min as i64);
                assert_eq!(tree.last_at_least(start..end, min as i64), expected, "{start}..{end} from {min}");
            }
            values[removed] = i64::MIN;
            tree.remove(removed);
        }
    }
}
