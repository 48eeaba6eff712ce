//! Refuses to write a table that uses a writer feature which we lack. The kernel checks the reader features.

use delta_kernel::{Snapshot, schema::StructField};
use thalweg_connector_core::error::{Error, Result};

use crate::types::any_field;

const WRITER_VERSION_MAX: i32 = 7;

/// The writer features that ask nothing more of an append or an overwrite, or that are checked below. A change
/// data feed needs no change files where whole files are added and removed.
const KNOWN_FEATURES: &[&str] = &[
    "allowColumnDefaults",
    "appendOnly",
    "changeDataFeed",
    "checkConstraints",
    "columnMapping",
    "deletionVectors",
    "domainMetadata",
    "generatedColumns",
    "identityColumns",
    "inCommitTimestamp",
    "invariants",
    "timestampNtz",
    "typeWidening",
    "typeWidening-preview",
    "v2Checkpoint",
    "vacuumProtocolCheck",
];

/// The features that are in use if a column's metadata has a key with this prefix.
const COLUMN_FEATURES: &[(&str, &str)] = &[
    ("invariants", "delta.invariants"),
    ("generatedColumns", "delta.generationExpression"),
    ("identityColumns", "delta.identity."),
    ("allowColumnDefaults", "CURRENT_DEFAULT"),
];

/// Fails if the table has an unknown writer feature, or uses one that we do not implement.
pub fn check_writable(url: &str, snapshot: &Snapshot, overwrites: bool) -> Result<()> {
    let refuse = |reason: String| {
        Err(Error::Unsupported(format!(
            "cannot write the Delta table `{url}`: {reason} is not supported; write the table with Spark"
        )))
    };
    let protocol = snapshot.table_configuration().protocol();
    if protocol.min_writer_version() > WRITER_VERSION_MAX {
        return refuse(format!("its writer version {}", protocol.min_writer_version()));
    }
    let mut features = protocol.writer_features().into_iter().flatten().map(ToString::to_string);
    if let Some(feature) = features.find(|feature| !KNOWN_FEATURES.contains(&feature.as_str())) {
        return refuse(format!("its feature `{feature}`"));
    }
    if let Some(name) =
        snapshot.metadata_configuration().keys().find_map(|key| key.strip_prefix("delta.constraints."))
    {
        return refuse(format!("the feature `checkConstraints`, which its constraint `{name}` uses,"));
    }
    for (feature, prefix) in COLUMN_FEATURES {
        let uses = |field: &StructField| field.metadata.keys().any(|key| key.starts_with(prefix));
        if let Some(column) = snapshot.schema().fields().find(|column| any_field(column, &uses)) {
            return refuse(format!("the feature `{feature}`, which its column `{}` uses,", column.name));
        }
    }
    // The kernel reads only `true`, whereas Spark ignores case.
    let append_only = snapshot.metadata_configuration().get("delta.appendOnly");
    if overwrites && append_only.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(Error::Invalid(format!(
            "the Delta table `{url}` has `delta.appendOnly` set; use INSERT INTO"
        )));
    }
    Ok(())
}
