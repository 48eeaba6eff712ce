//! Opens the files of a scan that applies conditions itself.
//!
//! Our decoder reads a file if it can. DataFusion reads the others, and the conditions are then applied to
//! its batches.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

use arrow::{
    array::{BooleanArray, RecordBatch},
    compute::{SortOptions, filter_record_batch},
    datatypes::SchemaRef,
};
use bytes::Bytes;
use datafusion::{
    common::{Result, ScalarValue},
    datasource::{
        listing::PartitionedFile,
        physical_plan::{
            FileOpenFuture, FileOpener,
            parquet::{ParquetFileReaderFactory, apply_file_schema_type_coercions},
        },
        table_schema::TableSchema,
    },
    execution::async_try_stream,
    physical_expr::{
        PhysicalExprRef, expressions::Column, projection::ProjectionExprs, simplifier::PhysicalExprSimplifier,
    },
    physical_expr_adapter::{
        PhysicalExprAdapter, PhysicalExprAdapterFactory, replace_columns_with_literals,
        rewrite::rewrite_input_file_name_in_projection,
    },
    physical_optimizer::pruning::FilePruner,
    physical_plan::metrics::{Count, ExecutionPlanMetricsSet},
};
use datafusion_datasource::morsel::Morselizer;
use futures::{
    FutureExt as _, StreamExt as _,
    stream::{self, BoxStream},
};
use parquet::{
    arrow::{
        arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions},
        async_reader::AsyncFileReader,
    },
    file::metadata::PageIndexPolicy,
    schema::types::SchemaDescPtr,
};

use super::{
    decoding::{Condition, Decoder},
    row_groups::RowGroups,
};

type Batches = BoxStream<'static, Result<RecordBatch>>;

/// To check this many rows costs less than to build a predicate on their statistics.
const FEW_ROWS: i64 = 2048;

/// What a scan does beyond DataFusion's.
#[derive(Clone, Debug)]
pub struct Pushdown {
    /// Conditions on the columns of DataFusion's scan.
    pub conditions: Vec<Condition>,
    /// The columns of that scan which are returned.
    pub kept: Vec<usize>,
    /// The first key of a Top-N above the scan, as a column of DataFusion's scan, if rows may come in any
    /// order.
    pub top_n_key: Option<(usize, SortOptions)>,
}

/// Opens the files of one partition.
pub struct FilteredFiles {
    pub table: TableSchema,
    /// The columns of DataFusion's scan, and the predicate by which it skips data. Both refer to `table`.
    pub projection: ProjectionExprs,
    pub predicate: Option<PhysicalExprRef>,
    pub pushdown: Pushdown,
    pub output: SchemaRef,
    pub batch_rows: usize,
    pub partition: usize,
    /// Whether the files are on this machine.
    pub is_local: bool,
    pub footer_bytes: Option<usize>,
    pub readers: Arc<dyn ParquetFileReaderFactory>,
    pub adapters: Arc<dyn PhysicalExprAdapterFactory>,
    pub fallback: Box<dyn Morselizer>,
    /// Counts the rows that were read and failed a condition.
    pub dropped_rows: Count,
    /// These count what statistics have ruled out.
    pub skipped_splits: Count,
    pub skipped_groups: Count,
    /// Starts empty. To adapt the scan to a small file costs as much as to decode it, and most files are
    /// alike.
    pub last_adapted: Mutex<Option<Arc<AdaptedScan>>>,
}

/// A scan's expressions, adapted to the files that have the same schemas and `columns`.
pub struct AdaptedScan {
    parquet_schema: SchemaDescPtr,
    /// Its metadata are the footer's keys, which the adapter reads.
    arrow_schema: SchemaRef,
    /// The scan's columns, with the file's name and partition values as literals.
    columns: ProjectionExprs,
    stored: SchemaRef,
    adapter: Arc<dyn PhysicalExprAdapter>,
    decoder: Decoder,
}

