//! Lets the splits of a batch scan read at one cluster time, which replica sets offer from MongoDB 5.0.

use bson::{Document, Timestamp, doc};
use mongodb::{Database, options::FindOptions, raw_batch_cursor::RawBatchCursor};

use crate::{collection::Collection, error::Failure};

/// A snapshot waits until a majority has its writes, which never happens while too many members are down.
const MAJORITY_TIMEOUT_MS: i32 = 2_000;

/// Checks that the collection can be read at `time`.
pub async fn check(collection: &Collection, time: Timestamp) -> Result<(), Failure> {
    let command = doc! {
        "find": &collection.options.collection,
        "projection": { "_id": 1 },
        "limit": 1,
        "maxTimeMS": MAJORITY_TIMEOUT_MS,
    };
    open(collection, command, time, 1).await.map(drop)
}

/// Opens a cursor at `time`, in the order of `_id`. The driver's own `find` would need a session for that.
pub async fn find(
    collection: &Collection,
    filter: Document,
    options: &FindOptions,
    time: Timestamp,
) -> Result<RawBatchCursor, Failure> {
    let command = doc! {
        "find": &collection.options.collection,
        "filter": filter,
        "sort": { "_id": 1 },
        "projection": options.projection.clone().unwrap_or_default(),
        "limit": options.limit.unwrap_or_default(),
        "allowDiskUse": true,
    };
    open(collection, command, time, collection.options.fetch_rows).await
}

async fn open(
    collection: &Collection,
    mut command: Document,
    time: Timestamp,
    batch_rows: u32,
) -> Result<RawBatchCursor, Failure> {
    command.insert("batchSize", i64::from(batch_rows));
    command.insert("readConcern", doc! { "level": "snapshot", "atClusterTime": time });
    let send = |database: Database| {
        let command = command.clone();
        async move {
            let mut find = database.run_cursor_command(command).batch_size(batch_rows);
            if let Some(criteria) = database.selection_criteria() {
                find = find.selection_criteria(criteria.clone());
            }
            find.batch().await
        }
    };
    collection.repeatable(send).await
}

/// Returns whether the server lacks the snapshot: `SnapshotTooOld`, `SnapshotUnavailable`, or `InvalidOptions`
/// from a member that has not reached that time.
pub fn is_missing(failure: &Failure) -> bool {
    matches!(failure.code, Some(239 | 246 | 72))
}

/// Warns that a scan reads without a snapshot.
pub fn warn(collection: &Collection, reason: &str) {
    collection.loss.possible(format!(
        "the scan reads no snapshot ({reason}); if others write meanwhile, it may see a part of their changes"
    ));
}
