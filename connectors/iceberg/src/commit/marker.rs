//! Each sink's latest commit, as a table property. A commit sets it together with its snapshot, and unlike
//! the snapshot it does not expire.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use thalweg_connector_core::error::Result;

use super::staging::SinkId;
use crate::{
    spec::{metadata::Metadata, update::MetadataUpdate},
    table::Table,
};

const PREFIX: &str = "thalweg.commit.";
/// A batch job repeats its commit only after a failover.
const BATCH_MARKERS_MAX: usize = 10;
/// A streaming job repeats its last commit whenever it is restored, which may be months later.
const STREAMING_MARKERS_MAX: usize = 100;

/// The latest commit of one sink of one job.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct CommitMarker {
    pub commit_id: String,
    /// The highest epoch that the sink has committed.
    pub epoch: u64,
    pub snapshot_id: i64,
    pub sequence: i64,
    pub is_streaming: bool,
}

impl CommitMarker {
    /// Reads a sink's marker from the table's properties.
    pub fn of(metadata: &Metadata, sink_id: SinkId) -> Option<Self> {
        serde_json::from_str(metadata.properties.get(&property(sink_id))?).ok()
    }

    /// Returns the updates that store this marker, and that remove the oldest ones of its kind.
    pub async fn updates(&self, table: &Table, sink_id: SinkId) -> Result<Vec<MetadataUpdate>> {
        let others = table.metadata().properties.keys().filter_map(|name| {
            let (job, vertex) = name.strip_prefix(PREFIX)?.split_once('.')?;
            let other = SinkId { job: job.parse().ok()?, vertex: vertex.parse().ok()? };
            Some((other, Self::of(table.metadata(), other)?))
        });
        let mut others: Vec<_> = others
            .filter(|(other, marker)| *other != sink_id && marker.is_streaming == self.is_streaming)
            .collect();
        others.sort_by_key(|(_, marker)| Reverse(marker.sequence));
        let kept = if self.is_streaming { STREAMING_MARKERS_MAX } else { BATCH_MARKERS_MAX };
        let mut removals = Vec::new();
        for (other, marker) in others.into_iter().skip(kept - 1) {
            // Until a commit is cleaned up, only its marker keeps it from being applied again.
            if !table.storage.exists(&other.intent(table, &marker.commit_id)).await? {
                removals.push(property(other));
            }
        }
        let set = MetadataUpdate::SetProperties {
            updates: [(property(sink_id), serde_json::json!(self).to_string())].into(),
        };
        Ok([set]
            .into_iter()
            .chain((!removals.is_empty()).then_some(MetadataUpdate::RemoveProperties { removals }))
            .collect())
    }
}

fn property(SinkId { job, vertex }: SinkId) -> String {
    format!("{PREFIX}{job}.{vertex}")
}
