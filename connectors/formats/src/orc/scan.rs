//! Reads the stripes of a split that the scan's conditions do not rule out.

use std::{
    collections::HashMap,
    ops::Range,
    panic::AssertUnwindSafe,
    sync::{Arc, Once},
};

use arrow::{
    array::{RecordBatch, RecordBatchOptions},
    datatypes::{Schema, SchemaRef},
};
use datafusion::{
    common::ScalarValue,
    error::DataFusionError,
    execution::async_try_stream,
    physical_expr::{
        conjunction_opt,
        utils::{collect_columns, reassign_expr_columns},
    },
    physical_expr_adapter::replace_columns_with_literals,
};
use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use thalweg_connector_core::error::{Error, Result};
use thalweg_plan::exec::{Condition, ScanFilter};

use super::{
    column::ColumnReader,
    columns::{FileColumn, FileColumns},
    file::{OrcFile, explain},
    footer::{self, Footer, UNDECODABLE},
    pruning::Pruning,
    rows::{PositionedRows, StripeRows},
    stripe::Stripe,
    tree::TreeReader,
};
use crate::{parquet::decoding::check::Check, schema};

type Batches = BoxStream<'static, Result<PositionedRows>>;

/// Reads some of a table's columns from its files.
pub struct OrcScan {
    table: SchemaRef,
    wanted: SchemaRef,
    batch_size: usize,
    /// Whether renamed and retyped columns are read as in Hive.
    is_hive: bool,
    /// A scan warns only of the first file that lacks a column.
    warning: Once,
}

/// What a scan leaves out of one file.
#[derive(Default)]
pub struct Pushdown {
    pub filter: ScanFilter,
    /// The values of the columns that files do not store, such as the partition.
    pub constants: HashMap<String, ScalarValue>,
    /// The table's stored columns as `filter` names them, if the scan has them under the file's names.
    pub names: Option<SchemaRef>,
}

impl OrcScan {
    /// Creates a scan of the columns `wanted`. `table` holds all columns that are stored in files.
    pub fn new(table: SchemaRef, wanted: SchemaRef, batch_size: usize, is_hive: bool) -> Arc<Self> {
        Arc::new(Self { table, wanted, batch_size, is_hive, warning: Once::new() })
    }

    /// Keeps the scan from warning of missing columns.
    pub fn expect_missing_columns(&self) {
        self.warning.call_once(|| {});
    }

    /// Reads the stripes that start in `range`.
    pub fn read(
        self: Arc<Self>,
        file: OrcFile,
        range: Range<u64>,
    ) -> BoxStream<'static, Result<RecordBatch>> {
        self.read_filtered(file, range, Pushdown::default()).map_ok(|rows| rows.batch).boxed()
    }

    /// Like [`Self::read`], but returns only the rows that pass. Positions count from the first of the stripes.
    pub fn read_filtered(self: Arc<Self>, file: OrcFile, range: Range<u64>, pushdown: Pushdown) -> Batches {
        let url = file.url.clone();
        let decoded =
            AssertUnwindSafe(stream::once(self.open(file, range, pushdown)).try_flatten()).catch_unwind();
        decoded.map(move |batch| batch.map_err(|_| explain(&url, UNDECODABLE.into()))?).boxed()
    }

    async fn open(self: Arc<Self>, file: OrcFile, range: Range<u64>, pushdown: Pushdown) -> Result<Batches> {
        let Pushdown { mut filter, constants, names } = pushdown;
        let Some(conditions) = with_constants(&filter.conditions, &constants)? else {
            filter.skipped_splits.add(1);
            return Ok(stream::empty().boxed());
        };
        filter.conditions = conditions;
        let footer = footer::open(file, filter.fetched_bytes.clone()).await?;
        if !footer.metadata.stripe_metadatas().iter().any(|stripe| range.contains(&stripe.offset())) {
            return Ok(stream::empty().boxed());
        }
        let names = names.as_ref().unwrap_or(&self.table);
        let indices = self.read_columns(&filter, names)?;
        let project = |schema: &Schema| schema.project(&indices).map_err(|error| Error::Rows(error.into()));
        let FileColumns { mut found, missing } =
            FileColumns::of(&footer, &self.table, &project(&self.table)?, self.is_hive)?;
        if !missing.is_empty() {
            self.warning.call_once(|| schema::warn_missing(&footer.chunks.file.url, &missing));
        }
        let named = Arc::new(project(names)?);
        for (column, field) in found.iter_mut().zip(named.fields()) {
            if let (Some(column), Some(read)) = (column, filter.read_fields.get(field.name())) {
                column.keep_fields(schema::children(field.data_type()), read);
            }
        }
        OpenFile { scan: self, footer, indices, named, found, filter }.read(range)
    }

    /// Returns the indices in the table of the wanted columns, and then of those that are only checked.
    fn read_columns(&self, filter: &ScanFilter, names: &Schema) -> Result<Vec<usize>, DataFusionError> {
        let by_name: HashMap<_, usize> =
            self.table.fields().iter().map(|field| field.name()).zip(0..).collect();
        let mut indices: Vec<_> = self.wanted.fields().iter().map(|field| by_name[field.name()]).collect();
        for column in filter.conditions.iter().flat_map(|condition| collect_columns(&condition.expression)) {
            let index = names.index_of(column.name())?;
            if !indices.contains(&index) {
                indices.push(index);
            }
        }
        Ok(indices)
    }
}

