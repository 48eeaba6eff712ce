//! Loads snapshots of a table from its log, and adds versions to the log.

use bytes::Bytes;
use chrono::DateTime;
use delta_kernel::{
    KernelError, KernelResult, Snapshot, SnapshotRef,
    history_manager::{HistoryCommitType, error::LogHistoryError, latest_version_as_of},
};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::Location,
};
use thalweg_files::local_renames::{can_be_replaced, wait_for_renames};

use crate::{
    engine::{self, KernelEngine, ROOT},
    options::AsOf,
};

/// A listing that runs during other writers' commits may miss one and see the next, which looks like a gap.
const LISTINGS_MAX: usize = 3;

/// Returns the newest snapshot, or `None` if the directory has no log.
pub async fn latest(table: &Location) -> Result<Option<SnapshotRef>> {
    engine::run(table, load_latest).await
}

/// Like [`latest`], for a version that no other writer can replace any more.
pub async fn latest_for_commit(table: &Location) -> Result<Option<SnapshotRef>> {
    match latest(table).await? {
        Some(latest) if can_be_replaced(table) => {
            let version = latest.version();
            wait_until_final(table, version).await?;
            engine::run(table, move |engine| Snapshot::builder_for(ROOT).at_version(version).build(engine))
                .await
                .map(Some)
        }
        latest => Ok(latest),
    }
}

/// Writes the commit file of a version. Returns `false` if another writer's file has that name, or has replaced
/// this one.
pub async fn create_version(table: &Location, version: u64, content: Bytes) -> Result<bool> {
    let path = format!("{}/_delta_log/{version:020}.json", table.path);
    match table.file_system.create_exclusively(&path, content.clone()).await {
        Err(Error::AlreadyExists { .. }) => Ok(false),
        Ok(()) if can_be_replaced(table) => {
            let stored = async {
                wait_until_final(table, version).await?;
                table.file_system.read(&path).await
            };
            let advice = "the commit may have been applied, so look at the table's history";
            Ok(stored.await.map_err(|error| error.with_advice(advice))? == content)
        }
        created => created.map(|()| true),
    }
}

/// Waits for Spark's temporary files of a version, `.<version>.json.<uuid>.tmp`.
async fn wait_until_final(table: &Location, version: u64) -> Result<()> {
    let prefix = format!(".{version:020}.json.");
    let is_temporary = move |name: &str| name.starts_with(&prefix) && name.ends_with(".tmp");
    wait_for_renames(&format!("{}/_delta_log", table.path), is_temporary).await
}

/// Returns a snapshot of a table that must exist.
pub async fn snapshot(table: &Location, as_of: AsOf) -> Result<SnapshotRef> {
    let Some(latest) = latest(table).await? else {
        return Err(Error::Invalid(format!(
            "there is no Delta table at `{}`; check the path, or declare the columns and create the table \
             with an INSERT",
            table.url()
        )));
    };
    travel(table, latest, as_of).await
}

/// Goes back from the `latest` snapshot to an earlier one.
pub async fn travel(table: &Location, latest: SnapshotRef, as_of: AsOf) -> Result<SnapshotRef> {
    let newest = latest.version();
    let version = match as_of {
        AsOf::Latest => newest,
        AsOf::Version(version) => version,
        AsOf::TimeMs(time_ms) => version_at(table, latest.clone(), time_ms).await?,
    };
    if version == newest {
        return Ok(latest);
    }
    let load =
        move |engine: &KernelEngine| match Snapshot::builder_for(ROOT).at_version(version).build(engine) {
            Err(
                KernelError::EmptyLog
                | KernelError::MissingVersion(_)
                | KernelError::MissingMetadata
                | KernelError::MissingProtocol
                | KernelError::MissingMetadataAndProtocol,
            ) => Ok(None),
            loaded => loaded.map(|snapshot| Some(snapshot).filter(|snapshot| is_complete(snapshot))),
        };
    let loaded = if version < newest { engine::run(table, load).await? } else { None };
    loaded.ok_or_else(|| {
        let reason = if version < newest { "it has expired from the log, and the" } else { "the" };
        Error::Invalid(format!(
            "the Delta table `{}` has no version {version}: {reason} newest is {newest}",
            table.url()
        ))
    })
}

async fn version_at(table: &Location, latest: SnapshotRef, time_ms: i64) -> Result<u64> {
    let find = move |engine: &KernelEngine| match latest_version_as_of(
        &latest,
        engine,
        time_ms,
        HistoryCommitType::Recreatable,
    ) {
        Err(KernelError::LogHistory(error))
            if matches!(*error, LogHistoryError::TimestampOutOfRange { .. }) =>
        {
            Ok(None)
        }
        found => found.map(|commit| Some(commit.version)),
    };
    engine::run(table, find).await?.ok_or_else(|| {
        let time =
            DateTime::from_timestamp_millis(time_ms).map_or(time_ms.to_string(), |time| time.to_string());
        Error::Invalid(format!(
            "the Delta table `{}` has no version as of {time}: the table is newer, or that version has \
             expired from the log; choose a later time",
            table.url()
        ))
    })
}

/// Returns whether the snapshot starts from a checkpoint or from version 0. The kernel also accepts a log
/// whose first commits were deleted, and then misses the files that they added.
fn is_complete(snapshot: &Snapshot) -> bool {
    let log = snapshot.log_segment();
    log.checkpoint_version.is_some()
        || log.listed.ascending_commit_files.first().is_some_and(|commit| commit.version == 0)
}

fn load_latest(engine: &KernelEngine) -> KernelResult<Option<SnapshotRef>> {
    let mut listings = 1;
    loop {
        let complete = |snapshot: SnapshotRef| match is_complete(&snapshot) {
            true => Ok(snapshot),
            false => Err(KernelError::MissingVersion(0)),
        };
        match Snapshot::builder_for(ROOT).build(engine).and_then(complete) {
            Err(KernelError::EmptyLog) => return Ok(None),
            Err(KernelError::MissingVersion(_) | KernelError::InvalidLogSegment(_))
                if listings < LISTINGS_MAX =>
            {
                listings += 1
            }
            loaded => return loaded.map(Some),
        }
    }
}
