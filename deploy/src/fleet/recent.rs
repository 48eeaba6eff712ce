//! A bounded memory of ids, by which the fleet recognizes late and repeated events.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// An event that is later than this many others costs a launch that fails, but leaks nothing.
pub(super) const CAPACITY: usize = 2048;

/// The ids that were inserted last.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RecentIds(VecDeque<String>);

impl RecentIds {
    pub(super) fn contains(&self, id: &str) -> bool {
        self.0.iter().any(|known| known == id)
    }

    /// Returns whether the id is new.
    pub(super) fn insert(&mut self, id: &str) -> bool {
        if self.contains(id) {
            return false;
        }
        self.0.push_front(id.to_owned());
        self.0.truncate(CAPACITY);
        true
    }
}
