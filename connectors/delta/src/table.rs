//! Plans scans of one snapshot of a Delta table.

use std::{collections::BTreeMap, sync::Arc};

use arrow::datatypes::SchemaRef;
use datafusion::{
    catalog::Session,
    logical_expr::{Expr, TableProviderFilterPushDown},
    physical_plan::ExecutionPlan,
};
use delta_kernel::{Predicate, SnapshotRef};
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    provider::PlanScan,
    storage::{Location, registry::FileSystems},
};
use thalweg_files::file_list::{DataFile, FileLayout, FileScan, ScanColumns, is_on_columns};
use thalweg_formats::FileFormat;
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::functions::zone::Zone;

use crate::{
    live_files::{self, LiveFile, VACUUMED},
    log,
    options::DeltaOptions,
    partition_values,
    predicate::FilterTranslator,
    schema::{Access, TableSchema},
    uri,
};

/// One snapshot of a table, with the columns that a query has declared.
#[derive(Debug)]
pub struct DeltaTable {
    file_systems: Arc<FileSystems>,
    descriptor: TableDescriptor,
    options: DeltaOptions,
    location: Location,
    snapshot: SnapshotRef,
    schema: TableSchema,
    declared: SchemaRef,
    /// The index in `schema` of each declared column.
    indices: Vec<usize>,
    /// The layout of all files. Its constant columns are the declared partition columns.
    layout: Arc<FileLayout>,
    /// The position of each constant column among the table's partition columns.
    partition_positions: Vec<usize>,
}

impl DeltaTable {
    /// Loads the snapshot that the options select, and checks the `declared` columns against it.
    pub async fn open(env: &Environment, table: &TableDescriptor, declared: SchemaRef) -> Result<Self> {
        let options = DeltaOptions::of(table)?;
        let location = env.file_systems.locate(&options.path)?;
        let snapshot = log::snapshot(&location, options.read_as_of()).await?;
        let schema = TableSchema::of(&location.url(), &snapshot)?;
        let indices = schema.find(&declared, Access::Read)?;
        let partitions = declared.fields().iter().zip(&indices).filter_map(|(column, index)| {
            Some((column.name().clone(), schema.partition_columns.iter().position(|other| other == index)?))
        });
        let (constants, partition_positions) = partitions.unzip();
        let unshifted = BTreeMap::from([("parquet.utc-timezone".to_owned(), true.to_string())]);
        let layout = Arc::new(FileLayout { format: FileFormat::Parquet, options: unshifted, constants });
        let mut descriptor = table.clone();
        // A task may have another working directory.
        descriptor.options.insert("path".to_owned(), location.url());
        let file_systems = Arc::clone(&env.file_systems);
        Ok(Self {
            file_systems,
            descriptor,
            options,
            location,
            snapshot,
            schema,
            declared,
            indices,
            layout,
            partition_positions,
        })
    }

    fn data_file(&self, file: &LiveFile, zone: Zone) -> Result<DataFile> {
        let values = partition_values::parse_all(&self.schema, &file.partition_values, zone)?;
        let deletes = file.deletion_vector.as_ref().map(serde_json::to_string).transpose();
        Ok(DataFile {
            modified_ms: file.modified_ms,
            rows: file.rows,
            constants: self.partition_positions.iter().map(|position| values[*position].clone()).collect(),
            deletes: deletes.map_err(|error| Error::Internal(error.to_string()))?,
            ..DataFile::new(uri::resolve(&self.location, &file.uri), file.bytes, &self.layout)
        })
    }
}

impl PlanScan for DeltaTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.declared)
    }

    fn pushdown(&self, filter: &Expr) -> TableProviderFilterPushDown {
        match is_on_columns(filter, &self.layout.constants) {
            true => TableProviderFilterPushDown::Exact,
            false => TableProviderFilterPushDown::Inexact,
        }
    }

    async fn plan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let zone = Zone::of_session(session.config_options());
        if self.options.assumes_utc && zone != Zone::UTC {
            return Err(Error::InvalidOption(
                "option `timestampAsOf` needs an offset such as `+01:00` unless the session's time zone is \
                 UTC; add one, or use FOR SYSTEM_TIME AS OF"
                    .to_owned(),
            ));
        }
        let names = self.declared.fields().iter().map(|column| column.name().as_str());
        let translator = FilterTranslator::new(&self.schema, names.zip(self.indices.iter().copied()));
        let predicate =
            filters.iter().filter_map(|filter| translator.translate(filter)).reduce(Predicate::and);
        let mut files =
            live_files::list(&self.location, Arc::clone(&self.snapshot), predicate.map(Arc::new)).await?;
        // The log lists the newest files first, and a stream's watermark wants them last.
        files.sort_by(|one, other| (one.modified_ms, &one.uri).cmp(&(other.modified_ms, &other.uri)));
        let files = files.iter().map(|file| self.data_file(file, zone)).collect::<Result<_>>()?;
        let mapping = self.schema.mapping(&self.declared, &self.indices);
        let columns = ScanColumns { columns: self.descriptor.columns.clone(), mapping, position: None };
        let (file_systems, table) = (self.file_systems.as_ref(), &self.descriptor);
        let scan = FileScan { file_systems, table, columns, projection, filters, limit };
        scan.plan(session, files).await.map_err(|error| match error {
            Error::Vanished { path } => Error::Invalid(format!(
                "version {} of the Delta table has the file `{path}`, which {VACUUMED}",
                self.snapshot.version()
            )),
            other => other,
        })
    }
}
