//! Infers the schema of files of every format but Parquet, for tables declared without columns.

use std::sync::Arc;

use arrow::datatypes::Schema;
use futures::{StreamExt as _, stream};
use object_store::{ObjectMeta, ObjectStore};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use crate::{
    FileFormat, avro,
    csv::{CsvOptions, CsvSample},
    hive_text,
    json::JsonSample,
    malformed, orc,
    sample::{self, Sample},
    schema::Union,
    sequence_file,
    text::TextRange,
};

/// The maximum number of text files sampled, and of stored schemas fetched at once.
pub(super) const FILES_MAX: usize = 16;
/// The number of bytes sampled from the start of each text file.
const SAMPLE_BYTES: u64 = 2 << 20;

/// Infers the files' schemas and merges them. Of CSV and JSON files, only the first few are read.
pub async fn infer(
    format: FileFormat,
    store: &Arc<dyn ObjectStore>,
    root: &str,
    files: Vec<ObjectMeta>,
    options: TableOptions<'_>,
) -> Result<Schema> {
    let files: Vec<_> = files.into_iter().map(|file| TextRange::whole(store, root, file)).collect();
    let first = &files[..files.len().min(FILES_MAX)];
    let skips_malformed = malformed::is_tolerated(format, options);
    match (format, first) {
        (FileFormat::Csv, [file, ..]) if !options.contains_key("csv.header") => Err(Error::Invalid(format!(
            "the columns of `{}` have no names; declare the table's columns, or set `csv.header` = `true` if \
             the first line names them",
            file.url
        ))),
        (_, [file, ..]) if format == FileFormat::HiveText || hive_text::is_in_sequence_file(options) => {
            Err(Error::Invalid(format!(
                "the columns of `{}` have no names; declare the table's columns",
                file.url
            )))
        }
        (FileFormat::Csv, _) => {
            let mut sample = CsvSample::new(CsvOptions::of(options));
            let schema = of_text(&mut sample, first, skips_malformed).await?;
            if let [file, others @ ..] = first {
                let others = if others.is_empty() { "" } else { " and the other files" };
                for warning in sample.warnings() {
                    tracing::warn!("in `{}`{others}, {warning}", file.url);
                }
            }
            Ok(schema)
        }
        (FileFormat::Json, _) => of_text(&mut JsonSample::default(), first, skips_malformed).await,
        _ => of_stored_schemas(format, files, skips_malformed).await,
    }
}

async fn of_text(sample: &mut dyn Sample, files: &[TextRange], skips_malformed: bool) -> Result<Schema> {
    for file in files {
        sample::add_file(sample, file, SAMPLE_BYTES, skips_malformed).await?;
    }
    match (sample.columns(), files) {
        (columns, [file, ..]) if columns.is_empty() => Err(Error::Invalid(format!(
            "`{}` has no fields to take the columns from; declare the columns",
            file.url
        ))),
        (columns, _) => Ok(Schema::new(columns)),
    }
}

async fn of_stored_schemas(
    format: FileFormat,
    files: Vec<TextRange>,
    skips_malformed: bool,
) -> Result<Schema> {
    let read = |file: TextRange| async move {
        let url = file.url.clone();
        let schema = match format {
            FileFormat::Avro => avro::read_schema(file).await,
            FileFormat::SequenceFile => sequence_file::read_schema(file).await,
            _ => orc::read_schema(file.into()).await,
        };
        schema.map(|schema| (url, schema))
    };
    let mut schemas = stream::iter(files).map(read).buffered(FILES_MAX);
    let mut union = Union::default();
    while let Some(read) = schemas.next().await {
        match read {
            Ok((url, schema)) => union.add(&url, &schema)?,
            Err(Error::DamagedFile { .. }) if skips_malformed => {}
            Err(error) => return Err(error),
        }
    }
    Ok(union.finish())
}
