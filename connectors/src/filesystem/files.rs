//! Lists a table's files together with their partition values and metadata column values.

use chrono::DateTime;
use object_store::{ObjectMeta, path::Path};
use thalweg_graph::table::TableDescriptor;

use super::{metadata, options::FilesystemOptions, partition};
use crate::{
    error::{Error, Result},
    file_system::{FileStatus, Location, listing},
};

/// A data file, with the values that all its rows share.
#[derive(Debug, Clone)]
pub struct TableFile {
    pub status: FileStatus,
    /// The partition values followed by the metadata values, as strings. `None` is NULL.
    pub constants: Vec<Option<String>>,
}

impl TableFile {
    /// Converts the file's metadata to the form that object stores use.
    pub fn object_meta(&self) -> Result<ObjectMeta> {
        let location = Path::parse(&self.status.path)
            .map_err(|error| Error::from_store("read", &self.status.path, error.into()))?;
        Ok(ObjectMeta {
            location,
            last_modified: DateTime::from_timestamp_millis(self.status.modified_ms).unwrap_or_default(),
            size: self.status.bytes,
            e_tag: None,
            version: None,
        })
    }
}

/// Lists the table's data files, skipping empty ones.
pub async fn list(
    location: &Location,
    options: &FilesystemOptions,
    table: &TableDescriptor,
) -> Result<Vec<TableFile>> {
    let files = listing::list_files(location).await?;
    let table_file = |status: FileStatus| {
        let name = &options.default_partition_name;
        let mut constants = partition::values_in_path(&status.path, &table.partition_keys, name)?;
        constants.extend(metadata::values(&table.metadata, &status)?);
        Ok(TableFile { status, constants })
    };
    files.into_iter().filter(|file| file.bytes > 0).map(table_file).collect()
}
