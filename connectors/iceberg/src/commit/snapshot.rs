//! Writes a snapshot's manifests and manifest list. Merges small manifests, so that their number stays
//! bounded.

use std::collections::{BTreeMap, HashSet};

use serde_json::value::to_raw_value;
use thalweg_connector_core::error::Result;

use crate::{
    manifest::{
        entry::{ContentFile, EntryStatus, FileContent, ManifestEntry},
        list::{self, Manifest},
        writer,
    },
    spec::metadata::Snapshot,
    storage::now_ms,
    table::Table,
};

/// The key of a snapshot's summary that identifies the commit.
const COMMIT_ID: &str = "thalweg.commit-id";
/// The most entries of a manifest. With 20 columns, that is about 2 MB before compression.
const MANIFEST_ENTRIES_MAX: usize = 4000;
/// The default of `commit.manifest.min-count-to-merge`.
const MERGE_COUNT_MIN: usize = 100;

/// The manifests of the snapshot that a commit builds on.
pub struct BaseManifests {
    pub unread: Vec<Manifest>,
    read: Vec<(Manifest, Vec<ManifestEntry>)>,
}

impl BaseManifests {
    /// Reads the manifest list of the current snapshot.
    pub async fn load(table: &Table) -> Result<Self> {
        Ok(Self { unread: table.manifests(table.metadata().current_snapshot_id).await?, read: Vec::new() })
    }

    /// Reads the manifests that are `wanted`.
    pub async fn read(&mut self, table: &Table, wanted: impl Fn(&Manifest) -> bool) -> Result<()> {
        let manifests: Vec<_> = self.unread.extract_if(.., |manifest| wanted(manifest)).collect();
        let entries = table.entries(&manifests).await?;
        self.read.extend(manifests.into_iter().zip(entries));
        Ok(())
    }

    /// Returns the live entries of the manifests that were read.
    pub fn entries(&self) -> impl Iterator<Item = &ManifestEntry> {
        self.read.iter().flat_map(|(_, entries)| entries)
    }
}

/// What a snapshot adds and removes.
#[derive(Debug, Default)]
pub struct SnapshotChange {
    /// `append`, `overwrite`, `delete` or `replace`.
    pub operation: &'static str,
    /// Each file with its data sequence number.
    pub added: Vec<(i64, ContentFile)>,
    /// The paths of files in the manifests that the [`BaseManifests`] has read.
    pub removed: HashSet<String>,
    /// Staged files that turned out not to be needed.
    pub unused: Vec<String>,
}

/// Returns whether a snapshot is that of a commit. The id is a hash, so no other text of a summary contains
/// it.
pub fn has_commit_id(snapshot: &Snapshot, commit_id: &str) -> bool {
    snapshot.summary_json.as_ref().is_some_and(|json| json.get().contains(commit_id))
}

/// Writes the snapshot that applies `change` to `base`. Adds each file's URL to `written` before it is
/// created.
pub async fn write(
    table: &Table,
    base: BaseManifests,
    change: &SnapshotChange,
    (snapshot_id, commit_id): (i64, &str),
    written: &mut Vec<String>,
) -> Result<Snapshot> {
    let (metadata, folder) = (table.metadata(), table.metadata().metadata_folder());
    let list_url = format!("{folder}/snap-{snapshot_id}-{commit_id}.avro");
    let sequences = change.added.iter().map(|(sequence, _)| *sequence);
    let mut snapshot = Snapshot {
        snapshot_id,
        parent_snapshot_id: metadata.current_snapshot_id,
        sequence_number: sequences.fold(metadata.last_sequence_number + 1, i64::max),
        timestamp_ms: now_ms().max(metadata.last_updated_ms),
        manifest_list: Some(list_url.clone()),
        schema_id: Some(metadata.current_schema_id),
        ..Snapshot::default()
    };
    let (kept, entries) = rewritten(table, base, change, &snapshot).await?;
    let mut summary = summary(metadata.current_snapshot(), change.operation, &entries);
    summary.insert(COMMIT_ID.to_owned(), commit_id.to_owned());
    snapshot.summary_json = Some(to_raw_value(&summary).expect("all keys are strings"));
    // Scans skip a manifest that has only deleted entries.
    let mut groups = BTreeMap::<_, Vec<ManifestEntry>>::new();
    for entry in entries {
        let kind = (
            entry.file.spec_id,
            entry.file.content != FileContent::Data,
            entry.status == EntryStatus::Deleted,
        );
        groups.entry(kind).or_default().push(entry);
    }
    let mut manifests = Vec::new();
    for ((spec_id, ..), mut entries) in groups {
        entries.sort_by(|left, right| left.file.partition.cmp(&right.file.partition));
        for entries in entries.chunks(MANIFEST_ENTRIES_MAX) {
            let url = format!("{folder}/{commit_id}-{snapshot_id}-m{}.avro", manifests.len());
            written.push(url.clone());
            let (manifest, file) =
                writer::encode(url, &snapshot, metadata.current_schema(), &metadata.spec(spec_id)?, entries)?;
            table.storage.write(&manifest.path, file).await?;
            manifests.push(manifest);
        }
    }
    manifests.extend(kept);
    written.push(list_url.clone());
    table.storage.write(&list_url, list::encode(&snapshot, &manifests)).await?;
    Ok(snapshot)
}

