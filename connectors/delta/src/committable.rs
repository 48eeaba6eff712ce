//! The committable of a Delta writer. Checkpoints store it as JSON.

use arrow::datatypes::DataType;
use delta_kernel::SnapshotRef;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    committable,
    error::{Error, Result},
    writer::CommitOutcome,
};
use thalweg_formats::schema::can_read;
use thalweg_graph::table::{Column, Committable};
use thalweg_plan::sql_type;

use crate::{partition_values::PartitionValues, schema::TableSchema};

/// The files that a writer has completed since its previous committable.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NewFiles {
    pub transaction: Transaction,
    pub table: WrittenTable,
    /// The session's time zone, in which an overwrite reads partition values.
    pub zone: Option<String>,
    pub files: Vec<NewFile>,
}

/// The content of a `txn` action. Files are in the table if its log has this version or a later one for the
/// id.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Transaction {
    pub app_id: String,
    pub version: i64,
}

/// The table as the writer found it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WrittenTable {
    /// `None` if the table did not exist, as is `version`.
    pub id: Option<String>,
    pub version: Option<u64>,
    /// The columns and the partition columns have their physical names.
    pub columns: Vec<Column>,
    pub partition_columns: Vec<String>,
}

/// A data file that the log does not have yet.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NewFile {
    /// Relative to the table, and not encoded.
    pub path: String,
    pub partition_values: PartitionValues,
    pub bytes: u64,
    pub rows: u64,
    pub modified_ms: i64,
    pub statistics: String,
}

impl NewFiles {
    pub fn decode_all(committables: &[Committable]) -> Result<Vec<Self>> {
        committables.iter().map(committable::decode).collect()
    }

    /// Counts the files, rows and bytes of the committables.
    pub fn outcome(all: &[Self]) -> CommitOutcome {
        let files = || all.iter().flat_map(|new| &new.files);
        let (rows, bytes) = (files().map(|file| file.rows).sum(), files().map(|file| file.bytes).sum());
        CommitOutcome { files: files().count() as u64, rows, bytes }
    }
}

impl WrittenTable {
    /// `snapshot` is `None` if the table does not exist yet.
    pub fn new(snapshot: Option<&SnapshotRef>, schema: &TableSchema) -> Result<Self> {
        let id = snapshot.map(|snapshot| snapshot.table_configuration().metadata().id().to_owned());
        let version = snapshot.map(|snapshot| snapshot.version());
        let columns = sql_type::columns(&schema.physical).map_err(|error| Error::Invalid(error.message))?;
        let partition_columns =
            schema.partition_columns.iter().map(|index| columns[*index].name.clone()).collect();
        Ok(Self { id, version, columns, partition_columns })
    }

    /// Returns why the files that were written for this table do not fit the table as it is `now`, if they do
    /// not. Columns may have been added, dropped, renamed or widened.
    pub fn conflict(&self, now: &Self) -> Result<Option<&'static str>> {
        let row = |table: &Self| match sql_type::schema(&table.columns) {
            Ok(schema) => Ok(DataType::Struct(schema.fields)),
            Err(error) => Err(Error::Internal(error.message)),
        };
        let now_has = |column: &Column| now.columns.iter().find(|other| other.name == column.name);
        let fits = |column: &Column| {
            now_has(column).map_or(self.id.is_some(), |now| now.nullable || !column.nullable)
        };
        Ok(if self.id.is_some() && self.id != now.id {
            Some("it was deleted or replaced")
        } else if self.partition_columns != now.partition_columns {
            Some("its partition columns have changed")
        } else if !self.columns.iter().all(fits) || !can_read(&row(self)?, &row(now)?) {
            Some("its columns have changed")
        } else {
            None
        })
    }
}
