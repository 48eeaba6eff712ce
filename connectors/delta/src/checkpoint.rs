//! Writes checkpoints of a table's log, so that readers need not replay all its commits.

use std::sync::Arc;

use delta_kernel::{KernelResult, Snapshot, SnapshotRef, table_configuration::TableConfiguration};
use serde_json::json;
use thalweg_connector_core::{error::Result, storage::Location};

use crate::engine::{self, KernelEngine};

/// Spark's default for `delta.checkpointInterval`.
const INTERVAL_DEFAULT: u64 = 10;
/// The kernel writes no checkpoint of a table whose protocol has these features, although they do not affect
/// a checkpoint.
const REFUSED_BY_KERNEL: [&str; 3] = ["checkConstraints", "generatedColumns", "identityColumns"];

/// Writes a checkpoint of the version after `previous` if the last one is an interval old.
pub async fn write_if_due(table: &Location, previous: SnapshotRef) -> Result<()> {
    let interval = previous.table_properties().checkpoint_interval.map_or(INTERVAL_DEFAULT, u64::from);
    let version = previous.version() + 1;
    if version - previous.log_segment().checkpoint_version.unwrap_or(0) < interval {
        return Ok(());
    }
    let write = move |engine: &KernelEngine| {
        let snapshot = Snapshot::builder_from(previous).at_version(version).build(engine)?;
        without_refused_features(&snapshot)?.checkpoint(engine, None).map(drop)
    };
    engine::run(table, write).await
}

/// Hides [`REFUSED_BY_KERNEL`] from the kernel. The checkpoint still gets the real protocol, which the
/// kernel copies from the log.
fn without_refused_features(snapshot: &Snapshot) -> KernelResult<SnapshotRef> {
    let table = snapshot.table_configuration();
    let mut features: Vec<String> = match table.protocol().writer_features() {
        Some(features) => features.iter().map(ToString::to_string).collect(),
        None => {
            Vec::from_iter((table.protocol().min_reader_version() == 2).then(|| "columnMapping".to_owned()))
        }
    };
    features.retain(|feature| !REFUSED_BY_KERNEL.contains(&feature.as_str()));
    let mut protocol = json!(table.protocol());
    (protocol["minWriterVersion"], protocol["writerFeatures"]) = (7.into(), features.into());
    let (protocol, root) = (serde_json::from_value(protocol)?, snapshot.table_root().clone());
    let table = TableConfiguration::try_new(table.metadata().clone(), protocol, root, snapshot.version())?;
    Snapshot::new(snapshot.log_segment().clone(), table).map(Arc::new)
}