/// Returns the manifests that stay as they are, and the entries of the new ones.
async fn rewritten(
    table: &Table,
    mut base: BaseManifests,
    change: &SnapshotChange,
    snapshot: &Snapshot,
) -> Result<(Vec<Manifest>, Vec<ManifestEntry>)> {
    let metadata = table.metadata();
    let is_small = |manifest: &Manifest| {
        manifest.live_files().is_some_and(|files| (files as usize) < MANIFEST_ENTRIES_MAX / 2)
    };
    let all = base.unread.iter().chain(base.read.iter().map(|(manifest, _)| manifest));
    let merges = metadata.property("commit.manifest-merge.enabled").unwrap_or(true)
        && all.filter(|manifest| is_small(manifest)).count()
            >= metadata.property("commit.manifest.min-count-to-merge").unwrap_or(MERGE_COUNT_MIN);
    let can_write =
        |manifest: &Manifest| metadata.spec(manifest.spec_id).is_ok_and(|spec| spec.writable_types().is_ok());
    let is_merged = |manifest: &Manifest| {
        manifest.counts.is_none() || (merges && is_small(manifest) && can_write(manifest))
    };
    base.read(table, is_merged).await?;
    let (snapshot_id, file_sequence) = (snapshot.snapshot_id, Some(snapshot.sequence_number));
    let added = change.added.iter().cloned();
    let added = added.map(|(sequence, file)| ManifestEntry {
        status: EntryStatus::Added,
        snapshot_id,
        sequence,
        file_sequence,
        file,
    });
    let (mut kept, mut entries): (_, Vec<_>) = (base.unread, added.collect());
    let is_removed = |entry: &ManifestEntry| change.removed.contains(&entry.file.path);
    for (manifest, old) in base.read {
        if !is_merged(&manifest) && !old.iter().any(is_removed) {
            kept.push(manifest);
            continue;
        }
        entries.extend(old.into_iter().map(|entry| match is_removed(&entry) {
            true => ManifestEntry { status: EntryStatus::Deleted, snapshot_id, ..entry },
            false => ManifestEntry { status: EntryStatus::Existing, ..entry },
        }));
    }
    kept.retain(|manifest| manifest.live_files() != Some(0));
    Ok((kept, entries))
}

fn summary(
    parent: Option<&Snapshot>,
    operation: &str,
    entries: &[ManifestEntry],
) -> BTreeMap<String, String> {
    type Measure = fn(&ContentFile) -> i64;
    fn rows(file: &ContentFile, content: FileContent) -> i64 {
        if file.content == content { file.rows } else { 0 }
    }
    let measures: [(&str, &str, Measure); 6] = [
        ("data-files", "deleted", |file| (file.content == FileContent::Data).into()),
        ("delete-files", "removed", |file| (file.content != FileContent::Data).into()),
        ("records", "deleted", |file| rows(file, FileContent::Data)),
        ("position-deletes", "removed", |file| rows(file, FileContent::PositionDeletes)),
        ("equality-deletes", "removed", |file| rows(file, FileContent::EqualityDeletes)),
        ("files-size", "removed", |file| file.bytes),
    ];
    let (parent, mut summary) = (parent.map(Snapshot::summary), BTreeMap::new());
    for (name, verb, measure) in measures {
        let sum = |status: EntryStatus| -> i64 {
            entries.iter().filter(|entry| entry.status == status).map(|entry| measure(&entry.file)).sum()
        };
        let (added, removed, total) =
            (sum(EntryStatus::Added), sum(EntryStatus::Deleted), format!("total-{name}"));
        let before = parent.as_ref().map_or(Some(0), |parent| parent.get(&total)?.parse::<i64>().ok());
        summary.extend(before.map(|before| (total, before.saturating_add(added - removed).to_string())));
        let changes = [("added", added), (verb, removed)].into_iter().filter(|(_, count)| *count != 0);
        summary.extend(changes.map(|(verb, count)| (format!("{verb}-{name}"), count.to_string())));
    }
    for (key, value) in
        [("operation", operation), ("engine-name", "thalweg"), ("engine-version", env!("CARGO_PKG_VERSION"))]
    {
        summary.insert(key.to_owned(), value.to_owned());
    }
    summary
}
