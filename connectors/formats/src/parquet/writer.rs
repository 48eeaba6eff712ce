//! Encodes batches as one Parquet file in memory, from which the caller takes the finished row groups.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray, RecordBatch},
    datatypes::{DataType, FieldRef, Float32Type, Float64Type, Schema, SchemaRef},
};
use bytes::Bytes;
use parquet::{
    arrow::arrow_writer::ArrowWriterOptions,
    basic::{Compression, GzipLevel, ZstdLevel},
    errors::ParquetError,
    file::{
        FOOTER_SIZE,
        metadata::{FooterTail, KeyValue, ParquetMetaData, ParquetMetaDataWriter},
        properties::{WriterProperties, WriterVersion},
    },
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};
use thalweg_graph::options::MemorySize;

use super::{
    bounds, decimals,
    encoding::FileWriter,
    int96,
    metrics::{self, ColumnMetrics},
    origin,
    time::WriteTime,
};
use crate::{
    encode_file::EncodeFile,
    options::{HIVE_SERDE, PARQUET_COMPRESSION_LEVEL},
    rebase::SPARK_VERSION,
    schema,
};

/// The default `parquet.block.size`. It is small enough for a worker to buffer several row groups, and large
/// enough for efficient column reads.
const ROW_GROUP_BYTES: u64 = 64 << 20;

/// What the footer of a written file says.
pub struct FileMetrics {
    pub row_group_offsets: Vec<i64>,
    pub columns: Vec<ColumnMetrics>,
}

/// The encoder of the `parquet` format.
pub struct ParquetEncoder {
    writer: FileWriter,
    time: WriteTime,
    /// The columns with their timestamps as they are stored.
    stored: SchemaRef,
    has_nan: bool,
    /// Whether early INT96 values are moved to the Julian calendar.
    rebases: bool,
    has_rebased: bool,
}

impl ParquetEncoder {
    /// Starts a file with the table's `parquet.*` options.
    pub fn new(options: TableOptions<'_>, schema: &SchemaRef) -> Result<Self> {
        Self::start(options, schema, true)
    }

    /// Like [`Self::new`], for a table whose types are in its own metadata. The footer gets no Arrow schema.
    pub fn of_table_format(options: TableOptions<'_>, schema: &SchemaRef) -> Result<Self> {
        Self::start(options, schema, false)
    }

    fn start(options: TableOptions<'_>, schema: &SchemaRef, has_arrow_schema: bool) -> Result<Self> {
        let time = WriteTime::of(options);
        let fields =
            schema.fields().iter().map(|field| schema::map_leaves(field, &|leaf| time.stored_type(leaf)));
        let stored = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let mut settings = ArrowWriterOptions::new()
            .with_properties(properties(options, time)?)
            .with_skip_arrow_metadata(time.is_int96 || !has_arrow_schema);
        if options.is_set("parquet.write.fixed-length-decimals") {
            settings = settings.with_parquet_schema(decimals::of_fixed_length(&stored).map_err(unwritable)?);
        }
        let writer = FileWriter::new(Arc::clone(&stored), settings);
        let rebases = options.is_set(HIVE_SERDE.name) && has_type(stored.fields(), &int96::BYTES);
        Ok(Self {
            writer: writer.map_err(unwritable)?,
            time,
            stored,
            has_nan: false,
            rebases,
            has_rebased: false,
        })
    }

    /// Ends the file, and returns its remaining bytes with what a table format records of it.
    pub fn finish_with_metrics(mut self) -> Result<(Vec<Bytes>, FileMetrics)> {
        let (pieces, footer) = self.end()?;
        let starts = footer.row_groups().iter().filter_map(|group| group.columns().first());
        let row_group_offsets = starts.map(|chunk| chunk.byte_range().0 as i64).collect();
        Ok((
            pieces,
            FileMetrics { row_group_offsets, columns: metrics::of(&footer, &self.stored, self.has_nan) },
        ))
    }

    fn end(&mut self) -> Result<(Vec<Bytes>, ParquetMetaData)> {
        self.flush()?;
        let mut pieces = self.writer.take();
        let keys = self.footer_keys();
        let footer = self.writer.finish(keys).map_err(unwritable)?;
        let mut tail = self.writer.take().concat();
        if self.time.is_int96 || self.has_nan {
            self.amend_footer(&mut tail, &footer).map_err(unwritable)?;
        }
        pieces.push(tail.into());
        Ok((pieces, footer))
    }

    fn footer_keys(&self) -> Vec<KeyValue> {
        let zone = self.time.int96_zone();
        let keys = [
            (origin::NO_NAN, (!self.has_nan).then_some("true")),
            (origin::INSTANTS, self.time.zone.map(|_| "true")),
            (
                origin::GREGORIAN,
                (self.time.is_int96 || has_type(self.stored.fields(), &DataType::Date32)).then_some("true"),
            ),
            (origin::ZONE, zone.as_deref()),
            (origin::JAVA_OFFSETS, zone.as_ref().map(|_| "false")),
            (origin::JULIAN_INT96, self.has_rebased.then_some("")),
            // Spark looks for the key above only in a file that names one of its versions.
            (SPARK_VERSION, self.has_rebased.then_some("3.2.1")),
            ("org.apache.spark.timeZone", self.has_rebased.then_some("UTC")),
        ];
        keys.into_iter()
            .filter_map(|(key, value)| Some(KeyValue::new(key.to_owned(), value?.to_owned())))
            .collect()
    }

