//! Writes the positions that `DELETE`, `UPDATE` and `MERGE` remove, as one position delete file for each data
//! file. The commit gives a delete file the partition of its data file.

use std::sync::Arc;

use arrow::array::{Int64Array, RecordBatch};
use datafusion::common::ScalarValue;
use roaring::RoaringTreemap;
use thalweg_connector_core::error::{Error, Result};
use thalweg_files::data_files::ParquetFile;

use super::files::{describe, file_settings};
use crate::{
    manifest::entry::{ContentFile, DELETE_PATH_ID, FileContent},
    position_deletes,
    spec::sql_types::arrow_schema,
    table::Table,
};

const BATCH_ROWS: usize = 8192;

/// Writes the delete file of one data file.
pub async fn write_position_deletes(
    table: &Table,
    data_file: String,
    positions: &RoaringTreemap,
) -> Result<ContentFile> {
    let (metadata, fields) = (table.metadata(), position_deletes::fields());
    let url = format!("{}/deletes-{}.parquet", metadata.data_folder(), uuid::Uuid::new_v4());
    let mut file = ParquetFile::new(table.storage.locate(&url)?, &file_settings(metadata, &fields)?)?;
    let (schema, path) = (arrow_schema(&fields)?, ScalarValue::Utf8View(Some(data_file.clone())));
    let mut rest = positions.iter();
    loop {
        let some =
            Int64Array::from_iter_values(rest.by_ref().take(BATCH_ROWS).map(|position| position as i64));
        if some.is_empty() {
            break;
        }
        let batch = RecordBatch::try_new(
            Arc::clone(&schema),
            vec![path.to_array_of_size(some.len())?, Arc::new(some)],
        );
        file.write(&batch.map_err(|error| Error::Rows(error.into()))?).await?;
    }
    let template = ContentFile { content: FileContent::PositionDeletes, ..ContentFile::default() };
    let mut described = describe(metadata, &file.close().await?, url, template);
    // Readers that predate `referenced_data_file` go by these bounds.
    described.metrics.lower_bounds = vec![(DELETE_PATH_ID, data_file.clone().into_bytes())];
    described.metrics.upper_bounds = described.metrics.lower_bounds.clone();
    Ok(ContentFile { referenced_file: Some(data_file), ..described })
}