/// Returns the conditions that depend on stored columns, or `None` if one of the others rules the file out.
fn with_constants(
    conditions: &[Condition],
    constants: &HashMap<String, ScalarValue>,
) -> Result<Option<Vec<Condition>>, DataFusionError> {
    let options = RecordBatchOptions::new().with_row_count(Some(1));
    let row = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &options)?;
    let mut left = Vec::new();
    for condition in conditions {
        let expression = replace_columns_with_literals(Arc::clone(&condition.expression), constants)?;
        let condition = Condition { expression, ..*condition };
        if !collect_columns(&condition.expression).is_empty() {
            left.push(condition);
        } else if !condition.evaluate(&row)?.value(0) {
            return Ok(None);
        }
    }
    Ok(Some(left))
}

struct OpenFile {
    scan: Arc<OrcScan>,
    footer: Footer,
    /// The columns that are read: their indices in the table, their names in `filter`, and the file's columns.
    indices: Vec<usize>,
    named: SchemaRef,
    found: Vec<Option<FileColumn>>,
    filter: ScanFilter,
}

impl OpenFile {
    fn read(self, range: Range<u64>) -> Result<Batches> {
        let conditions = self.filter.conditions.iter();
        let checks = conditions.clone().map(|condition| Check::new(condition.clone(), &self.named));
        let mut checks = checks.collect::<Result<Vec<_>, _>>()?;
        let predicate = conjunction_opt(conditions.map(|condition| Arc::clone(&condition.expression)));
        let predicate =
            predicate.map(|predicate| reassign_expr_columns(predicate, &self.named)).transpose()?;
        let batches = async_try_stream(move |mut output| async move {
            let Self { scan, footer, named, found, filter, .. } = &self;
            let failed = |error| explain(&footer.chunks.file.url, error);
            let stride = footer.metadata.row_index_stride();
            let statistics = match predicate {
                Some(_) => footer.stripe_statistics().await.map_err(failed)?,
                None => Vec::new(),
            };
            let mut next_position = 0_u64;
            for (number, place) in footer.metadata.stripe_metadatas().iter().enumerate() {
                let count = place.number_of_rows();
                if !range.contains(&place.offset()) || count == 0 {
                    continue;
                }
                let position = next_position;
                next_position = position.saturating_add(count);
                let pruning = predicate
                    .as_ref()
                    .and_then(|predicate| Pruning::new(predicate, named, found, &footer.origin));
                if let (Some(pruning), Some(statistics)) = (&pruning, statistics.get(number))
                    && !pruning.keeps_stripe(statistics, count)
                {
                    filter.skipped_groups.add(
                        stride.filter(|rows| *rows > 0).map_or(1, |rows| (count as usize).div_ceil(rows)),
                    );
                    continue;
                }
                footer.chunks.release();
                let stripe = Stripe::open(&footer.chunks, place, stride).await.map_err(failed)?;
                let columns = self.columns(&stripe)?;
                let mut rows =
                    StripeRows::open(&stripe, columns, &mut checks, pruning, filter).await.map_err(failed)?;
                while let Some(passing) = rows.select(scan.batch_size.max(1))? {
                    match passing {
                        0 => tokio::task::consume_budget().await,
                        _ => output.emit(rows.take(&scan.wanted, position).await?).await,
                    }
                }
            }
            Ok(())
        });
        Ok(batches.boxed())
    }

    fn columns<'a>(&'a self, stripe: &'a Stripe) -> Result<Vec<ColumnReader<'a>>> {
        let mut columns = Vec::with_capacity(self.found.len());
        for (found, index) in self.found.iter().zip(&self.indices) {
            let reader = found.as_ref().map(|column| TreeReader::new(stripe, column, self.footer.rebased));
            let reader = reader.transpose().map_err(|error| explain(&stripe.chunks.file.url, error))?;
            columns.push(ColumnReader::new(stripe, reader, self.scan.table.field(*index).data_type()));
        }
        Ok(columns)
    }
}
