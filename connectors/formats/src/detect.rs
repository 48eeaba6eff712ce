//! Chooses the format and its options for files that no table declares, from their names and first bytes.

use std::collections::BTreeMap;

use futures::{StreamExt as _, stream};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use crate::{
    FileFormat,
    blocks::{Blocks, DamagePolicy, HEAD_BYTES, TextRange},
    compression::Compression,
    csv::{Dialect, FirstRow, SKIP_ROWS},
    infer::FILES_MAX,
    malformed, sequence_file,
};

/// Returns the options that `given` lacks to read `files`, which must not be empty. Fails if the files need
/// different ones.
pub async fn options(files: &[TextRange], given: TableOptions<'_>) -> Result<BTreeMap<String, String>> {
    let format = match given.text("format") {
        Some(name) => FileFormat::parse(name)?,
        None => format_of(files).await?,
    };
    let mut options = vec![("format", format.name().to_owned())];
    if format == FileFormat::Csv {
        options.extend(csv_options(files, given).await?);
    }
    let missing = options.into_iter().filter(|(name, _)| !given.contains_key(*name));
    Ok(missing.map(|(name, value)| (name.to_owned(), value)).collect())
}

async fn format_of(files: &[TextRange]) -> Result<FileFormat> {
    let first = &files[0];
    let named = format_by_name(&first.url);
    if let Some(other) = files.iter().find(|file| format_by_name(&file.url) != named) {
        return Err(Error::Invalid(format!(
            "`{}` and `{}` are different kinds of files; choose one kind with a pattern such as `*.{}`, or set \
             `format` in an OPTIONS hint",
            first.url,
            other.url,
            extension(if named.is_some() { &first.url } else { &other.url })
        )));
    }
    match named {
        Some(format) => Ok(format),
        // Flume gives a SequenceFile the extension of the codec within it.
        None if sequence_file::is_signature(&first.fetch(0..first.file_bytes.min(4)).await?) => {
            Ok(FileFormat::SequenceFile)
        }
        None => Ok(format_by_content(&head(first).await?)),
    }
}

/// Returns the file's extension, with that of its compression if it has one: `csv.gz`.
fn extension(url: &str) -> &str {
    let name = url.rsplit('/').next().unwrap_or(url);
    let parts = if Compression::of(name) == Compression::None { 1 } else { 2 };
    name.rmatch_indices('.').nth(parts - 1).map_or("", |(dot, _)| &name[dot + 1..])
}

/// Returns the format that a file's extension names.
pub fn format_by_name(url: &str) -> Option<FileFormat> {
    match extension(url).split('.').next()?.to_ascii_lowercase().as_str() {
        "parquet" | "parq" | "pq" => Some(FileFormat::Parquet),
        "csv" | "tsv" | "tab" | "psv" => Some(FileFormat::Csv),
        "json" | "jsonl" | "ndjson" => Some(FileFormat::Json),
        "avro" => Some(FileFormat::Avro),
        "orc" => Some(FileFormat::Orc),
        "seq" => Some(FileFormat::SequenceFile),
        _ => None,
    }
}

/// Flink and Hive write files without an extension.
fn format_by_content(head: &[u8]) -> FileFormat {
    let is_binary = || head.iter().take(256).any(|byte| *byte == 0) || str::from_utf8(head).is_err();
    let mut visible = head.iter().filter(|byte| !byte.is_ascii_whitespace());
    match (visible.next(), visible.next()) {
        _ if head.starts_with(b"PAR1") && is_binary() => FileFormat::Parquet,
        _ if head.starts_with(b"ORC") && is_binary() => FileFormat::Orc,
        _ if head.starts_with(b"Obj\x01") => FileFormat::Avro,
        (Some(b'{'), Some(b'"' | b'}')) | (Some(b'['), Some(b'{' | b']')) => FileFormat::Json,
        _ => FileFormat::Csv,
    }
}

/// Returns the file's first bytes, decompressed and without a byte order mark.
async fn head(file: &TextRange) -> Result<Vec<u8>> {
    Ok(Blocks::at_file_start(file, HEAD_BYTES, DamagePolicy::default()).await?.head().to_vec())
}