/// Shares a [`FilteredFiles`] with the files that it opens.
pub struct Opener(pub Arc<FilteredFiles>);

impl FileOpener for Opener {
    fn open(&self, file: PartitionedFile) -> Result<FileOpenFuture> {
        Ok(Arc::clone(&self.0).open(file).boxed())
    }
}

impl FilteredFiles {
    async fn open(self: Arc<Self>, file: PartitionedFile) -> Result<Batches> {
        let names = self.table.table_partition_cols().iter().map(|field| field.name().clone());
        let constants: HashMap<String, ScalarValue> = names.zip(file.partition_values.clone()).collect();
        let with_constants = |expression| replace_columns_with_literals(expression, &constants);
        let predicate = self.predicate.clone().map(with_constants).transpose()?;
        if self.is_pruned(predicate.clone(), &file)? {
            self.skipped_splits.add(1);
            return Ok(stream::empty().boxed());
        }
        let metrics = ExecutionPlanMetricsSet::new();
        let mut reader: Box<dyn AsyncFileReader> =
            self.readers.create_reader(self.partition, file.clone(), self.footer_bytes, &metrics)?;
        let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Skip);
        let metadata = ArrowReaderMetadata::load_async(&mut reader, options).await?;
        let footer = metadata.metadata();
        let columns = rewrite_input_file_name_in_projection(self.projection.clone(), file.path().as_ref())?;
        let columns = if constants.is_empty() { columns } else { columns.try_map_exprs(with_constants)? };
        let Some(scan) = self.adapted(&metadata, columns)? else {
            return self.open_by_datafusion(file).await;
        };
        let Some(decoder) = scan.decoder.for_file(footer) else { return self.open_by_datafusion(file).await };

