//! Describes the columns and the files of a scan, as the metadata of Hive, Iceberg or Delta lists them.

use std::{collections::BTreeMap, sync::Arc};

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::{common::ScalarValue, datasource::listing::PartitionedFile};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::FileStatus,
};
use thalweg_formats::{
    FileFormat,
    schema::{ColumnMapping, MappedField},
};
use thalweg_graph::table::Column;
use thalweg_plan::sql_type;

use crate::files::object_meta;

/// The columns of a scan, which are the same for all its files.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ScanColumns {
    /// The columns that a projection refers to, followed by those that only equality deletes need.
    pub columns: Vec<Column>,
    pub mapping: ColumnMapping,
    /// The `BIGINT` column that holds each row's position in its file.
    pub position: Option<String>,
}

/// The format and the constant columns that several files of a table share.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLayout {
    pub format: FileFormat,
    /// The options of the format, as a `filesystem` table has them.
    pub options: BTreeMap<String, String>,
    /// The columns whose values come from the table's metadata, such as partition columns.
    pub constants: Vec<String>,
}

/// A file to scan.
#[derive(Debug, Clone)]
pub struct DataFile {
    /// Not percent-encoded.
    pub url: String,
    pub bytes: u64,
    /// Tells the cache of footers that a file was replaced.
    pub modified_ms: i64,
    /// The file's `listed_tag`. With it, a scan fails if the file is replaced. Immutable files have none.
    pub e_tag: Option<String>,
    /// The exact number of rows, including deleted ones.
    pub rows: Option<u64>,
    pub layout: Arc<FileLayout>,
    /// The values of the layout's constant columns.
    pub constants: Vec<ScalarValue>,
    /// Tells the connector's [`LoadDeletes`](super::LoadDeletes) where the file's deletes are, if it has any.
    pub deletes: Option<String>,
}

impl ScanColumns {
    pub(super) fn schema(&self) -> Result<SchemaRef> {
        sql_type::schema(&self.columns).map(Arc::new).map_err(|error| Error::Invalid(error.message))
    }

    /// Returns the indices of the columns that are read from the files of a layout.
    pub(super) fn stored(&self, layout: &FileLayout) -> Vec<usize> {
        let is_given =
            |name: &String| layout.constants.contains(name) || self.position.as_ref() == Some(name);
        (0..self.columns.len()).filter(|index| !is_given(&self.columns[*index].name)).collect()
    }

    /// Returns the mapping of the column at `index`, if the column has a default value.
    pub(super) fn with_default(&self, index: usize) -> Option<&MappedField> {
        let ColumnMapping::ByField(fields) = &self.mapping else { return None };
        fields.iter().find(|field| field.default.is_some() && field.name == self.columns[index].name)
    }
}

impl DataFile {
    /// Describes a file without constants and deletes.
    pub fn new(url: String, bytes: u64, layout: &Arc<FileLayout>) -> Self {
        let layout = Arc::clone(layout);
        Self {
            url,
            bytes,
            modified_ms: 0,
            e_tag: None,
            rows: None,
            layout,
            constants: Vec::new(),
            deletes: None,
        }
    }

    /// Gives the constants the types of their columns.
    pub(super) fn cast_constants(&mut self, schema: &Schema) -> Result<()> {
        if self.constants.len() != self.layout.constants.len() {
            return Err(Error::Internal(format!("`{}` lacks the values of its constant columns", self.url)));
        }
        for (value, name) in self.constants.iter_mut().zip(&self.layout.constants) {
            let field = schema.field_with_name(name).map_err(|error| Error::Rows(error.into()))?;
            if value.data_type() != *field.data_type() {
                *value = value.cast_to(field.data_type())?;
            }
        }
        Ok(())
    }

    /// Describes the file for DataFusion. `path` is its path within its file system.
    pub(super) fn partitioned(&self, path: String) -> Result<PartitionedFile> {
        let e_tag = Some(self.e_tag.clone().unwrap_or_default());
        let status =
            FileStatus { path, is_dir: false, bytes: self.bytes, modified_ms: self.modified_ms, e_tag };
        Ok(PartitionedFile::new_from_meta(object_meta(&status)?)
            .with_partition_values(self.constants.clone()))
    }
}

pub(super) fn project(schema: &Schema, columns: &[usize]) -> Result<SchemaRef> {
    schema.project(columns).map(Arc::new).map_err(|error| Error::Rows(error.into()))
}
