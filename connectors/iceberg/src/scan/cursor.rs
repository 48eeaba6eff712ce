//! A stream's position in a table's history, and the snapshot that comes next.

use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use crate::{
    manifest::entry::{EntryStatus, ManifestEntry},
    options::CONNECTOR,
    pin::{head, reference},
    spec::metadata::Snapshot,
    storage::now_ms,
    table::Table,
};

/// How far some of a table's files have been read. Checkpoints store it as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StreamCursor {
    /// All rows up to this snapshot are read. `None` is the empty table before the first snapshot.
    After(Option<i64>),
    /// The files before `path` are read, and that file up to the row at `position`.
    Within { increment: Increment, path: String, position: u64 },
}

/// The files that a stream reads for one snapshot, in the order of their paths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Increment {
    pub snapshot: i64,
    /// Whether these are all files of the snapshot, and not only those that it has added.
    pub is_whole: bool,
}

impl StreamCursor {
    /// Returns where a new stream begins.
    pub fn start(table: &Table, given: TableOptions<'_>) -> Result<Self> {
        let head = head(table, given.text("branch"))?;
        let start_id = start_snapshot(table, given)?;
        let strategy = given.text("starting-strategy").map(str::to_ascii_uppercase);
        if let Some(time_ms) = given.value::<u64>("start-snapshot-timestamp") {
            return match strategy.as_deref() {
                None | Some("INCREMENTAL_FROM_SNAPSHOT_TIMESTAMP") => Self::at_time(table, head, time_ms),
                Some(other) => Err(Error::InvalidOption(format!(
                    "strategy `{other}` excludes `start-snapshot-timestamp`"
                ))),
            };
        }
        let needs =
            |name: &str| Error::InvalidOption(format!("connector `{CONNECTOR}` needs the option `{name}`"));
        Ok(match (strategy.as_deref(), start_id) {
            (None, Some(id)) => Self::After(Some(id)),
            (Some("INCREMENTAL_FROM_SNAPSHOT_ID"), Some(_)) => Self::before(start_id, false),
            (Some("INCREMENTAL_FROM_SNAPSHOT_ID"), None) => return Err(needs("start-snapshot-id")),
            (Some("INCREMENTAL_FROM_SNAPSHOT_TIMESTAMP"), _) => {
                return Err(needs("start-snapshot-timestamp"));
            }
            (Some(strategy), Some(_)) => {
                return Err(Error::InvalidOption(format!(
                    "strategy `{strategy}` excludes `start-snapshot-id` and `start-tag`"
                )));
            }
            (Some("INCREMENTAL_FROM_LATEST_SNAPSHOT"), _) => Self::before(head, false),
            (Some("INCREMENTAL_FROM_LATEST_SNAPSHOT_EXCLUSIVE"), _) => Self::After(head),
            (Some("INCREMENTAL_FROM_EARLIEST_SNAPSHOT"), _) => {
                Self::before(table.metadata().ancestors(head).last().map(|oldest| oldest.snapshot_id), false)
            }
            _ => Self::before(head, true),
        })
    }

    /// Returns the position after the snapshots that are older than `time_ms`. If all of those have expired,
    /// [`next`](Self::next) fails, because later ones may have expired too.
    fn at_time(table: &Table, head: Option<i64>, time_ms: u64) -> Result<Self> {
        let time_ms =
            i64::try_from(time_ms).ok().filter(|time_ms| *time_ms <= now_ms()).ok_or_else(|| {
                Error::InvalidOption("option `start-snapshot-timestamp` cannot be in the future".to_owned())
            })?;
        let history = table.metadata().ancestors(head);
        let older = history.iter().find(|snapshot| snapshot.timestamp_ms < time_ms);
        Ok(Self::After(older.map(|snapshot| snapshot.snapshot_id)))
    }

    /// Returns the position before the rows of a snapshot.
    pub fn before(snapshot: Option<i64>, is_whole: bool) -> Self {
        let Some(snapshot) = snapshot else { return Self::After(None) };
        Self::Within { increment: Increment { snapshot, is_whole }, path: String::new(), position: 0 }
    }