    fn write_stored(&mut self, batch: &RecordBatch) -> Result<()> {
        if self.rebases
            && let Some(rebased) = int96::to_julian(batch).map_err(|error| Error::Rows(error.into()))?
        {
            self.has_rebased = true;
            return self.writer.write(&rebased).map_err(unwritable);
        }
        self.writer.write(batch).map_err(unwritable)
    }

    /// Replaces the footer at the end of `tail`.
    fn amend_footer(&self, tail: &mut Vec<u8>, footer: &ParquetMetaData) -> Result<(), ParquetError> {
        let end = tail.len() - FOOTER_SIZE;
        tail.truncate(end - FooterTail::try_from(&tail[end..])?.metadata_length());
        let mut footer = Arc::new(match self.time.is_int96 {
            true => int96::from_bytes(footer)?,
            // The page indexes are written already.
            false => ParquetMetaData::new(footer.file_metadata().clone(), footer.row_groups().to_vec()),
        });
        // Bounds leave NaN out, so Spark would skip the rows in which it is greater than a number.
        if self.has_nan {
            footer = bounds::vetted(footer)?;
        }
        ParquetMetaDataWriter::new(tail, &footer).finish()
    }
}

impl EncodeFile for ParquetEncoder {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        self.has_nan = self.has_nan || batch.columns().iter().any(has_nan);
        if batch.schema_ref().fields() == self.stored.fields() {
            return self.write_stored(batch);
        }
        let stored = schema::convert_batch(batch, &self.stored, &|array, to| self.time.write(array, to));
        self.write_stored(&stored.map_err(|error| Error::Rows(error.into()))?)
    }

    fn flush(&mut self) -> Result<()> {
        self.writer.flush().map_err(unwritable)
    }

    fn take(&mut self) -> Bytes {
        self.take_pieces().concat().into()
    }

    fn take_pieces(&mut self) -> Vec<Bytes> {
        self.writer.take()
    }

    fn held_bytes(&self) -> usize {
        self.writer.held_bytes()
    }

    fn finish(self: Box<Self>) -> Result<Bytes> {
        Ok(self.finish_pieces()?.concat().into())
    }

    fn finish_pieces(mut self: Box<Self>) -> Result<Vec<Bytes>> {
        Ok(self.end()?.0)
    }
}

fn has_type(fields: &[FieldRef], leaf: &DataType) -> bool {
    fields
        .iter()
        .any(|field| field.data_type() == leaf || has_type(schema::children(field.data_type()), leaf))
}

/// May also find a NaN under a NULL, which only costs some pruning.
fn has_nan(array: &ArrayRef) -> bool {
    match array.data_type() {
        DataType::Float32 => array.as_primitive::<Float32Type>().values().iter().any(|value| value.is_nan()),
        DataType::Float64 => array.as_primitive::<Float64Type>().values().iter().any(|value| value.is_nan()),
        DataType::Struct(_) => array.as_struct().columns().iter().any(has_nan),
        _ => false,
    }
}

fn properties(options: TableOptions<'_>, time: WriteTime) -> Result<WriterProperties> {
    let MemorySize(block) = options.value("parquet.block.size").unwrap_or(MemorySize(ROW_GROUP_BYTES));
    let writer = if time.int96_zone().is_some() { origin::THALWEG_FOR_HIVE } else { origin::THALWEG };
    let mut properties = WriterProperties::builder()
        .set_writer_version(WriterVersion::PARQUET_1_0)
        .set_created_by(format!("{writer} {}", env!("CARGO_PKG_VERSION")))
        .set_compression(compression(options)?)
        .set_dictionary_enabled(options.value("parquet.enable.dictionary").unwrap_or(true))
        .set_bloom_filter_enabled(options.is_set("parquet.bloom.filter.enabled"))
        .set_max_row_group_bytes(Some(block.max(1) as usize));
    if let Some(rows) = options.value::<u64>("parquet.row-group.rows") {
        properties = properties.set_max_row_group_row_count(Some(rows.max(1) as usize));
    }
    if let Some(MemorySize(page)) = options.value("parquet.page.size") {
        properties = properties.set_data_page_size_limit(page.max(1) as usize);
    }
    Ok(properties.build())
}

fn unwritable(error: ParquetError) -> Error {
    Error::Rows(error.into())
}

fn compression(options: TableOptions<'_>) -> Result<Compression> {
    let name = options.text("parquet.compression").unwrap_or("snappy");
    let level =
        options.value::<u64>(PARQUET_COMPRESSION_LEVEL).map(|level| u8::try_from(level).unwrap_or(u8::MAX));
    let invalid = |error: ParquetError| {
        Error::InvalidOption(format!("`{name}` has no such compression level: {error}"))
    };
    match name.to_ascii_lowercase().as_str() {
        "uncompressed" | "none" => Ok(Compression::UNCOMPRESSED),
        "snappy" => Ok(Compression::SNAPPY),
        "gzip" => {
            let level = level.map(|level| GzipLevel::try_new(level.into())).transpose().map_err(invalid)?;
            Ok(Compression::GZIP(level.unwrap_or_default()))
        }
        "zstd" => {
            let level = level.map(|level| ZstdLevel::try_new(level.into())).transpose().map_err(invalid)?;
            Ok(Compression::ZSTD(level.unwrap_or_default()))
        }
        "lz4" | "lz4_raw" => Ok(Compression::LZ4_RAW),
        other => Err(Error::InvalidOption(format!("option `parquet.compression` cannot be `{other}`"))),
    }
}
