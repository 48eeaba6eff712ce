//! Reads single files of any format, adds their constant columns and leaves out their deleted rows.

use std::{
    collections::{BTreeSet, HashMap},
    future::ready,
    ops::Range,
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, BooleanArray, Int64Array, RecordBatch, RecordBatchOptions},
    compute::filter_record_batch,
    datatypes::{Schema, SchemaRef},
};
use datafusion::{
    common::ScalarValue, datasource::listing::PartitionedFile, physical_expr::PhysicalExprRef,
    physical_expr_adapter::replace_columns_with_literals, physical_plan::metrics::Count,
};
use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use thalweg_connector_core::{
    Environment,
    batch_limit::BatchLimit,
    error::{Error, Result},
    options::TableOptions,
    storage::Location,
};
use thalweg_formats::{
    FileFormat, avro, malformed,
    orc::{self, PositionedRows, Pushdown},
    parquet::{self, single_file::SingleFile, time::ReadTime},
    schema::{self, StoredField},
    text::{DamagePolicy, TextRange},
    version::FileVersion,
};
use thalweg_plan::exec::ScanFilter;

use super::{
    deletes::{Deletes, LoadDeletes},
    description::{DataFile, ScanColumns, project},
    size::explain_size,
};
use crate::{decoding::SplitDecoder, reader::sliced, skipping::Skipping};

/// Batches of stored columns.
type PositionedBatches = BoxStream<'static, Result<PositionedRows>>;

/// Reads the same columns of any number of files.
#[derive(Clone)]
pub struct FileReader {
    env: Environment,
    columns: Arc<ScanColumns>,
    /// All columns of the scan.
    schema: SchemaRef,
    projection: Arc<[usize]>,
    batch_rows: usize,
    limit: Option<BatchLimit>,
    deletes: Option<Arc<dyn LoadDeletes>>,
    pub(super) output: SchemaRef,
    /// Skips row groups of Parquet files. It refers to projected columns.
    pub(super) predicate: Option<PhysicalExprRef>,
    /// Set only if all files are ORC.
    pub(super) filter: Option<ScanFilter>,
    /// Counts the malformed records that were skipped.
    pub(super) skipped: Count,
}

/// A batch of a file's rows, without the deleted ones.
#[derive(Debug, Clone)]
pub struct FileRows {
    pub batch: RecordBatch,
    /// The position at which a restored reader resumes after this batch.
    pub next_position: u64,
}

/// A range of a file that is being opened.
struct OpenSplit {
    file: DataFile,
    root: String,
    partitioned: PartitionedFile,
    range: TextRange,
    /// The indices of the scan's columns that files of this layout store.
    stored: Vec<usize>,
    /// The indices in `stored` of the columns to read.
    wanted: Vec<usize>,
    /// The values of the constant columns, and the defaults of the columns that the file lacks.
    constants: HashMap<String, ScalarValue>,
}

impl FileReader {
    /// Prepares to read the columns `projection`, or else all.
    pub fn new(
        env: &Environment,
        columns: ScanColumns,
        projection: Option<Vec<usize>>,
        batch_rows: usize,
        deletes: Option<Arc<dyn LoadDeletes>>,
    ) -> Result<Self> {
        let schema = columns.schema()?;
        let projection = projection.unwrap_or_else(|| (0..schema.fields().len()).collect());
        Ok(Self {
            env: env.clone(),
            columns: Arc::new(columns),
            output: project(&schema, &projection)?,
            schema,
            projection: projection.into(),
            batch_rows: batch_rows.max(1),
            limit: None,
            deletes,
            predicate: None,
            filter: None,
            skipped: Count::new(),
        })
    }

    /// Returns a reader that divides its batches as `limit` says.
    pub fn with_limit(&self, limit: &BatchLimit) -> Self {
        Self { limit: Some(limit.clone()), ..self.clone() }
    }

