//! What a manifest says about one data file or delete file.

use serde::{Deserialize, Serialize};

use crate::spec::partition::Partition;

/// The id of the column of a position delete file that names the data file.
pub const DELETE_PATH_ID: i32 = 2147483546;
/// The id of the column of a position delete file that has the row's position.
pub const DELETE_POSITION_ID: i32 = 2147483545;

/// A file, with the commit that added it.
#[derive(Debug, Clone, PartialEq)]
pub struct ManifestEntry {
    pub status: EntryStatus,
    /// The snapshot that added the file, or for [`EntryStatus::Deleted`] removed it.
    pub snapshot_id: i64,
    /// The age of the rows, which decides the deletes that apply. A compaction keeps it.
    pub sequence: i64,
    pub file_sequence: Option<i64>,
    pub file: ContentFile,
}

/// What the snapshot that wrote a manifest did to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryStatus {
    Existing = 0,
    Added = 1,
    Deleted = 2,
}

/// Whether a file has rows or deletes. The numbers are those of the specification.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileContent {
    #[default]
    Data = 0,
    PositionDeletes = 1,
    EqualityDeletes = 2,
}

/// A data file or a delete file. Staged output stores it as JSON.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ContentFile {
    pub content: FileContent,
    pub path: String,
    /// `PARQUET`, `ORC`, `AVRO` or `PUFFIN`.
    pub format: String,
    pub spec_id: i32,
    pub partition: Partition,
    pub rows: i64,
    pub bytes: i64,
    pub metrics: Metrics,
    pub split_offsets: Vec<i64>,
    pub equality_ids: Vec<i32>,
    pub sort_order_id: Option<i64>,
    /// The only data file whose positions are deleted.
    pub referenced_file: Option<String>,
    /// The offset and length of a deletion vector in its Puffin file.
    pub deletion_vector: Option<(u64, u64)>,
}

/// The statistics of a file's columns, by field id. Any of them may be missing.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Metrics {
    pub column_bytes: Vec<(i32, i64)>,
    pub values: Vec<(i32, i64)>,
    pub nulls: Vec<(i32, i64)>,
    pub nans: Vec<(i32, i64)>,
    pub lower_bounds: Vec<(i32, Vec<u8>)>,
    pub upper_bounds: Vec<(i32, Vec<u8>)>,
}

/// Returns one of the [`Metrics`] of a field.
pub fn metric<T>(by_field: &[(i32, T)], id: i32) -> Option<&T> {
    by_field.iter().find(|(own, _)| *own == id).map(|(_, value)| value)
}

impl ContentFile {
    /// Returns the data file to which all positions of a delete file refer, if that is known.
    pub fn target(&self) -> Option<&str> {
        self.referenced_file.as_deref().or_else(|| {
            let lower = metric(&self.metrics.lower_bounds, DELETE_PATH_ID)?;
            str::from_utf8(lower)
                .ok()
                .filter(|_| metric(&self.metrics.upper_bounds, DELETE_PATH_ID) == Some(lower))
        })
    }
}
