//! Scans a given list of files, for the tables of Hive, Iceberg and Delta.
//!
//! Parquet files become the same scan as those of a `filesystem` table. Files with deleted rows, and those of
//! the other formats, become splits that a [`FileReader`] reads in the task.

mod description;
mod size;
mod deletes;
mod reader;
mod split;
mod planning;

pub use thalweg_formats::schema::{ColumnMapping, MappedField};

pub use self::{
    deletes::{Deletes, LoadDeletes, RowFilter},
    description::{DataFile, FileLayout, ScanColumns},
    planning::FileScan,
    reader::{FileReader, FileRows},
    split::open_scan,
};
pub use crate::constant_filters::{is_on_columns, passing};