    /// Returns what to read next and how many snapshots follow that, or `None` if the cursor is at the head.
    /// `history` is the branch, newest first.
    pub fn next(&self, table: &Table, history: &[&Snapshot]) -> Result<Option<(Increment, usize)>> {
        let (id, next) = match self {
            Self::After(id) if *id == history.first().map(|head| head.snapshot_id) => return Ok(None),
            Self::After(id) => (*id, history.iter().position(|snapshot| snapshot.parent_snapshot_id == *id)),
            Self::Within { increment: Increment { snapshot: id, .. }, .. } => {
                (Some(*id), history.iter().position(|snapshot| snapshot.snapshot_id == *id))
            }
        };
        let later = next.ok_or_else(|| {
            let place = id.map_or("its start".to_owned(), |id| format!("snapshot {id}"));
            Error::Invalid(format!(
                "the stream of `{}` cannot go on from {place}: snapshots that it has not read have expired, or the \
                 table was rolled back; start the job without its state, and let snapshots expire later",
                table.name
            ))
        })?;
        let is_whole = matches!(self, Self::Within { increment, .. } if increment.is_whole);
        Ok(Some((Increment { snapshot: history[later].snapshot_id, is_whole }, later)))
    }
}

fn start_snapshot(table: &Table, given: TableOptions<'_>) -> Result<Option<i64>> {
    let tagged = given.text("start-tag").map(|tag| reference(table, "tag", tag)).transpose()?;
    Ok(given.value::<u64>("start-snapshot-id").map(|id| id as i64).or(tagged))
}

/// Returns the files that were appended after the start that the options name, up to the snapshot `end`.
pub async fn appended_until(
    table: &Table,
    end: Option<i64>,
    given: TableOptions<'_>,
) -> Result<Vec<ManifestEntry>> {
    let start = start_snapshot(table, given)?;
    let mut entries = Vec::new();
    if start == end {
        return Ok(entries);
    }
    let history = table.metadata().ancestors(end);
    let Some(first) = history.iter().position(|snapshot| snapshot.parent_snapshot_id == start) else {
        return Err(Error::Invalid(format!(
            "the scan of `{}` starts at no ancestor of its last snapshot, or snapshots between them have expired; \
             set `start-snapshot-id` or `start-tag` to another snapshot",
            table.name
        )));
    };
    for snapshot in history[..=first].iter().rev() {
        entries.extend(appended_entries(table, snapshot.snapshot_id, given).await?);
    }
    Ok(entries)
}

/// Returns the files that one snapshot has appended.
pub async fn appended_entries(
    table: &Table,
    snapshot: i64,
    given: TableOptions<'_>,
) -> Result<Vec<ManifestEntry>> {
    if !is_appended(table, table.snapshot(snapshot)?, given)? {
        return Ok(Vec::new());
    }
    let mut manifests = table.manifests(Some(snapshot)).await?;
    manifests.retain(|manifest| manifest.added_snapshot_id == snapshot && !manifest.has_deletes);
    let entries = table.entries(&manifests).await?.into_iter().flatten();
    Ok(entries.filter(|entry| entry.status == EntryStatus::Added && entry.snapshot_id == snapshot).collect())
}

/// Returns whether a stream reads the files that a snapshot has added. Refuses a snapshot that has changed
/// rows.
fn is_appended(table: &Table, snapshot: &Snapshot, given: TableOptions<'_>) -> Result<bool> {
    let operation = snapshot.operation();
    let option = match operation.as_str() {
        "append" => return Ok(true),
        "replace" => return Ok(false),
        "delete" => "streaming-skip-delete-snapshots",
        _ => "streaming-skip-overwrite-snapshots",
    };
    if given.is_set(option) {
        return Ok(false);
    }
    Err(Error::Invalid(format!(
        "snapshot {} of `{}` has the operation `{operation}`, and the scan can only follow appends; set `{option}` \
         to ignore such snapshots",
        snapshot.snapshot_id, table.name
    )))
}
