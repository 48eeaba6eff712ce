//! What the planner, the scheduler and the CDC connectors tell each other about a database's log.

use serde::{Deserialize, Serialize};

use crate::{Failure, FailureKind, JobGraph};

/// The job option that marks a job of `sync_database`. It is planned again when its source's schema changes.
pub const FOLLOWS_SCHEMA: &str = "$internal.follows-schema";

/// Part of the message with which such a source fails. It is no kind of failure, because clients know those.
pub const SCHEMA_CHANGED: &str = "the job is planned again for a schema change";

/// The option that gives the abort of a [`JobGraph::slot_tables`] entry the manifest which names the slot.
pub const LAST_CHECKPOINT: &str = "$last-checkpoint";

/// How far the reader of a log is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChangeLogMetrics {
    pub tables: u32,
    pub tables_in_snapshot: u32,
    /// The rows of snapshots that this attempt has read.
    pub snapshot_rows: u64,
    /// The commit time of the last change that was read. `None` if the log had nothing after it.
    pub read_through_ms: Option<i64>,
    /// The size of the log that the server keeps for the replication slot.
    pub held_bytes: Option<u64>,
}

impl JobGraph {
    /// Returns whether the job is planned again when its source's schema changes.
    pub fn follows_schema(&self) -> bool {
        self.options.0.contains_key(FOLLOWS_SCHEMA)
    }
}

impl Failure {
    /// Returns whether a source has stopped because the job's tables or columns are no longer the database's.
    pub fn is_schema_change(&self) -> bool {
        self.kind == FailureKind::Io && self.message.contains(SCHEMA_CHANGED)
    }
}
