//! A Parquet scan that applies conditions while it decodes. A task swaps it for DataFusion's just before it
//! runs, so plans and their encoding do not know it (docs/internals/decisions/0041).

use std::sync::Arc;

use arrow::{compute::SortOptions, datatypes::Schema};
use datafusion::{
    common::{Result, internal_datafusion_err, tree_node::TreeNodeRecursion},
    datasource::{
        listing::PartitionedFile,
        physical_plan::{FileOpener, FileScanConfig, FileScanConfigBuilder, FileSource, ParquetSource},
        source::DataSourceExec,
        table_schema::TableSchema,
    },
    physical_expr::{
        PhysicalExprRef, expressions::Column, projection::ProjectionExprs, utils::collect_columns,
    },
    physical_expr_common::physical_expr::is_volatile,
    physical_plan::{
        ExecutionPlan,
        metrics::{ExecutionPlanMetricsSet, MetricBuilder},
    },
};
use object_store::ObjectStore;
pub use thalweg_formats::parquet::decoding::Condition;
use thalweg_formats::parquet::{
    decoding::is_flat,
    filtered_file::{FilteredFiles, Opener, Pushdown},
};
pub use thalweg_plan::exec::scan_filter::{DROPPED_ROWS, SKIPPED_GROUPS, SKIPPED_SPLITS};

use crate::many_files;

/// Describes a scan, to which conditions can be added.
#[derive(Clone, Debug)]
pub struct FilteredScan {
    config: FileScanConfig,
    parquet: ParquetSource,
    /// The columns of DataFusion's scan.
    projection: ProjectionExprs,
    pushdown: Pushdown,
}

impl FilteredScan {
    /// Returns a scan with the same rows as `plan`, if that reads only flat columns of a Parquet table.
    /// A scan with a limit is left alone, because DataFusion's then fetches less.
    pub fn of(plan: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        let config = plan.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref::<FileScanConfig>()?;
        let parquet = many_files::parquet_of(config.file_source())?;
        let (projection, table) = (parquet.projection()?, parquet.table_schema());
        let mut columns = projection.expr_iter().flat_map(|column| collect_columns(&column));
        let applies = config.limit.is_none()
            && config.expr_adapter_factory.is_some()
            && table.virtual_columns().is_empty()
            && !parquet.table_parquet_options().global.pushdown_filters
            && columns.all(|column| is_flat(table.table_schema().field(column.index()).data_type()));
        let kept = (0..projection.as_ref().len()).collect();
        let pushdown = Pushdown { conditions: Vec::new(), kept, top_n_key: None };
        applies.then(|| Self {
            config: config.clone(),
            parquet: parquet.clone(),
            projection: projection.clone(),
            pushdown,
        })
    }

    /// Returns whether a condition may read this column of the output. It may not if the scan computes the
    /// column, which the condition would do again, or if random values would then go to other rows.
    pub fn takes_conditions_on(&self, column: usize) -> bool {
        self.table_column(column).is_some() && !self.projection.iter().any(|column| is_volatile(&column.expr))
    }

    /// Returns whether a column of the output is one value for each file, such as its partition.
    pub fn is_partition_column(&self, column: usize) -> bool {
        self.table_column(column)
            .is_some_and(|index| index >= self.parquet.table_schema().file_schema().fields().len())
    }

    fn table_column(&self, column: usize) -> Option<usize> {
        self.projection.as_ref()[self.pushdown.kept[column]].expr.downcast_ref().map(Column::index)
    }

    /// Returns whether the scan has conditions.
    pub fn drops_rows(&self) -> bool {
        !self.pushdown.conditions.is_empty()
    }

    /// Adds a condition on the scan's output. It must not fail for any value.
    pub fn filter(&mut self, condition: Condition) -> Result<()> {
        let all = self.config.projected_schema()?;
        let kept = ProjectionExprs::from_indices(&self.pushdown.kept, &all);
        let expression = kept.unproject_expr(&condition.expression)?;
        self.pushdown.conditions.push(Condition { expression, ..condition });
        Ok(())
    }

    /// Reads those row groups of a file first that have the first values of an output column.
    pub fn start_with_top_rows(&mut self, column: usize, options: SortOptions) {
        self.pushdown.top_n_key = Some((self.pushdown.kept[column], options));
    }

