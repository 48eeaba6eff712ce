//! Writes one data file, and reports its size and its statistics.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::RecordBatch,
    datatypes::{DataType, Field, FieldRef, Schema, SchemaRef},
};
use datafusion::common::ScalarValue;
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
    storage::Location,
};
use thalweg_formats::{
    encode::EncodeFile as _,
    parquet::{
        metrics::ColumnMetrics,
        writer::{FileMetrics, ParquetEncoder},
    },
    schema,
};

use crate::sink::output::Output;

/// A smaller file is written at once when it is closed.
const BUFFER_BYTES: u64 = 256 << 10;

/// How a table's data files are written.
#[derive(Debug, Clone)]
pub struct FileSettings {
    /// The stored names and types, with `PARQUET:field_id` in the metadata of fields that have an id. Batches
    /// are converted to it by position, at every depth.
    pub schema: SchemaRef,
    /// The options of the format `parquet`.
    pub options: BTreeMap<String, String>,
}

/// A data file that is complete and durable.
#[derive(Debug, Clone)]
pub struct WrittenFile {
    pub location: Location,
    pub partition: Vec<ScalarValue>,
    pub bytes: u64,
    pub rows: u64,
    pub row_group_offsets: Vec<i64>,
    /// The statistics of each leaf column, in order.
    pub columns: Vec<ColumnMetrics>,
}

/// A data file that is being written.
pub struct ParquetFile {
    location: Location,
    schema: SchemaRef,
    encoder: ParquetEncoder,
    output: Output,
    rows: u64,
}

impl ParquetFile {
    /// Starts a file without touching the file system.
    pub fn new(location: Location, settings: &FileSettings) -> Result<Self> {
        let fields = settings.schema.fields().iter().map(|field| with_standard_names(field, field.name()));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        Ok(Self {
            encoder: ParquetEncoder::of_table_format(TableOptions(&settings.options), &schema)?,
            output: Output::new(Arc::clone(&location.file_system), location.path.clone(), None, BUFFER_BYTES),
            location,
            schema,
            rows: 0,
        })
    }

    /// Appends rows.
    pub async fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let columns = batch.columns().iter().zip(self.schema.fields());
        let columns = columns.map(|(column, field)| schema::cast_by_position(column, field.data_type()));
        let stored = columns
            .collect::<Result<_, _>>()
            .and_then(|columns| RecordBatch::try_new(Arc::clone(&self.schema), columns));
        self.encoder.write(&stored.map_err(|error| Error::Rows(error.into()))?)?;
        self.rows += batch.num_rows() as u64;
        self.output.write_pieces(self.encoder.take_pieces()).await
    }

    /// Returns the number of rows so far, which is the position of the next row.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Estimates the file's size so far.
    pub fn bytes(&self) -> u64 {
        self.output.bytes() + self.encoder.held_bytes() as u64
    }

    /// Returns where the file is written.
    pub fn location(&self) -> &Location {
        &self.location
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.output.held_bytes() + self.encoder.held_bytes()
    }

    /// Returns the memory that [`flush`](Self::flush) frees.
    pub(super) fn row_group_bytes(&self) -> usize {
        self.encoder.held_bytes()
    }

    /// Frees memory by ending the row group.
    pub(super) async fn flush(&mut self) -> Result<()> {
        self.encoder.flush()?;
        self.output.write_pieces(self.encoder.take_pieces()).await?;
        self.output.flush().await
    }

    /// Completes the file.
    pub async fn close(self) -> Result<WrittenFile> {
        let Self { location, encoder, mut output, rows, .. } = self;
        let (pieces, FileMetrics { row_group_offsets, columns }) = encoder.finish_with_metrics()?;
        output.write_pieces(pieces).await?;
        output.flush().await?;
        let bytes = output.close().await?.bytes;
        Ok(WrittenFile { location, partition: Vec::new(), bytes, rows, row_group_offsets, columns })
    }
}

/// Names the parts of lists and maps as the Parquet specification does.
fn with_standard_names(field: &Field, name: &str) -> FieldRef {
    let data_type = match (field.data_type(), schema::children(field.data_type())) {
        (DataType::List(element), _) => DataType::List(with_standard_names(element, "element")),
        (DataType::Map(_, sorted), [key, value]) => {
            let parts = vec![with_standard_names(key, "key"), with_standard_names(value, "value")];
            DataType::Map(Arc::new(Field::new_struct("key_value", parts, false)), *sorted)
        }
        (DataType::Struct(fields), _) => {
            DataType::Struct(fields.iter().map(|field| with_standard_names(field, field.name())).collect())
        }
        (other, _) => other.clone(),
    };
    Arc::new(field.clone().with_name(name).with_data_type(data_type))
}
