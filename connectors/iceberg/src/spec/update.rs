//! The changes that a commit makes to table metadata. A REST catalog receives them in this form, and for the
//! other catalogs they are applied here.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{
    metadata::{LAST_COLUMN_ID, MAIN, Metadata, MetadataLogEntry, Snapshot, SnapshotLogEntry, SnapshotRef},
    schema::Schema,
};

const PREVIOUS_VERSIONS_MAX: usize = 100;

/// One change to table metadata, named as in the REST protocol.
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "action", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum MetadataUpdate {
    AddSchema {
        schema: Schema,
        last_column_id: i32,
    },
    /// With -1, the schema that was added last.
    SetCurrentSchema {
        schema_id: i32,
    },
    AddSnapshot {
        snapshot: Snapshot,
    },
    SetSnapshotRef {
        ref_name: String,
        #[serde(flatten)]
        reference: SnapshotRef,
    },
    RemoveSnapshotRef {
        ref_name: String,
    },
    RemoveSnapshots {
        snapshot_ids: BTreeSet<i64>,
    },
    SetProperties {
        updates: BTreeMap<String, String>,
    },
    RemoveProperties {
        removals: Vec<String>,
    },
}

/// The version of the metadata that follows another.
pub struct NextVersion {
    pub metadata: Metadata,
    /// The earlier metadata files that are to be deleted after the commit.
    pub obsolete: Vec<String>,
}

impl Metadata {
    /// Applies the updates to this version, which is stored in `file`.
    pub fn updated(&self, file: &str, updates: &[MetadataUpdate], now_ms: i64) -> NextVersion {
        let mut next = self.clone();
        // Other readers refuse logs that go back in time.
        next.last_updated_ms = now_ms.max(self.last_updated_ms);
        updates.iter().cloned().for_each(|update| next.apply(update));
        next.metadata_log
            .push(MetadataLogEntry { timestamp_ms: self.last_updated_ms, metadata_file: file.to_owned() });
        let kept =
            self.property("write.metadata.previous-versions-max").unwrap_or(PREVIOUS_VERSIONS_MAX).max(1);
        let excess = next.metadata_log.len().saturating_sub(kept);
        let deletes = self.property("write.metadata.delete-after-commit.enabled") == Some(true);
        let obsolete =
            next.metadata_log.drain(..excess).filter(|_| deletes).map(|entry| entry.metadata_file).collect();
        NextVersion { metadata: next, obsolete }
    }

    fn apply(&mut self, update: MetadataUpdate) {
        match update {
            MetadataUpdate::AddSchema { schema, last_column_id } => {
                self.schemas.push(schema);
                self.other.insert(LAST_COLUMN_ID.to_owned(), last_column_id.into());
            }
            MetadataUpdate::SetCurrentSchema { schema_id } => {
                let added = self.schemas.last().filter(|_| schema_id == -1);
                self.current_schema_id = added.map_or(schema_id, |schema| schema.schema_id);
            }
            MetadataUpdate::AddSnapshot { snapshot } => {
                self.last_sequence_number = snapshot.sequence_number;
                self.snapshots.push(snapshot);
            }
            MetadataUpdate::SetSnapshotRef { ref_name, reference } => {
                if ref_name == MAIN {
                    let snapshot_id = reference.snapshot_id;
                    let timestamp_ms =
                        self.snapshot(snapshot_id).map_or(self.last_updated_ms, |head| head.timestamp_ms);
                    self.current_snapshot_id = Some(snapshot_id);
                    self.snapshot_log.push(SnapshotLogEntry { timestamp_ms, snapshot_id });
                }
                self.refs.insert(ref_name, reference);
            }
            MetadataUpdate::RemoveSnapshotRef { ref_name } => _ = self.refs.remove(&ref_name),
            MetadataUpdate::RemoveSnapshots { snapshot_ids } => {
                self.snapshots.retain(|snapshot| !snapshot_ids.contains(&snapshot.snapshot_id));
                self.statistics.retain(|file| !snapshot_ids.contains(&file.snapshot_id));
                self.partition_statistics.retain(|file| !snapshot_ids.contains(&file.snapshot_id));
                // Across a gap in the log, time travel would find a snapshot that was not current at that
                // time.
                let gap =
                    self.snapshot_log.iter().rposition(|entry| snapshot_ids.contains(&entry.snapshot_id));
                self.snapshot_log.drain(..gap.map_or(0, |gap| gap + 1));
            }
            MetadataUpdate::SetProperties { updates } => self.properties.extend(updates),
            MetadataUpdate::RemoveProperties { removals } => {
                self.properties.retain(|name, _| !removals.contains(name))
            }
        }
    }
}
