//! The versions of one key, sorted by start time.

use std::collections::{BTreeMap, VecDeque, btree_map, vec_deque};

/// A list becomes a tree when an insertion moves more versions than this.
const MOVED_MAX: usize = 256;

/// A row that is valid from `start_ms` until the next version of its key.
#[derive(Debug, Clone, Copy)]
pub(super) struct RowVersion {
    pub start_ms: i64,
    pub row: u32,
    /// Distinguishes rows with the same start time. Zero for insert-only input.
    pub hash: u64,
    /// The row's multiplicity. A retracted version with a successor was updated, and stays valid until the
    /// successor starts. One without a successor was deleted, and matches nothing.
    pub weight: i64,
}

impl RowVersion {
    pub fn is_retracted(&self) -> bool {
        self.weight <= 0
    }
}

/// Versions with distinct start times. A list is smaller, but slow if many arrive out of order.
pub(super) enum VersionHistory {
    List(VecDeque<RowVersion>),
    Tree(BTreeMap<i64, RowVersion>),
}

impl Default for VersionHistory {
    fn default() -> Self {
        Self::List(VecDeque::new())
    }
}

impl VersionHistory {
    pub fn len(&self) -> usize {
        match self {
            Self::List(list) => list.len(),
            Self::Tree(tree) => tree.len(),
        }
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &RowVersion> + Clone {
        match self {
            Self::List(list) => list.iter().chain(btree_map::Values::default()),
            Self::Tree(tree) => vec_deque::Iter::default().chain(tree.values()),
        }
    }

    pub fn for_each_mut(&mut self, change: impl FnMut(&mut RowVersion)) {
        match self {
            Self::List(list) => list.iter_mut().for_each(change),
            Self::Tree(tree) => tree.values_mut().for_each(change),
        }
    }

    /// Returns the last version that starts at or before `time_ms`.
    pub fn as_of(&self, time_ms: i64) -> Option<&RowVersion> {
        match self {
            Self::List(list) => list.get(count_until(list, time_ms).checked_sub(1)?),
            Self::Tree(tree) => tree.range(..=time_ms).next_back().map(|(_, version)| version),
        }
    }

    pub fn get_mut(&mut self, start_ms: i64) -> Option<&mut RowVersion> {
        match self {
            Self::List(list) => {
                let at = count_until(list, start_ms).checked_sub(1)?;
                list.get_mut(at).filter(|known| known.start_ms == start_ms)
            }
            Self::Tree(tree) => tree.get_mut(&start_ms),
        }
    }

    /// Adds a version with a new start time.
    pub fn insert(&mut self, version: RowVersion) {
        match self {
            Self::List(list) => {
                let at = count_until(list, version.start_ms);
                let moved = at.min(list.len() - at);
                list.insert(at, version);
                if moved > MOVED_MAX {
                    *self = Self::Tree(list.iter().map(|known| (known.start_ms, *known)).collect());
                }
            }
            Self::Tree(tree) => _ = tree.insert(version.start_ms, version),
        }
    }

    /// Drops the versions whose successors start at or before `time_ms`, and returns their number.
    pub fn forget_until(&mut self, time_ms: i64) -> usize {
        let count = self.iter().skip(1).take_while(|next| next.start_ms <= time_ms).count();
        for _ in 0..count {
            match self {
                Self::List(list) => _ = list.pop_front(),
                Self::Tree(tree) => _ = tree.pop_first(),
            }
        }
        count
    }
}

/// Returns the number of versions that start at or before `time_ms`.
fn count_until(list: &VecDeque<RowVersion>, time_ms: i64) -> usize {
    match list.back() {
        Some(last) if last.start_ms > time_ms => list.partition_point(|known| known.start_ms <= time_ms),
        _ => list.len(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_out_of_order_move_to_a_tree_with_the_same_answers() {
        for step in [1, 7] {
            let mut history = VersionHistory::default();
            for at in 0..2000 {
                history.insert(RowVersion { start_ms: at * step % 2000 * 2, row: 0, hash: 0, weight: 1 });
            }
            assert_eq!(matches!(history, VersionHistory::Tree(_)), step > 1);
            assert_eq!(history.forget_until(11), 5);
            assert!(history.iter().map(|version| version.start_ms).eq((10..4000_i64).step_by(2)));
            for time_ms in 0..4000_i64 {
                let expected = (time_ms >= 10).then_some(time_ms / 2 * 2);
                assert_eq!(history.as_of(time_ms).map(|version| version.start_ms), expected);
                assert_eq!(history.get_mut(time_ms).is_some(), expected == Some(time_ms));
            }
        }
    }
}