    /// Reads a file in order, beginning with the row at the position `from`. No batch is empty.
    pub fn read(&self, file: DataFile, from: u64) -> BoxStream<'static, Result<FileRows>> {
        let all = 0..file.bytes;
        self.read_range(file, all, from)
    }

    /// Reads a byte range of a file. Positions count from the file's start in Parquet, and else from the
    /// range's.
    pub(super) fn read_range(
        &self,
        file: DataFile,
        range: Range<u64>,
        from: u64,
    ) -> BoxStream<'static, Result<FileRows>> {
        let listed = Arc::new((Arc::clone(&self.env.file_systems), file.clone()));
        let opened = (!range.is_empty()).then(|| self.clone().open(file, range, from));
        stream::iter(opened)
            .then(|opened| opened)
            .try_flatten()
            .or_else(move |error| {
                let listed = Arc::clone(&listed);
                async move {
                    let (file_systems, file) = &*listed;
                    Err::<FileRows, _>(explain_size(file_systems, vec![file], error).await)
                }
            })
            .map_err(Error::without_advice_to_skip)
            .boxed()
    }

    async fn open(
        self,
        file: DataFile,
        range: Range<u64>,
        from: u64,
    ) -> Result<BoxStream<'static, Result<FileRows>>> {
        let deletes = match (&file.deletes, &self.deletes) {
            (None, _) => Deletes::default(),
            (Some(_), Some(loader)) => loader.load(&file).await?,
            (Some(_), None) => {
                return Err(Error::Internal(format!("nothing loads the deletes of `{}`", file.url)));
            }
        };
        let mut split = self.locate(file, range, &deletes)?;
        self.fill_in_defaults(&mut split).await?;
        let mut batches = match split.file.layout.format {
            FileFormat::Parquet => self.read_parquet(&split, from)?,
            _ => self.read_other(&split, &deletes).await?,
        };
        // Only streams have a limit, and only batch jobs a filter, whose rows are not consecutive.
        if let (Some(limit), None) = (self.limit.clone(), &self.filter) {
            batches = divided(batches, limit, from);
        }
        let rows = batches.try_filter_map(move |read| {
            let PositionedRows { batch, window: positions, selected } = &read;
            let column = |index| self.column(&split, index, &read);
            ready(deletes.keep(positions.clone(), selected.as_deref(), from, column).and_then(|kept| {
                let columns = self.projection.iter().map(|index| column(*index)).collect::<Result<_>>()?;
                let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
                let rows = RecordBatch::try_new_with_options(Arc::clone(&self.output), columns, &options)
                    .and_then(|rows| filter_record_batch(&rows, &BooleanArray::new(kept, None)))
                    .map_err(|error| schema::unfit(&split.file.url, &error))?;
                Ok((rows.num_rows() > 0).then_some(FileRows { batch: rows, next_position: positions.end }))
            }))
        });
        Ok(rows.boxed())
    }

    fn locate(&self, mut file: DataFile, range: Range<u64>, deletes: &Deletes) -> Result<OpenSplit> {
        file.cast_constants(&self.schema)?;
        let Location { file_system, path } = self.env.file_systems.locate(&file.url)?;
        let partitioned = file.partitioned(path)?.with_range(range.start as i64, range.end as i64);
        let whole = TextRange::whole(
            &file_system.object_store(),
            file_system.root(),
            partitioned.object_meta.clone(),
        );
        let range = TextRange { range, ..whole }
            .pinned(FileVersion::unpack(&partitioned.object_meta), file.layout.format);
        let deciding = deletes.filters.iter().flat_map(|filter| filter.columns());
        let needed: BTreeSet<&usize> = self.projection.iter().chain(deciding).collect();
        let stored = self.columns.stored(&file.layout);
        Ok(OpenSplit {
            root: file_system.root().to_owned(),
            partitioned,
            range,
            wanted: (0..stored.len()).filter(|position| needed.contains(&stored[*position])).collect(),
            stored,
            constants: file.layout.constants.iter().cloned().zip(file.constants.clone()).collect(),
            file,
        })
    }

    async fn fill_in_defaults(&self, split: &mut OpenSplit) -> Result<()> {
        let with_default =
            |position: &usize| Some((*position, self.columns.with_default(split.stored[*position])?));
        let columns: Vec<_> = split.wanted.iter().filter_map(with_default).collect();
        if columns.is_empty() {
            return Ok(());
        }
        let in_file = self.stored_columns(split).await?;
        for (position, mapped) in columns.into_iter().filter(|(_, mapped)| mapped.find(&in_file).is_none()) {
            let data_type = self.schema.field(split.stored[position]).data_type();
            split
                .constants
                .insert(mapped.name.clone(), ScalarValue::Utf8(mapped.default.clone()).cast_to(data_type)?);
            split.wanted.retain(|other| *other != position);
        }
        Ok(())
    }

    async fn stored_columns(&self, split: &OpenSplit) -> Result<Vec<StoredField>> {
        let file = TextRange { range: 0..split.file.bytes, ..split.range.clone() };
        match split.file.layout.format {
            FileFormat::Parquet => {
                let meta = &split.partitioned.object_meta;
                parquet::stored_columns(&self.env.runtime, file.store.as_ref(), &file.url, meta).await
            }
            FileFormat::Orc => orc::stored_columns(file.into()).await,
            FileFormat::Avro => avro::stored_columns(file).await,
            other => Err(Error::Unsupported(format!(
                "`{}` has the format `{}`, whose columns have no ids; rewrite it as Parquet",
                file.url,
                other.name()
            ))),
        }
    }

    fn read_parquet(&self, split: &OpenSplit, from: u64) -> Result<PositionedBatches> {
        let table = project(&self.schema, &split.stored)?;
        let columns = parquet::Columns {
            wanted: Arc::unwrap_or_clone(project(&table, &split.wanted)?),
            table,
            time: ReadTime::of(TableOptions(&split.file.layout.options)),
            mapping: Some(self.columns.mapping.clone()),
        };
        let with_constants = |predicate| replace_columns_with_literals(predicate, &split.constants);
        let predicate = self.predicate.clone().map(with_constants).transpose()?;
        let (root, file, batch_rows) = (split.root.clone(), split.partitioned.clone(), self.batch_rows);
        Ok(SingleFile { root, file, columns, predicate, from, batch_rows }
            .read(Arc::clone(&self.env.runtime))
            .map_ok(|(first, batch)| PositionedRows::consecutive(first, batch))
            .boxed())
    }

    async fn read_other(&self, split: &OpenSplit, deletes: &Deletes) -> Result<PositionedBatches> {
        let (layout, url, batch_rows) = (&split.file.layout, &split.file.url, self.batch_rows);
        let mut table = project(&self.schema, &split.stored)?;
        let is_named = matches!(layout.format, FileFormat::Orc | FileFormat::Avro);
        if is_named && self.columns.mapping != schema::ColumnMapping::ByName {
            let in_file = self.stored_columns(split).await?;
            let mapping =
                self.columns.mapping.fields(table.fields(), in_file.iter().map(|field| field.name.as_str()));
            let fields = schema::with_stored_names(table.fields(), &mapping.unwrap_or_default(), &in_file);
            table = Arc::new(Schema::new(fields));
        }
        let tolerates = malformed::is_tolerated(layout.format, TableOptions(&layout.options));
        let (options, policy) = (layout.options.clone(), DamagePolicy { verifies: tolerates, tolerates });
        let decoder =
            SplitDecoder::new(layout.format, options, table, split.wanted.clone(), batch_rows, policy)?;
        decoder.orc.expect_missing_columns();
        if let Some(mut filter) = self.filter.clone() {
            // Deletes may compare fields that the query does not read.
            filter.read_fields.retain(|_, _| deletes.filters.is_empty());
            let names = Some(project(&self.schema, &split.stored)?);
            let pushdown = Pushdown { filter, constants: split.constants.clone(), names };
            return Ok(decoder.orc.read_filtered(
                split.range.clone().into(),
                split.range.range.clone(),
                pushdown,
            ));
        }
        let decoded = decoder.decode(split.range.clone())?;
        let batches = match tolerates {
            true => Skipping::new(url.clone(), decoded, None, self.skipped.clone()).into_rows(),
            false => decoded.map(|decoded| decoded?.into_rows()).boxed(),
        };
        let batches =
            batches.map_ok(move |batch| stream::iter(sliced(batch, batch_rows)).map(Ok)).try_flatten();
        let mut next = 0;
        let positioned = batches.map_ok(move |batch: RecordBatch| {
            next += batch.num_rows() as u64;
            PositionedRows::consecutive(next - batch.num_rows() as u64, batch)
        });
        Ok(positioned.boxed())
    }

    /// Returns the scan's column `index` for a batch of stored columns.
    fn column(&self, split: &OpenSplit, index: usize, rows: &PositionedRows) -> Result<ArrayRef> {
        let PositionedRows { batch, window, selected } = rows;
        let field = self.schema.field(index);
        if let Some(read) = split.wanted.iter().position(|position| split.stored[*position] == index) {
            let column = schema::cast_by_position(batch.column(read), field.data_type());
            return column.map_err(|error| schema::unfit(&split.file.url, &error));
        }
        Ok(match split.constants.get(field.name()) {
            Some(value) => value.to_array_of_size(batch.num_rows())?,
            None => Arc::new(match selected {
                Some(rows) => {
                    Int64Array::from_iter_values(rows.iter().map(|row| window.start as i64 + i64::from(*row)))
                }
                None => Int64Array::from_iter_values(window.start as i64..window.end as i64),
            }),
        })
    }
}

fn divided(batches: PositionedBatches, limit: BatchLimit, from: u64) -> PositionedBatches {
    let parts = batches.map_ok(move |PositionedRows { batch, window, .. }| {
        let first = window.start;
        let parts = limit.parts(batch, from.saturating_sub(first));
        stream::iter(
            parts
                .map(move |(offset, part)| Ok::<_, Error>(PositionedRows::consecutive(first + offset, part))),
        )
    });
    parts.try_flatten().boxed()
}