        let adapt = |expression| {
            PhysicalExprSimplifier::new(&scan.stored).simplify(scan.adapter.rewrite(expression)?)
        };
        let is_small = matches!(footer.row_groups(), [group] if group.num_rows() <= FEW_ROWS);
        let checks_rows = self.is_local && is_small && !self.pushdown.conditions.is_empty();
        let predicate = predicate.filter(|_| !checks_rows).map(adapt).transpose()?;
        let mut groups =
            RowGroups::new(Arc::clone(footer), Arc::clone(&scan.stored), file.range.as_ref(), predicate)
                .counting(self.skipped_groups.clone());
        if let Some((key, options)) = self.pushdown.top_n_key
            && let Some(key) = scan.columns.as_ref()[key].expr.downcast_ref::<Column>()
        {
            groups.sort_by(key.name(), options);
        }
        match groups.is_lookup(&mut reader).await? {
            true => self.open_by_datafusion(file).await,
            false => Ok(self.decode(reader, groups, decoder)),
        }
    }

    /// Returns `None` if the file is left to DataFusion.
    fn adapted(
        &self,
        file: &ArrowReaderMetadata,
        columns: ProjectionExprs,
    ) -> Result<Option<Arc<AdaptedScan>>> {
        let parquet_schema = file.metadata().file_metadata().schema_descr_ptr();
        let arrow_schema = Arc::clone(file.schema());
        let mut last = self.last_adapted.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(last) = last.as_ref()
            && last.columns == columns
            && last.arrow_schema == arrow_schema
            && last.parquet_schema.root_schema() == parquet_schema.root_schema()
        {
            return Ok(Some(Arc::clone(last)));
        }
        let table = self.table.file_schema();
        let stored = apply_file_schema_type_coercions(table, &arrow_schema);
        let stored = stored.map_or_else(|| Arc::clone(&arrow_schema), Arc::new);
        let adapter = self.adapters.create(Arc::clone(table), Arc::clone(&stored))?;
        let adapt = |expression| PhysicalExprSimplifier::new(&stored).simplify(adapter.rewrite(expression)?);
        let conditions = self.pushdown.conditions.iter().map(|condition| {
            Ok(Condition { expression: adapt(columns.unproject_expr(&condition.expression)?)?, ..*condition })
        });
        let conditions = conditions.collect::<Result<_>>()?;
        let kept = self.pushdown.kept.iter().map(|column| adapt(Arc::clone(&columns.as_ref()[*column].expr)));
        let kept = kept.collect::<Result<_>>()?;
        let decoder = Decoder::new(file.metadata(), &stored, conditions, kept, Arc::clone(&self.output))?;
        *last = decoder.map(|decoder| {
            Arc::new(AdaptedScan { parquet_schema, arrow_schema, columns, stored, adapter, decoder })
        });
        Ok(last.clone())
    }

    /// Returns whether the file's partition or its statistics from planning rule it out.
    fn is_pruned(&self, predicate: Option<PhysicalExprRef>, file: &PartitionedFile) -> Result<bool> {
        let pruner = |predicate| FilePruner::try_new(predicate, self.table.file_schema(), file, Count::new());
        predicate.and_then(pruner).map_or(Ok(false), |mut pruner| pruner.should_prune())
    }

    fn decode(
        self: Arc<Self>,
        mut reader: Box<dyn AsyncFileReader>,
        mut groups: RowGroups,
        mut decoder: Decoder,
    ) -> Batches {
        async_try_stream(|mut output| async move {
            // After a row group without a passing row, the chunks that no condition reads wait for such a
            // row.
            let mut has_passed = true;
            while let Some(group) = groups.next() {
                let ranges = decoder.ranges(group)?;
                let ranges_of =
                    |columns: &[usize]| columns.iter().map(|column| ranges[*column].clone()).collect();
                let (first, mut deferred): (Vec<_>, Vec<_>) =
                    (0..ranges.len()).partition(|column| has_passed || decoder.is_checked(*column));
                let mut chunks = vec![Bytes::new(); ranges.len()];
                for (bytes, column) in reader.get_byte_ranges(ranges_of(&first)).await?.into_iter().zip(first)
                {
                    chunks[column] = bytes;
                }
                let mut rows = decoder.start(group, chunks)?;
                has_passed = false;
                while let before @ 1.. = rows.rows_left() {
                    let passing = decoder.select(&mut rows, self.batch_rows)?;
                    self.dropped_rows.add(before - rows.rows_left() - passing);
                    if passing == 0 {
                        tokio::task::consume_budget().await;
                        continue;
                    }
                    if !deferred.is_empty() {
                        let chunks = reader.get_byte_ranges(ranges_of(&deferred)).await?;
                        for (column, bytes) in deferred.drain(..).zip(chunks) {
                            decoder.add_chunk(&mut rows, group, column, bytes)?;
                        }
                    }
                    has_passed = true;
                    output.emit(decoder.take(&mut rows)?).await;
                }
            }
            Ok(())
        })
        .boxed()
    }

    async fn open_by_datafusion(self: Arc<Self>, file: PartitionedFile) -> Result<Batches> {
        let (mut planners, mut streams) = (vec![self.fallback.plan_file(file)?], Vec::new());
        while let Some(planner) = planners.pop() {
            let Some(mut plan) = planner.plan()? else { continue };
            streams.extend(plan.take_morsels().into_iter().map(|morsel| morsel.into_stream()));
            planners.extend(plan.take_ready_planners());
            if let Some(pending) = plan.take_pending_planner() {
                planners.push(pending.await?);
            }
        }
        Ok(stream::iter(streams).flatten().map(move |batch| self.narrow(batch?)).boxed())
    }

    fn narrow(&self, mut batch: RecordBatch) -> Result<RecordBatch> {
        let rows = batch.num_rows();
        for condition in &self.pushdown.conditions {
            batch = filter_record_batch(&batch, &BooleanArray::new(condition.evaluate(&batch)?, None))?;
        }
        self.dropped_rows.add(rows - batch.num_rows());
        Ok(batch.project(&self.pushdown.kept)?)
    }
}
