//! Encodes batches as Parquet, CSV or JSON for sinks. Encoders do no I/O: the caller takes the bytes and
//! writes them.

use arrow::{
    array::RecordBatch,
    csv::{QuoteStyle, WriterBuilder as CsvWriterBuilder},
    datatypes::SchemaRef,
    json::{LineDelimitedWriter, WriterBuilder as JsonWriterBuilder, writer::LineDelimited},
};
use bytes::Bytes;

use super::{FileFormat, csv::CsvOptions, parquet::writer::ParquetEncoder};
use crate::{
    error::{Error, Result},
    options::TableOptions,
};

/// Encodes batches into the bytes of one file.
pub trait EncodeFile: Send {
    /// Encodes a batch into the internal buffer.
    fn write(&mut self, batch: &RecordBatch) -> Result<()>;
    /// Makes the buffered rows ready to be taken, as far as the format allows. Parquet ends its row group.
    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
    /// Takes the bytes that became ready since the last call.
    fn take(&mut self) -> Bytes;
    /// Returns the memory used by buffered rows and bytes.
    fn held_bytes(&self) -> usize;
    /// Returns the file's remaining bytes, including any footer.
    fn finish(self: Box<Self>) -> Result<Bytes>;
}

/// Creates an encoder for one file. Fails for a read-only format.
pub fn encoder(
    format: FileFormat,
    options: TableOptions<'_>,
    schema: &SchemaRef,
) -> Result<Box<dyn EncodeFile>> {
    match format {
        FileFormat::Parquet => Ok(Box::new(ParquetEncoder::new(options, schema)?)),
        FileFormat::Csv => {
            Ok(Box::new(CsvEncoder { options: CsvOptions::of(options), buffer: Vec::new(), is_empty: true }))
        }
        FileFormat::Json => Ok(Box::new(JsonEncoder {
            timestamp_format: json_timestamp_format(options, "json.timestamp-format.standard"),
            explicit_nulls: !options.is_set("json.encode.ignore-null-fields"),
            buffer: Vec::new(),
        })),
        FileFormat::Avro | FileFormat::Orc => Err(not_written(format)),
    }
}

/// Returns the error for writing a read-only format.
pub fn not_written(format: FileFormat) -> Error {
    Error::Unsupported(format!(
        "format `{}` can be read but not written; write `parquet`, `csv` or `json`",
        format.name()
    ))
}

fn rows(error: impl Into<datafusion::error::DataFusionError>) -> Error {
    Error::Rows(error.into())
}

struct CsvEncoder {
    options: CsvOptions,
    buffer: Vec<u8>,
    is_empty: bool,
}

impl EncodeFile for CsvEncoder {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let options = &self.options;
        let mut builder = CsvWriterBuilder::new()
            .with_header(options.header && self.is_empty)
            .with_delimiter(options.delimiter)
            .with_null(options.null_literal.clone().unwrap_or_default())
            .with_timestamp_format("%Y-%m-%d %H:%M:%S%.f".to_owned())
            .with_timestamp_tz_format("%Y-%m-%d %H:%M:%S%.fZ".to_owned());
        builder = match (options.quote, options.escape) {
            (None, _) => builder.with_quote_style(QuoteStyle::Never),
            (Some(quote), None) => builder.with_quote(quote),
            (Some(quote), Some(escape)) => {
                builder.with_quote(quote).with_escape(escape).with_double_quote(false)
            }
        };
        self.is_empty = false;
        builder.build(&mut self.buffer).write(batch).map_err(rows)
    }

    fn take(&mut self) -> Bytes {
        std::mem::take(&mut self.buffer).into()
    }

    fn held_bytes(&self) -> usize {
        self.buffer.len()
    }

    fn finish(self: Box<Self>) -> Result<Bytes> {
        Ok(self.buffer.into())
    }
}

/// Returns the chrono format that the option `name` selects: `SQL` (the default) or `ISO-8601`.
pub fn json_timestamp_format(options: TableOptions<'_>, name: &str) -> &'static str {
    let standard = options.text(name).unwrap_or("SQL");
    if standard.eq_ignore_ascii_case("SQL") { "%Y-%m-%d %H:%M:%S%.f" } else { "%Y-%m-%dT%H:%M:%S%.f" }
}

struct JsonEncoder {
    timestamp_format: &'static str,
    explicit_nulls: bool,
    buffer: Vec<u8>,
}

impl EncodeFile for JsonEncoder {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let mut writer: LineDelimitedWriter<_> = JsonWriterBuilder::new()
            .with_explicit_nulls(self.explicit_nulls)
            .with_timestamp_format(self.timestamp_format.to_owned())
            .with_timestamp_tz_format(format!("{}Z", self.timestamp_format))
            .build::<_, LineDelimited>(&mut self.buffer);
        writer.write(batch).map_err(rows)?;
        writer.finish().map_err(rows)
    }

    fn take(&mut self) -> Bytes {
        std::mem::take(&mut self.buffer).into()
    }

    fn held_bytes(&self) -> usize {
        self.buffer.len()
    }

    fn finish(self: Box<Self>) -> Result<Bytes> {
        Ok(self.buffer.into())
    }
}
