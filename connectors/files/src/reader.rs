//! Reads splits of files in a task. Most scans of Parquet files use DataFusion's file scan instead.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray, RecordBatch, RecordBatchOptions},
    datatypes::{Schema, SchemaRef},
};
use datafusion::{
    error::DataFusionError,
    execution::{SendableRecordBatchStream, TaskContext},
    physical_plan::{metrics::Count, stream::RecordBatchStreamAdapter},
};
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use object_store::path::Path;
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{FileStatus, Location, registry::FileSystems},
};
use thalweg_formats::{
    FileFormat,
    malformed::Decoded,
    orc::Pushdown,
    text::{DamagePolicy, TextRange},
};
use thalweg_graph::source::Split;
use thalweg_plan::exec::{ConnectorScan, ScanFilter};

use crate::{
    dead_letters::DeadLetters, decoding::SplitDecoder, files::TableFile, metadata,
    options::FilesystemOptions, parquet_files::ParquetFiles, partition, skipping::Skipping,
    splits::FileSplit, table::FilesystemTable,
};

/// The settings shared by all splits of a scan.
struct Scan {
    file_systems: Arc<FileSystems>,
    decoder: SplitDecoder,
    /// The names of the partition and metadata columns.
    constant_columns: Vec<String>,
    /// The schema of the emitted batches.
    schema: SchemaRef,
    batch_size: usize,
    dead_letters: Option<Location>,
    /// Counts the malformed records and files that were skipped.
    skipped: Count,
    /// Set if the format is Parquet.
    parquet: Option<ParquetFiles>,
    /// Set only if the format is ORC.
    filter: Option<ScanFilter>,
    /// All columns of the table.
    table_schema: SchemaRef,
}

/// Reads the splits one after another as batches of `schema`. Skipped records and files are counted in
/// `skipped`.
pub fn open(
    file_systems: &Arc<FileSystems>,
    scan: &ConnectorScan,
    splits: &[Split],
    schema: SchemaRef,
    context: &TaskContext,
    skipped: Count,
) -> Result<SendableRecordBatchStream> {
    let options = FilesystemOptions::of(&scan.table)?;
    let table_schema = Arc::new(metadata::scan_schema(&scan.table)?);
    let constant_columns = metadata::constant_columns(&scan.table);
    let (_, in_files) = partition::positions(&table_schema, &constant_columns)?;
    let project = |schema: &Schema, positions: &[usize]| {
        schema.project(positions).map(Arc::new).map_err(|error| Error::Rows(error.into()))
    };
    let file_schema = project(&table_schema, &in_files)?;
    let dead_letters = options.dead_letter_path.as_ref().map(|path| file_systems.locate(path)).transpose()?;
    // Whether a record is a dead letter must not depend on the columns that a query reads.
    let is_projected = |position: &usize| {
        dead_letters.is_some() || schema.index_of(file_schema.field(*position).name()).is_ok()
    };
    let projection: Vec<usize> = (0..file_schema.fields().len()).filter(is_projected).collect();
    let batch_size = context.session_config().batch_size();
    // A batch job that fails commits nothing. The others must not pass on wrong rows before they notice damage.
    let verifies = options.skips_malformed || options.monitor_interval.is_some();
    let (format, policy) = (options.format, DamagePolicy { verifies, tolerates: options.skips_malformed });
    let mut parquet = None;
    if format == FileFormat::Parquet {
        let location = file_systems.locate(&options.path)?;
        let table = FilesystemTable::new(scan.table.clone(), options, location, Arc::clone(&table_schema))?;
        let columns = projection.iter().map(|position| in_files[*position]).collect();
        parquet = Some(ParquetFiles::new(table, columns, context));
    }
    let scan_parts = Arc::new(Scan {
        file_systems: Arc::clone(file_systems),
        decoder: SplitDecoder::new(
            format,
            scan.table.options.clone(),
            file_schema,
            projection,
            batch_size,
            policy,
        )?,
        constant_columns,
        schema: Arc::clone(&schema),
        batch_size,
        dead_letters,
        skipped,
        parquet,
        filter: scan.filter.clone(),
        table_schema,
    });
    let splits = splits.iter().map(FileSplit::decode).collect::<Result<Vec<_>>>()?;
    let rows = stream::iter(splits).flat_map(move |split| scan_parts.read(split));
    let rows = limited(rows.boxed(), scan.limit).map_err(DataFusionError::from);
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, rows)))
}

/// Truncates the stream to `limit` rows.
pub(super) fn limited(
    rows: BoxStream<'static, Result<RecordBatch>>,
    limit: Option<usize>,
) -> BoxStream<'static, Result<RecordBatch>> {
    let Some(limit) = limit else { return rows };
    rows.scan(limit, |left, batch| {
        let item = match batch {
            Ok(_) if *left == 0 => None,
            Ok(batch) => {
                let batch = batch.slice(0, batch.num_rows().min(*left));
                *left -= batch.num_rows();
                Some(Ok(batch))
            }
            Err(error) => Some(Err(error)),
        };
        std::future::ready(item)
    })
    .boxed()
}

