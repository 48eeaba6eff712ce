//! Runs the suite of all connectors against local files.

mod lakes;

use std::fs;

use anyhow::Result;
use arrow::{
    array::AsArray as _,
    compute::cast,
    datatypes::{DataType, Int64Type},
};
use async_trait::async_trait;
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use tempfile::TempDir;
use thalweg_integration::conformance::{Capability, Subject};

struct ParquetFiles(TempDir);

#[async_trait]
impl Subject for ParquetFiles {
    async fn create(&self, name: &str) -> Result<String> {
        let folder = self.0.path().join(name);
        fs::create_dir(&folder)?;
        Ok(format!("'connector' = 'filesystem', 'format' = 'parquet', 'path' = '{}'", folder.display()))
    }

    async fn stored(&self, name: &str) -> Result<Vec<(i64, Option<String>)>> {
        let mut rows = Vec::new();
        for entry in fs::read_dir(self.0.path().join(name))? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(['.', '_']) {
                continue;
            }
            for batch in ParquetRecordBatchReader::try_new(fs::File::open(entry.path())?, 1024)? {
                let batch = batch?;
                let (ids, texts) =
                    (batch["id"].as_primitive::<Int64Type>(), cast(&batch["txt"], &DataType::Utf8)?);
                let texts = texts.as_string::<i32>().iter().map(|text| text.map(str::to_owned));
                rows.extend(ids.values().iter().copied().zip(texts));
            }
        }
        Ok(rows)
    }

    fn can(&self, capability: Capability) -> bool {
        capability != Capability::Upsert
    }
}

thalweg_integration::conformance_tests!(ParquetFiles(TempDir::new().unwrap()));
