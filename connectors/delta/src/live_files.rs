//! Lists the data files of a snapshot.

use arrow::{
    array::{Array, AsArray as _, RecordBatch, StructArray},
    datatypes::{Int32Type, Int64Type},
};
use delta_kernel::{
    KernelError, KernelResult, PredicateRef, SnapshotRef, engine::arrow_data::EngineDataArrowExt as _,
};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{error::Result, storage::Location};

use crate::{engine, partition_values::PartitionValues};

/// Explains why a file of a snapshot is missing.
pub const VACUUMED: &str =
    "does not exist; read a newer version if VACUUM has deleted it, or else restore the file";

/// A file as its `add` action describes it.
#[derive(Debug, Clone)]
pub struct LiveFile {
    pub uri: String,
    pub bytes: u64,
    pub modified_ms: i64,
    /// Includes deleted rows.
    pub rows: Option<u64>,
    pub partition_values: PartitionValues,
    pub deletion_vector: Option<DeletionVector>,
}

/// The descriptor of a deletion vector. It serializes as in the log.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeletionVector {
    pub storage_type: String,
    pub path_or_inline_dv: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<i32>,
    pub size_in_bytes: i32,
    pub cardinality: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FileStatistics {
    num_records: u64,
}

/// Returns the files whose partitions and statistics do not rule out `predicate`.
pub async fn list(
    table: &Location,
    snapshot: SnapshotRef,
    predicate: Option<PredicateRef>,
) -> Result<Vec<LiveFile>> {
    engine::run(table, move |engine| {
        let scan = snapshot.scan_builder().with_predicate(predicate).without_row_transforms().build()?;
        let mut files = Vec::new();
        for found in scan.scan_metadata(engine)? {
            let batch = found?.scan_files.apply_selection_vector()?.try_into_record_batch()?;
            files.extend(
                files_of(&batch).ok_or_else(|| KernelError::generic("an `add` action is malformed"))?,
            );
        }
        KernelResult::Ok(files)
    })
    .await
}

/// Reads rows of the kernel's `scan_row_schema`. The kernel's own visitor hides the deletion vectors.
fn files_of(batch: &RecordBatch) -> Option<Vec<LiveFile>> {
    let all = StructArray::from(batch.clone());
    let vectors = all.column_by_name("deletionVector")?.as_struct_opt()?;
    let constants = all.column_by_name("fileConstantValues")?.as_struct_opt()?;
    let partitions = constants.column_by_name("partitionValues")?.as_map_opt()?;
    let file = |row: usize| {
        let statistics =
            text(&all, "stats", row).and_then(|json| serde_json::from_str::<FileStatistics>(json).ok());
        let entries = partitions.value(row);
        let (names, values) =
            (entries.column(0).as_string_opt::<i32>()?, entries.column(1).as_string_opt::<i32>()?);
        let entries =
            names.iter().zip(values).map(|(name, value)| Some((name?.to_owned(), value.map(str::to_owned))));
        Some(LiveFile {
            uri: text(&all, "path", row)?.to_owned(),
            bytes: long(&all, "size", row)?.try_into().ok()?,
            modified_ms: long(&all, "modificationTime", row).unwrap_or_default(),
            rows: statistics.map(|statistics| statistics.num_records),
            partition_values: entries.collect::<Option<_>>()?,
            deletion_vector: if vectors.is_valid(row) { Some(deletion_vector(vectors, row)?) } else { None },
        })
    };
    (0..batch.num_rows()).map(file).collect()
}

fn deletion_vector(vectors: &StructArray, row: usize) -> Option<DeletionVector> {
    let integer = |name| Some(valid(vectors, name, row)?.as_primitive_opt::<Int32Type>()?.value(row));
    Some(DeletionVector {
        storage_type: text(vectors, "storageType", row)?.to_owned(),
        path_or_inline_dv: text(vectors, "pathOrInlineDv", row)?.to_owned(),
        offset: integer("offset"),
        size_in_bytes: integer("sizeInBytes")?,
        cardinality: long(vectors, "cardinality", row)?,
    })
}

fn valid<'a>(rows: &'a StructArray, name: &str, row: usize) -> Option<&'a dyn Array> {
    rows.column_by_name(name).map(AsRef::as_ref).filter(|column| column.is_valid(row))
}

fn text<'a>(rows: &'a StructArray, name: &str, row: usize) -> Option<&'a str> {
    Some(valid(rows, name, row)?.as_string_opt::<i32>()?.value(row))
}

fn long(rows: &StructArray, name: &str, row: usize) -> Option<i64> {
    Some(valid(rows, name, row)?.as_primitive_opt::<Int64Type>()?.value(row))
}