/// Divides a batch that has more than `rows` rows.
pub(super) fn sliced(batch: RecordBatch, rows: usize) -> Vec<RecordBatch> {
    if batch.num_rows() <= rows {
        return vec![batch];
    }
    let starts = (0..batch.num_rows()).step_by(rows.max(1));
    starts.map(|start| compact_slice(&batch, start, rows.min(batch.num_rows() - start))).collect()
}

/// Slices a batch and compacts its string views. Otherwise memory accounting would charge each slice for the
/// string buffers of the whole batch.
pub(super) fn compact_slice(batch: &RecordBatch, start: usize, rows: usize) -> RecordBatch {
    let slice = batch.slice(start, rows);
    let compact = |column: &ArrayRef| match column.as_string_view_opt() {
        Some(strings) => Arc::new(strings.gc()) as ArrayRef,
        None => Arc::clone(column),
    };
    let columns = slice.columns().iter().map(compact).collect();
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    RecordBatch::try_new_with_options(slice.schema(), columns, &options)
        .expect("the columns come from a valid batch")
}

impl Scan {
    fn read(self: &Arc<Self>, split: FileSplit) -> BoxStream<'static, Result<RecordBatch>> {
        let scan = Arc::clone(self);
        stream::once(Arc::clone(self).file_rows(split.clone()))
            .try_flatten()
            .and_then(move |batch| {
                std::future::ready(
                    scan.add_constants(&split, &batch).map(|batch| sliced(batch, scan.batch_size)),
                )
            })
            .map_ok(|batches| stream::iter(batches.into_iter().map(Ok)))
            .try_flatten()
            .boxed()
    }

    /// Returns the columns that the file stores, without what the table tolerates as malformed.
    async fn file_rows(self: Arc<Self>, split: FileSplit) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let letters = match &self.dead_letters {
            Some(directory) => {
                let modified_ms = self.status(&split).await?.modified_ms;
                Some(DeadLetters::open(directory.clone(), split.url.clone(), modified_ms).await?)
            }
            None => None,
        };
        let (url, skipped, tolerates) =
            (split.url.clone(), self.skipped.clone(), self.decoder.policy.tolerates);
        let decoded = stream::once(self.decode(split)).try_flatten().boxed();
        Ok(match tolerates {
            true => Skipping::new(url, decoded, letters, skipped).into_rows(),
            false => decoded.map(|decoded| decoded?.into_rows()).boxed(),
        })
    }

    async fn decode(self: Arc<Self>, split: FileSplit) -> Result<BoxStream<'static, Result<Decoded>>> {
        if let Some(parquet) = &self.parquet {
            let file = TableFile { status: self.status(&split).await?, constants: split.constants };
            return Ok(parquet.open(file).await?.map_ok(Decoded::Rows).boxed());
        }
        let resolved = self.file_systems.locate(&split.url)?;
        let store = resolved.file_system.object_store();
        let location = Path::parse(&resolved.path)
            .map_err(|error| Error::from_store("read", &split.url, error.into()))?;
        let (url, file_bytes, range) = (split.url, split.file_bytes, split.start..split.end);
        let file = TextRange { store, location, url, range, file_bytes };
        let file = match split.version {
            Some(version) => file.pinned(version, self.decoder.format),
            None => file,
        };
        let Some(filter) = self.filter.clone() else { return self.decoder.decode(file) };
        let mut pushdown = Pushdown { filter, ..Pushdown::default() };
        for (name, value) in self.constant_columns.iter().zip(&split.constants) {
            let field = self.table_schema.field_with_name(name).map_err(|error| Error::Rows(error.into()))?;
            let value = partition::typed(&file.url, name, value.as_deref(), field.data_type())?;
            pushdown.constants.insert(name.clone(), value);
        }
        let rows = Arc::clone(&self.decoder.orc).read_filtered(file.clone().into(), file.range, pushdown);
        Ok(rows.map_ok(|rows| Decoded::Rows(rows.batch)).boxed())
    }

    /// Looks up the file's current version. A Parquet file is one split here, so it is read whole in that version.
    async fn status(&self, split: &FileSplit) -> Result<FileStatus> {
        let Location { file_system, path } = self.file_systems.locate(&split.url)?;
        file_system.status(&path).await?.ok_or_else(|| Error::Vanished { path: split.url.clone() })
    }

    /// Adds the split's partition and metadata values, and puts the columns in output order.
    fn add_constants(&self, split: &FileSplit, batch: &RecordBatch) -> Result<RecordBatch> {
        let mut columns = Vec::with_capacity(self.schema.fields().len());
        for field in self.schema.fields() {
            columns.push(match self.constant_columns.iter().position(|key| key == field.name()) {
                None => batch
                    .column_by_name(field.name())
                    .cloned()
                    .ok_or_else(|| Error::Internal(format!("column `{}` was not read", field.name())))?,
                Some(position) => {
                    let value = split.constants.get(position).and_then(Option::as_deref);
                    let value = partition::typed(&split.url, field.name(), value, field.data_type())?;
                    value.to_array_of_size(batch.num_rows())?
                }
            });
        }
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)
            .map_err(|error| Error::Rows(error.into()))
    }
}