    /// Replaces each expression that the scan computes. `rewrite` also gets the table's schema, and must keep
    /// the values.
    pub fn rewrite_columns(
        &mut self,
        rewrite: impl Fn(PhysicalExprRef, &Schema) -> Result<PhysicalExprRef>,
    ) -> Result<()> {
        let table = self.parquet.table_schema().table_schema();
        self.projection = self.projection.clone().try_map_exprs(|column| rewrite(column, table))?;
        Ok(())
    }

    /// Keeps only these of the scan's output columns.
    pub fn project(&mut self, columns: &[usize]) {
        self.pushdown.kept = columns.iter().map(|column| self.pushdown.kept[*column]).collect();
    }

    /// Builds the plan node.
    pub fn plan(&self) -> Arc<dyn ExecutionPlan> {
        let kept = self.pushdown.kept.iter().map(|column| self.projection.as_ref()[*column].clone());
        let source = Source { scan: self.clone(), output: ProjectionExprs::new(kept), batch_rows: 1 };
        DataSourceExec::from_data_source(
            FileScanConfigBuilder::from(self.config.clone()).with_source(Arc::new(source)).build(),
        )
    }
}

/// Returns the planned source of any Parquet scan, and the conditions that it applies while it decodes.
pub fn parquet_and_conditions(source: &Arc<dyn FileSource>) -> Option<(&ParquetSource, &[Condition])> {
    match source.downcast_ref::<Source>() {
        Some(Source { scan, .. }) => Some((&scan.parquet, &scan.pushdown.conditions)),
        None => Some((many_files::parquet_of(source)?, &[])),
    }
}

#[derive(Clone)]
struct Source {
    scan: FilteredScan,
    output: ProjectionExprs,
    batch_rows: usize,
}

impl FileSource for Source {
    fn create_file_opener(
        &self,
        store: Arc<dyn ObjectStore>,
        config: &FileScanConfig,
        partition: usize,
    ) -> Result<Arc<dyn FileOpener>> {
        let FilteredScan { config: original, parquet, projection, pushdown } = &self.scan;
        let unprepared = || internal_datafusion_err!("a Parquet scan was not prepared");
        Ok(Arc::new(Opener(Arc::new(FilteredFiles {
            table: parquet.table_schema().clone(),
            projection: projection.clone(),
            predicate: parquet.filter(),
            pushdown: pushdown.clone(),
            output: config.projected_schema()?,
            batch_rows: self.batch_rows,
            partition,
            is_local: self.scan.config.object_store_url.as_str().starts_with("file:"),
            footer_bytes: parquet.table_parquet_options().global.metadata_size_hint,
            readers: many_files::readers(parquet).ok_or_else(unprepared)?,
            adapters: original.expr_adapter_factory.clone().ok_or_else(unprepared)?,
            fallback: many_files::file_by_file(parquet, self.batch_rows, store, original, partition),
            dropped_rows: MetricBuilder::new(self.metrics()).counter(DROPPED_ROWS, partition),
            skipped_splits: MetricBuilder::new(self.metrics()).counter(SKIPPED_SPLITS, partition),
            skipped_groups: MetricBuilder::new(self.metrics()).counter(SKIPPED_GROUPS, partition),
            last_adapted: Default::default(),
        }))))
    }

    fn table_schema(&self) -> &TableSchema {
        self.scan.parquet.table_schema()
    }

    fn with_batch_size(&self, batch_rows: usize) -> Arc<dyn FileSource> {
        Arc::new(Self { batch_rows, ..self.clone() })
    }

    fn projection(&self) -> Option<&ProjectionExprs> {
        Some(&self.output)
    }

    fn metrics(&self) -> &ExecutionPlanMetricsSet {
        self.scan.parquet.metrics()
    }

    fn reorder_files(&self, files: Vec<PartitionedFile>) -> Vec<PartitionedFile> {
        self.scan.parquet.reorder_files(files)
    }

    fn file_type(&self) -> &str {
        self.scan.parquet.file_type()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&PhysicalExprRef) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.scan.parquet.apply_expressions(visit)
    }
}
