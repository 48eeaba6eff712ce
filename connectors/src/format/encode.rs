//! Encodes batches as Parquet, CSV or JSON for sinks. Encoders do no I/O: the caller takes the bytes and
//! writes them.

use arrow::{
    array::RecordBatch,
    csv::{QuoteStyle, WriterBuilder as CsvWriterBuilder},
    datatypes::SchemaRef,
    json::{LineDelimitedWriter, WriterBuilder as JsonWriterBuilder, writer::LineDelimited},
};
use bytes::Bytes;
use datafusion::parquet::{
    arrow::ArrowWriter,
    basic::{Compression, GzipLevel, ZstdLevel},
    errors::ParquetError,
    file::properties::{WriterProperties, WriterVersion},
};
use thalweg_graph::options::MemorySize;

use super::{FileFormat, csv::CsvOptions};
use crate::{
    error::{Error, Result},
    options::TableOptions,
};

/// The default `parquet.block.size`. It is small enough for a worker to buffer several row groups, and large
/// enough for efficient column reads.
const ROW_GROUP_BYTES: u64 = 64 << 20;

/// Encodes batches into the bytes of one file.
pub trait EncodeFile: Send {
    /// Encodes a batch into the internal buffer.
    fn write(&mut self, batch: &RecordBatch) -> Result<()>;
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

struct ParquetEncoder {
    writer: ArrowWriter<Vec<u8>>,
}

impl ParquetEncoder {
    fn new(options: TableOptions<'_>, schema: &SchemaRef) -> Result<Self> {
        let MemorySize(block) = options.value("parquet.block.size").unwrap_or(MemorySize(ROW_GROUP_BYTES));
        let mut properties = WriterProperties::builder()
            .set_writer_version(WriterVersion::PARQUET_1_0)
            .set_created_by(concat!("thalweg version ", env!("CARGO_PKG_VERSION")).to_owned())
            .set_compression(compression(options.text("parquet.compression").unwrap_or("snappy"))?)
            .set_dictionary_enabled(options.value("parquet.enable.dictionary").unwrap_or(true))
            .set_bloom_filter_enabled(options.is_set("parquet.bloom.filter.enabled"))
            .set_max_row_group_bytes(Some(block.max(1) as usize));
        if let Some(rows) = options.value::<u64>("parquet.row-group.rows") {
            properties = properties.set_max_row_group_row_count(Some(rows.max(1) as usize));
        }
        if let Some(MemorySize(page)) = options.value("parquet.page.size") {
            properties = properties.set_data_page_size_limit(page.max(1) as usize);
        }
        let writer = ArrowWriter::try_new(Vec::new(), schema.clone(), Some(properties.build()));
        Ok(Self { writer: writer.map_err(unwritable)? })
    }
}

fn unwritable(error: ParquetError) -> Error {
    Error::Rows(error.into())
}

fn compression(name: &str) -> Result<Compression> {
    match name.to_ascii_lowercase().as_str() {
        "uncompressed" | "none" => Ok(Compression::UNCOMPRESSED),
        "snappy" => Ok(Compression::SNAPPY),
        "gzip" => Ok(Compression::GZIP(GzipLevel::default())),
        "zstd" => Ok(Compression::ZSTD(ZstdLevel::default())),
        "lz4" | "lz4_raw" => Ok(Compression::LZ4_RAW),
        other => Err(Error::InvalidOption(format!("option `parquet.compression` cannot be `{other}`"))),
    }
}

impl EncodeFile for ParquetEncoder {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        self.writer.write(batch).map_err(unwritable)
    }

    fn take(&mut self) -> Bytes {
        std::mem::take(self.writer.inner_mut()).into()
    }

    fn held_bytes(&self) -> usize {
        self.writer.memory_size() + self.writer.inner().len()
    }

    fn finish(mut self: Box<Self>) -> Result<Bytes> {
        self.writer.finish().map_err(unwritable)?;
        Ok(self.take())
    }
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
