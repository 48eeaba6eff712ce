//! Plans DataFusion's scan of Parquet files, with the statistics of their footers.

use std::sync::Arc;

use arrow::datatypes::Fields;
use datafusion::{
    catalog::Session,
    common::TableReference,
    datasource::{
        listing::PartitionedFile,
        physical_plan::{FileScanConfig, FileScanConfigBuilder},
        source::DataSourceExec,
        table_schema::TableSchema,
    },
    execution::object_store::ObjectStoreUrl,
    physical_plan::ExecutionPlan,
};
use thalweg_connector_core::{error::Result, storage::FileSystem};
use thalweg_formats::parquet;
use thalweg_graph::table::TablePath;

use crate::statistics;

/// A sample gives no bounds, and this many footers suffice to estimate the rows.
const ESTIMATE_FOOTERS_MAX: usize = 128;

/// A scan of files on one file system.
pub struct ParquetScan<'a> {
    pub file_system: &'a dyn FileSystem,
    pub table: &'a TablePath,
    pub columns: parquet::Columns,
    /// The columns that hold the files' partition values.
    pub constants: Fields,
    /// Counts the stored columns first, and then the constant ones.
    pub projection: Vec<usize>,
    pub limit: Option<usize>,
}

impl ParquetScan<'_> {
    /// Reads the footers of the files, or of a sample of them, and describes the scan.
    pub async fn config(
        self,
        session: &dyn Session,
        mut files: Vec<PartitionedFile>,
    ) -> Result<FileScanConfig> {
        let Self { file_system, table: TablePath { catalog, database, table }, columns, .. } = self;
        let name = TableReference::full(catalog.as_str(), database.as_str(), table.as_str());
        files.iter_mut().for_each(|file| file.table_reference = Some(name.clone()));
        let mut sample = parquet::sample(files.len());
        if sample.len() < files.len() {
            sample = (0..files.len()).step_by(files.len().div_ceil(ESTIMATE_FOOTERS_MAX)).collect();
        }
        let metas = sample.iter().map(|&position| files[position].object_meta.clone()).collect();
        let (store, root) = (file_system.object_store(), file_system.root());
        let footers = parquet::footers_for(session, &store, root, metas, &columns).await?;
        for (position, footer) in sample.into_iter().zip(footers) {
            statistics::attach(&mut files[position], footer.statistics);
        }
        let schema = TableSchema::builder(Arc::clone(&columns.table))
            .with_table_partition_cols(self.constants)
            .build();
        let partitions = session.config().target_partitions();
        let (groups, statistics) = statistics::grouped(files, partitions, schema.table_schema())?;
        let source = parquet::scan::source(session, table, schema, &columns);
        Ok(FileScanConfigBuilder::new(ObjectStoreUrl::parse(root)?, source)
            .with_file_groups(groups)
            .with_statistics(statistics)
            .with_projection_indices(Some(self.projection))?
            .with_limit(self.limit)
            .build())
    }
}

/// Builds the plan node of a scan.
pub fn plan(session: &dyn Session, config: FileScanConfig) -> Result<Arc<dyn ExecutionPlan>> {
    Ok(DataSourceExec::from_data_source(parquet::scan::prepare(config, session.runtime_env())?))
}
