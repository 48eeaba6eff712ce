//! The rows of `DELETE`, `UPDATE` and `MERGE` in a table whose files never change, as in Iceberg.
//!
//! The scan tells each row's file and position. An ordinary sink then receives the positions to delete and
//! the rows to insert, and an update is both. Each batch has the table's columns, unless the statement only
//! deletes, and then [`FILE_COLUMN`], [`POSITION_COLUMN`] and [`INSERT_COLUMN`].

use arrow::{
    array::{AsArray as _, RecordBatch},
    compute::{filter_record_batch, is_not_null},
    error::ArrowError,
};
use thalweg_graph::table::SinkDescriptor;

/// The key of the `STRING` metadata column that identifies a row's file.
pub const FILE_KEY: &str = "_file";
/// The key of the `BIGINT` metadata column that holds a row's position in its file.
pub const POSITION_KEY: &str = "_pos";

/// The file of the row to delete, or NULL if there is none.
pub const FILE_COLUMN: &str = "$thalweg_file";
/// The position of the row to delete, or NULL if there is none.
pub const POSITION_COLUMN: &str = "$thalweg_position";
/// Whether the table's columns hold a row to insert.
pub const INSERT_COLUMN: &str = "$thalweg_insert";

/// The option that marks such a sink in a job graph. No user may set it.
pub const OPTION: &str = "$row-changes";

/// One batch of changes.
#[derive(Debug, Clone, PartialEq)]
pub struct Changes {
    /// The file and the position of each row to delete. No row occurs twice in a job.
    pub deleted: RecordBatch,
    /// The rows to insert, with the table's columns. `None` if the statement only deletes.
    pub inserted: Option<RecordBatch>,
}

/// Marks a sink as one that receives changes.
pub fn mark(sink: &mut SinkDescriptor) {
    sink.table.options.insert(OPTION.to_owned(), true.to_string());
}

/// Returns whether the sink receives changes instead of plain rows.
pub fn is_marked(sink: &SinkDescriptor) -> bool {
    sink.table.options.contains_key(OPTION)
}

/// Separates the deletes in a batch from its inserts.
pub fn split(batch: &RecordBatch) -> Result<Changes, ArrowError> {
    let schema = batch.schema();
    let (file, position) = (schema.index_of(FILE_COLUMN)?, schema.index_of(POSITION_COLUMN)?);
    let inserts = batch.column(schema.index_of(INSERT_COLUMN)?).as_boolean_opt();
    let inserts =
        inserts.ok_or_else(|| ArrowError::SchemaError(format!("`{INSERT_COLUMN}` is no BOOLEAN")))?;
    let deletes = is_not_null(batch.column(position))?;
    let inserted = || filter_record_batch(&batch.project(&Vec::from_iter(0..file))?, inserts);
    Ok(Changes {
        deleted: filter_record_batch(&batch.project(&[file, position])?, &deletes)?,
        inserted: (file > 0).then(inserted).transpose()?,
    })
}
