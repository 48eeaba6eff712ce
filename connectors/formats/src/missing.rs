//! Looks for missing columns in CSV, JSON, Avro and ORC files during planning.
//!
//! Most readers warn too, but on a cluster they do so in a worker's log, where nobody looks.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use futures::{StreamExt as _, stream};
use thalweg_connector_core::{error::Result, options::TableOptions};

use crate::{
    FileFormat, avro,
    blocks::HEAD_BYTES,
    csv::CsvDecoder,
    json::{JsonOptions, JsonSample},
    options::HIVE_SERDE,
    orc, sample, schema,
    text::{self, TextRange},
};

/// The most files that planning opens. They are opened all at once.
pub const FILES_MAX: usize = 32;

/// Warns of the columns `wanted` of `table` that would be read as NULL.
pub async fn warn(
    format: FileFormat,
    options: TableOptions<'_>,
    files: Vec<TextRange>,
    table: &Schema,
    wanted: &SchemaRef,
) {
    let Some((url, names)) = find(format, options, files, table, wanted).await else { return };
    match format {
        FileFormat::Json => tracing::warn!(
            "the first objects of `{url}` lack {}; a missing field is read as NULL",
            schema::listed(names.iter())
        ),
        _ => schema::warn_missing(&url, &names),
    }
}

/// Returns the first file that lacks some of the columns `wanted` of `table`, with their names. Files that
/// cannot be read are left for the readers to report.
pub(super) async fn find(
    format: FileFormat,
    options: TableOptions<'_>,
    files: Vec<TextRange>,
    table: &Schema,
    wanted: &SchemaRef,
) -> Option<(String, Vec<String>)> {
    if format == FileFormat::Json {
        return in_json(JsonOptions::of(options), &files, wanted).await;
    }
    let check = |file: TextRange| async move {
        (file.url.clone(), in_file(format, options, file, table, wanted).await.unwrap_or_default())
    };
    let checked: Vec<_> = stream::iter(files).map(check).buffered(FILES_MAX).collect().await;
    checked.into_iter().find(|(_, missing)| !missing.is_empty())
}

/// Objects often omit their NULLs, so a field is missing only if the start of no file has it. Usually the
/// first file has them all, and no other is opened.
async fn in_json(
    options: JsonOptions,
    files: &[TextRange],
    wanted: &Schema,
) -> Option<(String, Vec<String>)> {
    if options.fail_on_missing_field {
        return None;
    }
    let (mut seen, mut found) = (JsonSample::default(), None);
    for file in files {
        sample::add_file(&mut seen, file, HEAD_BYTES, options.ignore_parse_errors).await.ok()?;
        let missing = seen.missing(wanted.fields());
        if missing.is_empty() {
            return None;
        }
        found = Some((file.url.clone(), missing));
    }
    found
}

async fn in_file(
    format: FileFormat,
    options: TableOptions<'_>,
    file: TextRange,
    table: &Schema,
    wanted: &SchemaRef,
) -> Result<Vec<String>> {
    match format {
        FileFormat::Orc => {
            orc::missing_columns(file.into(), table, wanted, options.is_set(HIVE_SERDE.name)).await
        }
        FileFormat::Avro => avro::missing_columns(file, table, Arc::clone(wanted)).await,
        FileFormat::Csv if options.is_set("csv.header") => {
            let is_wanted = |index: &usize| wanted.fields().find(table.field(*index).name()).is_some();
            let projection: Vec<usize> = (0..table.fields().len()).filter(is_wanted).collect();
            text::missing_columns(file, Box::new(CsvDecoder::of(options, table, &projection)?)).await
        }
        _ => Ok(Vec::new()),
    }
}
