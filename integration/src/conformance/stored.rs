//! Reads `id` and `txt` for [`Subject::stored`](super::Subject::stored) from batches and Parquet files.

use std::{fs, path::Path};

use anyhow::Result;
use arrow::{
    array::{AsArray as _, RecordBatch},
    compute::cast,
    datatypes::{DataType, Int64Type},
};
use bytes::Bytes;
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;

/// Returns the rows of batches.
pub fn stored_in_batches(batches: &[RecordBatch]) -> Result<Vec<(i64, Option<String>)>> {
    let mut rows = Vec::new();
    for batch in batches {
        let texts = cast(&batch["txt"], &DataType::Utf8)?;
        let texts = texts.as_string::<i32>().iter().map(|text| text.map(str::to_owned));
        rows.extend(batch["id"].as_primitive::<Int64Type>().values().iter().copied().zip(texts));
    }
    Ok(rows)
}

/// Returns the rows of Parquet files.
pub fn stored_in_files(files: Vec<Bytes>) -> Result<Vec<(i64, Option<String>)>> {
    let mut batches = Vec::new();
    for file in files {
        for batch in ParquetRecordBatchReader::try_new(file, 1024)? {
            batches.push(batch?);
        }
    }
    stored_in_batches(&batches)
}

/// Returns the rows of a local directory's visible Parquet files.
pub fn stored_in_folder(folder: &Path) -> Result<Vec<(i64, Option<String>)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if !entry.file_name().to_string_lossy().starts_with(['.', '_']) {
            files.push(fs::read(entry.path())?.into());
        }
    }
    stored_in_files(files)
}
