//! Infers the schema of CSV, JSON, Avro and ORC files, for tables declared without columns.

use std::sync::Arc;

use arrow::datatypes::Schema;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::{ObjectMeta, ObjectStore};

use super::{
    FileFormat, avro,
    csv::{CsvOptions, CsvSample},
    json::JsonSample,
    orc,
    sample::{self, Sample},
    schema::Union,
    text::TextRange,
};
use crate::{
    error::{Error, Result},
    options::TableOptions,
};

/// The maximum number of files sampled, and of Avro headers fetched at once.
const FILES_MAX: usize = 16;

/// Infers the schemas of the first few files and merges them.
pub async fn infer(
    format: FileFormat,
    store: &Arc<dyn ObjectStore>,
    root: &str,
    files: Vec<ObjectMeta>,
    options: TableOptions<'_>,
) -> Result<Schema> {
    let whole = |meta: ObjectMeta| TextRange {
        store: Arc::clone(store),
        url: format!("{root}/{}", meta.location),
        location: meta.location,
        range: 0..meta.size,
        file_bytes: meta.size,
    };
    let files: Vec<TextRange> = files.into_iter().map(whole).collect();
    let first = &files[..files.len().min(FILES_MAX)];
    let skips_malformed = options.is_set(&format!("{}.ignore-parse-errors", format.name()));
    match (format, first) {
        (FileFormat::Csv, [file, ..]) if !options.is_set("csv.header") => Err(Error::Invalid(format!(
            "the columns of `{}` have no names; declare the table's columns, or set `csv.header` = `true` if \
             the first line names them",
            file.url
        ))),
        (FileFormat::Csv, _) => {
            of_text(&mut CsvSample::new(CsvOptions::of(options)), first, skips_malformed).await
        }
        (FileFormat::Json, _) => of_text(&mut JsonSample::default(), first, skips_malformed).await,
        (FileFormat::Avro, _) => of_avro(&files).await,
        _ => of_orc(first).await,
    }
}

async fn of_text(sample: &mut dyn Sample, files: &[TextRange], skips_malformed: bool) -> Result<Schema> {
    for file in files {
        sample::add_file(sample, file, skips_malformed).await?;
    }
    match (sample.columns(), files) {
        (columns, [file, ..]) if columns.is_empty() => Err(Error::Invalid(format!(
            "`{}` has no fields to take the columns from; declare the columns",
            file.url
        ))),
        (columns, _) => Ok(Schema::new(columns)),
    }
}

async fn of_avro(files: &[TextRange]) -> Result<Schema> {
    let headers: Vec<_> = files.iter().cloned().map(avro::read_schema).collect();
    let schemas: Vec<Schema> = stream::iter(headers).buffered(FILES_MAX).try_collect().await?;
    let mut union = Union::default();
    for (file, schema) in files.iter().zip(&schemas) {
        union.add(&file.url, schema)?;
    }
    Ok(union.finish())
}

async fn of_orc(files: &[TextRange]) -> Result<Schema> {
    let mut union = Union::default();
    for file in files {
        let TextRange { store, location, url, file_bytes, .. } = file.clone();
        union.add(&file.url, &orc::read_schema(orc::OrcFile { store, location, url, file_bytes }).await?)?;
    }
    Ok(union.finish())
}
