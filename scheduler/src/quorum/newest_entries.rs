//! The tail of the Raft log in memory: all entries that are not synced yet, and the latest synced ones.
//!
//! Each entry is read back right after it is appended, once per follower and once to be applied. This cache
//! keeps those reads off the disk.

use std::collections::BTreeMap;

use super::types::{Entry, LogId};

/// Limits on the number and the encoded size of the synced entries that stay cached.
const SYNCED_MAX: usize = 1024;
const SYNCED_BYTES_MAX: usize = 4 << 20;

/// A contiguous suffix of the log.
#[derive(Debug, Default)]
pub(super) struct NewestEntries {
    entries: BTreeMap<u64, Kept>,
    synced: usize,
    synced_bytes: usize,
}

#[derive(Debug)]
struct Kept {
    entry: Entry,
    bytes: usize,
    is_synced: bool,
}

impl NewestEntries {
    /// Appends an entry that is not synced yet. `bytes` is its encoded size.
    pub(super) fn push(&mut self, entry: Entry, bytes: usize) {
        self.entries.insert(entry.log_id.index, Kept { entry, bytes, is_synced: false });
    }

    /// Marks an entry as synced, and evicts the oldest synced entries above the limits.
    pub(super) fn note_synced(&mut self, index: u64) {
        let Some(kept) = self.entries.get_mut(&index).filter(|kept| !kept.is_synced) else { return };
        kept.is_synced = true;
        self.synced += 1;
        self.synced_bytes += kept.bytes;
        while (self.synced > SYNCED_MAX || self.synced_bytes > SYNCED_BYTES_MAX)
            && let Some(oldest) = self.entries.first_entry().filter(|oldest| oldest.get().is_synced)
        {
            let oldest = oldest.remove();
            self.forget(&oldest);
        }
    }

    fn forget(&mut self, kept: &Kept) {
        if kept.is_synced {
            self.synced -= 1;
            self.synced_bytes -= kept.bytes;
        }
    }

    /// Removes the entries at index `from` and above.
    pub(super) fn truncate(&mut self, from: u64) {
        for kept in self.entries.split_off(&from).into_values() {
            self.forget(&kept);
        }
    }

    /// Removes the entries up to and including `upto`.
    pub(super) fn purge(&mut self, upto: u64) {
        let rest = self.entries.split_off(&(upto + 1));
        for kept in std::mem::replace(&mut self.entries, rest).into_values() {
            self.forget(&kept);
        }
    }

    /// Returns the id of the log's last entry, or `None` if the cache is empty.
    pub(super) fn last(&self) -> Option<LogId> {
        self.entries.last_key_value().map(|(_, kept)| kept.entry.log_id)
    }

    /// Returns the cached entries in `start..end` with their sizes. Only the start of the range can be
    /// missing.
    pub(super) fn range(&self, start: u64, end: u64) -> Vec<(Entry, usize)> {
        let there = if start < end { Some(self.entries.range(start..end)) } else { None };
        there.into_iter().flatten().map(|(_, kept)| (kept.entry.clone(), kept.bytes)).collect()
    }
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, EntryPayload, LogId};

    use super::*;

    fn filled(indexes: std::ops::Range<u64>, bytes: usize) -> NewestEntries {
        let mut newest = NewestEntries::default();
        for index in indexes {
            let log_id = LogId::new(CommittedLeaderId::new(1, 1), index);
            newest.push(Entry { log_id, payload: EntryPayload::Blank }, bytes);
        }
        newest
    }

    fn indexes(newest: &NewestEntries) -> Vec<u64> {
        newest.range(0, u64::MAX).iter().map(|(entry, _)| entry.log_id.index).collect()
    }

    #[test]
    fn what_is_not_on_disk_stays_and_of_the_rest_the_newest() {
        let mut newest = filled(0..10, SYNCED_BYTES_MAX / 2);
        assert_eq!(indexes(&newest).len(), 10);
        (0..5).for_each(|index| newest.note_synced(index));
        assert_eq!(indexes(&newest), [3, 4, 5, 6, 7, 8, 9]);
        let count = SYNCED_MAX as u64 + 5;
        let mut newest = filled(0..count, 1);
        (0..count).for_each(|index| newest.note_synced(index));
        assert_eq!(indexes(&newest).first(), Some(&5));
    }

    #[test]
    fn both_ends_of_the_log_are_followed() {
        let mut newest = filled(0..10, 1);
        (0..10).for_each(|index| newest.note_synced(index));
        newest.truncate(7);
        newest.purge(2);
        assert_eq!((indexes(&newest), newest.synced, newest.synced_bytes), (vec![3, 4, 5, 6], 4, 4));
        assert_eq!(newest.last().map(|last| last.index), Some(6));
        assert!(newest.range(6, 4).is_empty());
    }
}
