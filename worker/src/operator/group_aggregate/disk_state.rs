//! The on-disk state of `GroupAggregate`: an LSM table with one row of accumulator state per group.

use arrow::datatypes::SchemaRef;
use datafusion::error::Result;

use crate::state::{eviction::EvictionPolicy, id_set::IdSet, lsm::LsmTable};

/// The LSM table, and the recency and flush status of the groups in memory.
pub struct SpilledGroups {
    /// May be stale for groups that are also in memory.
    pub table: LsmTable,
    /// Groups that have changed since the last flush.
    pub unflushed: IdSet,
    /// True until the first flush.
    pub is_empty: bool,
    /// The next snapshot must be a full one, because the operator's log of changes (`StateLog`) is
    /// incomplete.
    pub needs_full_snapshot: bool,
    pub eviction: EvictionPolicy,
}

impl SpilledGroups {
    /// Creates an empty table keyed by the first `keys` columns. With `is_timed`, each group also stores its
    /// last update time.
    pub fn create(eviction: EvictionPolicy, schema: SchemaRef, keys: usize, is_timed: bool) -> Result<Self> {
        Ok(Self {
            table: LsmTable::create(&eviction.disk, schema, keys, is_timed)?,
            unflushed: IdSet::default(),
            is_empty: true,
            needs_full_snapshot: false,
            eviction,
        })
    }

    /// Marks a group as recently used and in need of a flush.
    pub fn mark_changed(&mut self, group: usize) {
        self.eviction.touch(group);
        self.unflushed.mark(group);
    }

    /// Tracks only `groups` after an eviction, renumbered by their position in the slice.
    pub fn keep(&mut self, groups: &[u32]) {
        self.eviction.keep(groups);
        self.unflushed.reset();
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.eviction.bytes() + self.unflushed.bytes()
    }
}