async fn csv_options(files: &[TextRange], given: TableOptions<'_>) -> Result<Vec<(&'static str, String)>> {
    let dialects = dialects(&files[..files.len().min(FILES_MAX)], given).await?;
    let Some((first_url, first)) = dialects.first() else { return Ok(Vec::new()) };
    for (url, other) in &dialects {
        if let Some((what, option)) = difference(first, other, given) {
            return Err(Error::Invalid(format!(
                "`{first_url}` and `{url}` seem to differ in {what}; read them separately, or set `{option}` in \
                 an OPTIONS hint"
            )));
        }
    }
    // A file that was not looked at would lose rows if it had no title.
    if first.skip_rows > 0 && files.len() > FILES_MAX && !given.contains_key(SKIP_ROWS) {
        return Err(Error::Invalid(format!(
            "`{first_url}` has a title above its header; if all files do, set `{SKIP_ROWS}` to `{}` in an \
             OPTIONS hint",
            first.skip_rows
        )));
    }
    let delimiter = match first.delimiter {
        b'\t' => "\\t".to_owned(),
        control if control.is_ascii_control() => format!("\\u{control:04x}"),
        visible => char::from(visible).to_string(),
    };
    if matches!(first.first_row, FirstRow::Words(_)) && !given.contains_key("csv.header") {
        tracing::warn!(
            "`{first_url}` holds only words, and its first row is taken as the header; if it is data, set \
             `csv.header` to `false` in an OPTIONS hint"
        );
    }
    let header = first.first_row != FirstRow::Values;
    let mut options = vec![("csv.field-delimiter", delimiter), ("csv.header", header.to_string())];
    options.extend((first.skip_rows > 0).then(|| (SKIP_ROWS, first.skip_rows.to_string())));
    Ok(options)
}

/// Returns the URL and the dialect of each file that has records.
async fn dialects(files: &[TextRange], given: TableOptions<'_>) -> Result<Vec<(String, Dialect)>> {
    let reads: Vec<_> = files.iter().map(head).collect();
    let heads: Vec<_> = stream::iter(reads).buffered(FILES_MAX).collect().await;
    let mut dialects = Vec::new();
    for (file, head) in files.iter().zip(heads) {
        let head = match head {
            // The scan reports the file.
            Err(Error::DamagedFile { .. }) if malformed::is_tolerated(FileFormat::Csv, given) => continue,
            head => head?,
        };
        let text = String::from_utf8_lossy(&head);
        let may_be_cut = 2 * head.len() as u64 > HEAD_BYTES;
        let lines = text.rfind(['\n', '\r']).filter(|_| may_be_cut).map_or(&*text, |end| &text[..end]);
        dialects.extend(Dialect::of(lines, given).map(|dialect| (file.url.clone(), dialect)));
    }
    Ok(dialects)
}

/// Returns what keeps two files from being read alike, and the option that would settle it.
fn difference(
    one: &Dialect,
    other: &Dialect,
    given: TableOptions<'_>,
) -> Option<(&'static str, &'static str)> {
    let have_like_first_rows = match (&one.first_row, &other.first_row) {
        // Headers would begin with the same word.
        (FirstRow::Words(one), FirstRow::Words(other)) => one.eq_ignore_ascii_case(other),
        (one, other) => (*one == FirstRow::Values) == (*other == FirstRow::Values),
    };
    if one.delimiter != other.delimiter {
        Some(("their delimiter", "csv.field-delimiter"))
    } else if one.skip_rows != other.skip_rows {
        Some(("the rows above their header", SKIP_ROWS))
    } else if !have_like_first_rows && !given.contains_key("csv.header") {
        Some(("whether their first row is a header", "csv.header"))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_gives_the_format_behind_any_compression() {
        for (name, format) in [
            ("/d/a.CSV", Some(FileFormat::Csv)),
            ("/d/a.b.tsv.gz", Some(FileFormat::Csv)),
            ("/d/a.ndjson.zst", Some(FileFormat::Json)),
            ("/d/part-0.snappy.parquet", Some(FileFormat::Parquet)),
            ("/d.csv/000000_0.gz", None),
            ("/d/csv", None),
        ] {
            assert_eq!(format_by_name(name), format, "{name}");
        }
    }

    #[test]
    fn text_that_only_begins_like_another_format_is_csv() {
        for head in ["ORCID,name\n", "PAR1,PAR2\n", "[id],[name]\n", "{a},b\n"] {
            assert_eq!(format_by_content(head.as_bytes()), FileFormat::Csv, "{head}");
        }
        assert_eq!(format_by_content(b" [\n {\"a\": 1}]"), FileFormat::Json);
        assert_eq!(format_by_content(b"ORC\x0a\x06\x00"), FileFormat::Orc);
    }
}
