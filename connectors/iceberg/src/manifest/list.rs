//! Reads and writes manifest lists. A snapshot has one, which names its manifests.

use serde_json::Value as Json;

use super::{
    avro_reader::{Decoded, Value, for_each_record},
    avro_writer::{Encoder, list, optional, record, required},
};
use crate::spec::metadata::{Snapshot, WRITTEN_VERSION};

/// What a manifest list says about a manifest.
#[derive(Debug, Clone, PartialEq)]
pub struct Manifest {
    pub path: String,
    pub bytes: i64,
    pub spec_id: i32,
    /// Whether the manifest lists delete files, and not data files.
    pub has_deletes: bool,
    pub sequence: i64,
    pub sequence_min: i64,
    pub added_snapshot_id: i64,
    /// Format version 1 may lack them.
    pub counts: Option<ManifestCounts>,
    /// One for each partition field, or none.
    pub partitions: Vec<FieldSummary>,
}

/// The numbers of a manifest's added, existing and deleted files, and of their rows.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ManifestCounts {
    pub files: [i64; 3],
    pub rows: [i64; 3],
}

/// The range of a partition field's values in a manifest.
#[derive(Debug, Clone, PartialEq)]
pub struct FieldSummary {
    pub contains_null: bool,
    pub contains_nan: Option<bool>,
    pub lower_bound: Option<Vec<u8>>,
    pub upper_bound: Option<Vec<u8>>,
}

impl Manifest {
    /// Returns the number of files that are part of the snapshot, if it is known.
    pub fn live_files(&self) -> Option<i64> {
        self.counts.map(|ManifestCounts { files: [added, existing, _], .. }| added.saturating_add(existing))
    }
}

/// Decodes a manifest list of any format version.
pub fn decode(file: &[u8]) -> Decoded<Vec<Manifest>> {
    let mut manifests = Vec::new();
    for_each_record(file, |record| {
        let partitions = record.field(507).items(|summary| {
            Some(FieldSummary {
                contains_null: summary.field(509).long()? != 0,
                contains_nan: summary.field(518).long().map(|flag| flag != 0),
                lower_bound: summary.field(510).bytes().map(Vec::from),
                upper_bound: summary.field(511).bytes().map(Vec::from),
            })
        })?;
        manifests.push(manifest(&record, partitions).ok_or("a manifest lacks a required field")?);
        Ok(())
    })?;
    Ok(manifests)
}

fn manifest(record: &Value<'_>, partitions: Vec<FieldSummary>) -> Option<Manifest> {
    let long = |id: i64| record.field(id).long();
    let three = |id: i64| Some([long(id)?, long(id + 1)?, long(id + 2)?]);
    Some(Manifest {
        path: record.field(500).text()?,
        bytes: long(501)?,
        spec_id: long(502)? as i32,
        has_deletes: long(517).unwrap_or(0) != 0,
        sequence: long(515).unwrap_or(0),
        sequence_min: long(516).unwrap_or(0),
        added_snapshot_id: long(503)?,
        counts: three(504).zip(three(512)).map(|(files, rows)| ManifestCounts { files, rows }),
        partitions,
    })
}

/// Encodes the manifest list of a snapshot. All manifests must have their counts.
pub fn encode(snapshot: &Snapshot, manifests: &[Manifest]) -> Vec<u8> {
    let mut out = Encoder::default();
    for manifest in manifests {
        out.bytes(&manifest.path);
        let Manifest { bytes, spec_id, has_deletes, sequence, sequence_min, added_snapshot_id, .. } =
            *manifest;
        let numbers = [bytes, spec_id.into(), has_deletes.into(), sequence, sequence_min, added_snapshot_id];
        let counts = manifest.counts.expect("a manifest without counts is rewritten");
        numbers.into_iter().chain(counts.files).chain(counts.rows).for_each(|number| out.long(number));
        out.optional_array(&manifest.partitions, |out, summary| {
            out.fixed(&[summary.contains_null.into()]);
            out.optional(summary.contains_nan, |out, flag| out.fixed(&[flag.into()]));
            out.optional(summary.lower_bound.as_ref(), Encoder::bytes);
            out.optional(summary.upper_bound.as_ref(), Encoder::bytes);
        });
    }
    let metadata = [
        ("snapshot-id", snapshot.snapshot_id.to_string()),
        ("parent-snapshot-id", snapshot.parent_snapshot_id.map_or("null".to_owned(), |id| id.to_string())),
        ("sequence-number", snapshot.sequence_number.to_string()),
        ("format-version", WRITTEN_VERSION.to_string()),
    ];
    out.into_file(manifests.len(), &schema(), &metadata)
}

fn schema() -> Json {
    let summary = vec![
        required(509, "contains_null", "boolean"),
        optional(518, "contains_nan", "boolean"),
        optional(510, "lower_bound", "bytes"),
        optional(511, "upper_bound", "bytes"),
    ];
    let fields = vec![
        required(500, "manifest_path", "string"),
        required(501, "manifest_length", "long"),
        required(502, "partition_spec_id", "int"),
        required(517, "content", "int"),
        required(515, "sequence_number", "long"),
        required(516, "min_sequence_number", "long"),
        required(503, "added_snapshot_id", "long"),
        required(504, "added_files_count", "int"),
        required(505, "existing_files_count", "int"),
        required(506, "deleted_files_count", "int"),
        required(512, "added_rows_count", "long"),
        required(513, "existing_rows_count", "long"),
        required(514, "deleted_rows_count", "long"),
        optional(507, "partitions", list(508, record("r508", summary))),
    ];
    record("manifest_file", fields)
}
