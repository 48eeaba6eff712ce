//! `expire_snapshots`: removes old snapshots from the metadata, and then deletes the files that only they
//! had.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    writer::CommitOutcome,
};

use crate::{
    catalog::CommitStatus,
    manifest::list::Manifest,
    pin::HiddenOption,
    spec::{
        metadata::{MAIN, Metadata, Snapshot},
        update::MetadataUpdate,
    },
    storage::now_ms,
    table::{Backoff, READ_CONCURRENCY, Table},
};

const SNAPSHOT_AGE_MS_MAX: i64 = 5 * 24 * 3600 * 1000;

/// The arguments of one call. They override the table's properties, and a branch's own retention overrides
/// both.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Expiry {
    pub older_than_ms: Option<i64>,
    pub retain_last: Option<usize>,
}

impl HiddenOption for Expiry {
    const NAME: &'static str = "$expiry";
}

impl Expiry {
    /// Expires the snapshots. Returns the number of deleted files.
    pub async fn run(&self, mut table: Table) -> Result<CommitOutcome> {
        let (first, started_ms, mut backoff) = (table.clone(), now_ms(), Backoff::start());
        loop {
            check_owns_files(&table)?;
            let updates = self.updates(table.metadata(), started_ms);
            if updates.is_empty() {
                break;
            }
            match table.commit(&updates).await? {
                CommitStatus::Committed => {
                    table.refresh().await?;
                    break;
                }
                status => backoff.retry(&mut table, status).await?,
            }
        }
        let files = unreferenced_files(&first, &table).await?;
        table.storage.delete(&files).await?;
        Ok(CommitOutcome { files: files.len() as u64, ..CommitOutcome::default() })
    }

    /// Applies the retention policy of the specification.
    pub fn updates(&self, metadata: &Metadata, now_ms: i64) -> Vec<MetadataUpdate> {
        let before = |age_ms: i64| now_ms.saturating_sub(age_ms);
        let age_ms = metadata.property("history.expire.max-snapshot-age-ms").unwrap_or(SNAPSHOT_AGE_MS_MAX);
        let oldest_ms = self.older_than_ms.unwrap_or(before(age_ms));
        let count =
            self.retain_last.or(metadata.property("history.expire.min-snapshots-to-keep")).unwrap_or(1);
        let (mut updates, mut retained, mut referenced) = (Vec::new(), HashSet::new(), HashSet::new());
        for (name, reference) in &metadata.refs {
            let mut history = metadata.ancestors(Some(reference.snapshot_id));
            let age_ms_max = reference.max_ref_age_ms.or(metadata.property("history.expire.max-ref-age-ms"));
            let is_old =
                history.first().zip(age_ms_max).is_some_and(|(head, age)| head.timestamp_ms < before(age));
            if is_old && name != MAIN {
                updates.push(MetadataUpdate::RemoveSnapshotRef { ref_name: name.clone() });
                continue;
            }
            if reference.kind != "branch" {
                history.truncate(1);
            }
            let oldest_ms = reference.max_snapshot_age_ms.map_or(oldest_ms, before);
            let count = reference.min_snapshots_to_keep.unwrap_or(count).max(1);
            let kept = history
                .iter()
                .enumerate()
                .take_while(|(at, snapshot)| *at < count || snapshot.timestamp_ms >= oldest_ms);
            retained.extend(kept.map(|(_, snapshot)| snapshot.snapshot_id));
            referenced.extend(history.iter().map(|snapshot| snapshot.snapshot_id));
        }
        // A young snapshot on no branch may be staged for an audit.
        let is_kept = |snapshot: &Snapshot| {
            retained.contains(&snapshot.snapshot_id)
                || (!referenced.contains(&snapshot.snapshot_id) && snapshot.timestamp_ms >= oldest_ms)
        };
        let expired = metadata.snapshots.iter().filter(|snapshot| !is_kept(snapshot));
        let snapshot_ids: BTreeSet<_> = expired.map(|snapshot| snapshot.snapshot_id).collect();
        updates
            .extend((!snapshot_ids.is_empty()).then_some(MetadataUpdate::RemoveSnapshots { snapshot_ids }));
        updates
    }
}

/// Refuses a table whose files may belong to another table too.
pub fn check_owns_files(table: &Table) -> Result<()> {
    if table.metadata().property("gc.enabled").unwrap_or(true) {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "the snapshots of `{}` cannot expire: its property `gc.enabled` is false, so other tables may have its files",
        table.name
    )))
}

/// Returns the files that only the snapshots of `before` refer to, which `after` lacks.
async fn unreferenced_files(before: &Table, after: &Table) -> Result<Vec<String>> {
    let retained: BTreeSet<_> =
        after.metadata().snapshots.iter().map(|snapshot| snapshot.snapshot_id).collect();
    let all = before.metadata().snapshots.iter().map(|snapshot| snapshot.snapshot_id);
    let expired: BTreeSet<_> = all.filter(|id| !retained.contains(id)).collect();
    if expired.is_empty() {
        return Ok(Vec::new());
    }
    let (mut obsolete, kept) = (manifests(before, &expired).await?, manifests(after, &retained).await?);
    obsolete.retain(|path, _| !kept.contains_key(path));
    // Engines spell the URL of one file in several ways, such as `file:/a` and `file:///a`.
    let canonical = |url: &str| after.storage.locate(url).map(|location| location.url());
    let mut files = BTreeSet::new();
    let mut add = |url: &str| canonical(url).map(|url| _ = files.insert(url));
    visit_files(before, &expired, obsolete.into_values().collect(), &mut add).await?;
    let mut remove = |url: &str| canonical(url).map(|url| _ = files.remove(&url));
    visit_files(after, &retained, kept.into_values().collect(), &mut remove).await?;
    Ok(files.into_iter().collect())
}

async fn manifests(table: &Table, snapshots: &BTreeSet<i64>) -> Result<BTreeMap<String, Manifest>> {
    let reads: Vec<_> = snapshots.iter().map(|id| table.manifests(Some(*id))).collect();
    let (mut lists, mut by_path) = (stream::iter(reads).buffer_unordered(READ_CONCURRENCY), BTreeMap::new());
    while let Some(list) = lists.try_next().await? {
        by_path.extend(list.into_iter().map(|manifest| (manifest.path.clone(), manifest)));
    }
    Ok(by_path)
}

/// Visits the snapshots' manifest lists and statistics, the manifests, and their live files.
async fn visit_files(
    table: &Table,
    snapshots: &BTreeSet<i64>,
    manifests: Vec<Manifest>,
    visit: &mut (dyn FnMut(&str) -> Result<()> + Send),
) -> Result<()> {
    let metadata = table.metadata();
    for snapshot in metadata.snapshots.iter().filter(|snapshot| snapshots.contains(&snapshot.snapshot_id)) {
        snapshot.manifest_list.iter().try_for_each(|url| visit(url))?;
    }
    for file in metadata.statistics.iter().chain(&metadata.partition_statistics) {
        if snapshots.contains(&file.snapshot_id) {
            visit(&file.statistics_path)?;
        }
    }
    for some in manifests.chunks(READ_CONCURRENCY) {
        some.iter().try_for_each(|manifest| visit(&manifest.path))?;
        table.entries(some).await?.iter().flatten().try_for_each(|entry| visit(&entry.file.path))?;
    }
    Ok(())
}
