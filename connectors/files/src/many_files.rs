//! Runs a Parquet scan of very many files without keeping DataFusion's metrics of each.
//!
//! DataFusion registers about forty metrics for every file and never drops one, so they would outweigh
//! everything else that a scan knows of its files. Tasks report only the bytes read.

use std::{fmt, sync::Arc};

use datafusion::{
    common::{Result, internal_datafusion_err, tree_node::TreeNodeRecursion},
    datasource::{
        listing::PartitionedFile,
        physical_plan::{
            FileOpener, FileScanConfig, FileScanConfigBuilder, FileSource, ParquetSource,
            parquet::ParquetFileReaderFactory,
        },
        table_schema::TableSchema,
    },
    physical_expr::{PhysicalExpr, projection::ProjectionExprs},
    physical_plan::{DisplayFormatType, metrics::ExecutionPlanMetricsSet},
};
use datafusion_datasource::morsel::{MorselPlanner, Morselizer};
use object_store::ObjectStore;
use parquet::arrow::async_reader::AsyncFileReader;

/// Adapts a scan that is about to run, if planning found no bounds for it, as when it only sampled the files.
/// Other scans must stay recognizable as Parquet, because runtime filters use their bounds to tune them.
pub fn lighten(config: FileScanConfig) -> FileScanConfig {
    let has_bounds =
        config.statistics().column_statistics.iter().any(|column| column.min_value.get_value().is_some());
    match config.file_source().downcast_ref::<ParquetSource>().filter(|_| !has_bounds).cloned() {
        Some(parquet) => {
            let source = Arc::new(ManyFiles { parquet, batch_size: None });
            FileScanConfigBuilder::from(config).with_source(source).build()
        }
        None => config,
    }
}

/// Returns a scan's Parquet source, whether or not [`lighten`] has wrapped it.
pub fn parquet_of(source: &Arc<dyn FileSource>) -> Option<&ParquetSource> {
    source.downcast_ref().or_else(|| Some(&source.downcast_ref::<ManyFiles>()?.parquet))
}

/// Returns the source's readers, which keep only their counts of bytes in its metrics.
pub fn readers(parquet: &ParquetSource) -> Option<Arc<dyn ParquetFileReaderFactory>> {
    let inner = Arc::clone(parquet.parquet_file_reader_factory()?);
    Some(Arc::new(Readers { inner, kept: parquet.metrics().clone() }))
}

/// Opens files as DataFusion does, each with metrics of its own.
pub fn file_by_file(
    parquet: &ParquetSource,
    batch_size: usize,
    store: Arc<dyn ObjectStore>,
    config: &FileScanConfig,
    partition: usize,
) -> Box<dyn Morselizer> {
    let source = ManyFiles { parquet: parquet.clone(), batch_size: Some(batch_size) };
    Box::new(FileByFile { source, store, config: config.clone(), partition })
}

#[derive(Debug, Clone)]
struct ManyFiles {
    parquet: ParquetSource,
    batch_size: Option<usize>,
}

impl ManyFiles {
    /// Builds an equal source with metrics of its own, which a clone would share.
    fn for_one_file(&self) -> Result<Arc<dyn FileSource>> {
        let mut parquet = ParquetSource::new(self.table_schema().clone())
            .with_table_parquet_options(self.parquet.table_parquet_options().clone());
        if let Some(readers) = readers(&self.parquet) {
            parquet = parquet.with_parquet_file_reader_factory(readers);
        }
        if let Some(filter) = self.filter() {
            parquet = parquet.with_predicate(filter);
        }
        let mut source: Arc<dyn FileSource> = Arc::new(parquet);
        if let Some(projection) = self.projection() {
            let projected = source.try_pushdown_projection(projection)?;
            source =
                projected.ok_or_else(|| internal_datafusion_err!("a Parquet scan refused its projection"))?;
        }
        Ok(self.batch_size.map_or(Arc::clone(&source), |rows| source.with_batch_size(rows)))
    }
}

impl FileSource for ManyFiles {
    fn create_file_opener(
        &self,
        store: Arc<dyn ObjectStore>,
        config: &FileScanConfig,
        partition: usize,
    ) -> Result<Arc<dyn FileOpener>> {
        self.parquet.create_file_opener(store, config, partition)
    }

    fn create_morselizer(
        &self,
        store: Arc<dyn ObjectStore>,
        config: &FileScanConfig,
        partition: usize,
    ) -> Result<Box<dyn Morselizer>> {
        Ok(Box::new(FileByFile { source: self.clone(), store, config: config.clone(), partition }))
    }

    fn table_schema(&self) -> &TableSchema {
        self.parquet.table_schema()
    }

    fn with_batch_size(&self, rows: usize) -> Arc<dyn FileSource> {
        Arc::new(Self { batch_size: Some(rows), ..self.clone() })
    }

    fn filter(&self) -> Option<Arc<dyn PhysicalExpr>> {
        self.parquet.filter()
    }

    fn projection(&self) -> Option<&ProjectionExprs> {
        self.parquet.projection()
    }

    fn metrics(&self) -> &ExecutionPlanMetricsSet {
        self.parquet.metrics()
    }

    fn file_type(&self) -> &str {
        self.parquet.file_type()
    }

    fn fmt_extra(&self, kind: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parquet.fmt_extra(kind, f)
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.parquet.apply_expressions(visit)
    }
}

#[derive(Debug)]
struct FileByFile {
    source: ManyFiles,
    store: Arc<dyn ObjectStore>,
    config: FileScanConfig,
    partition: usize,
}

impl Morselizer for FileByFile {
    fn plan_file(&self, file: PartitionedFile) -> Result<Box<dyn MorselPlanner>> {
        let source = self.source.for_one_file()?;
        source.create_morselizer(Arc::clone(&self.store), &self.config, self.partition)?.plan_file(file)
    }
}

/// Registers each reader's count of bytes in the metrics that are `kept`.
#[derive(Debug)]
struct Readers {
    inner: Arc<dyn ParquetFileReaderFactory>,
    kept: ExecutionPlanMetricsSet,
}

impl ParquetFileReaderFactory for Readers {
    fn create_reader(
        &self,
        partition: usize,
        file: PartitionedFile,
        footer_bytes: Option<usize>,
        _metrics: &ExecutionPlanMetricsSet,
    ) -> Result<Box<dyn AsyncFileReader + Send>> {
        self.inner.create_reader(partition, file, footer_bytes, &self.kept)
    }
}
