//! Plans scans of `filesystem` tables.
//!
//! Planning lists the partitions that the filters leave, and prunes their files by partition and metadata
//! columns. Parquet files then go to DataFusion's file scan. Files of the other formats go to this crate's
//! readers, and so do the Parquet files of a table that skips damaged ones.

use std::{ops::Range, sync::Arc};

use arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};
use datafusion::{
    catalog::Session,
    common::{ScalarValue, project_schema},
    datasource::listing::{PartitionedFile, helpers::expr_applicable_for_cols},
    logical_expr::{Expr, TableProviderFilterPushDown},
    physical_plan::{ExecutionPlan, empty::EmptyExec},
};
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::LossPolicy,
    options::TableOptions,
    provider::PlanScan,
    storage::{Location, listing::NoFilter},
};
use thalweg_formats::{
    FileFormat, infer, missing,
    options::{LEGACY_ROWS, with_session_zone},
    parquet::{self, time::ReadTime},
    schema,
    text::TextRange,
};
use thalweg_graph::{Options, options::LEGACY_STATE, table::TableDescriptor};
use thalweg_plan::{
    exec::{ConnectorScan, ConnectorSourceExec},
    functions::zone::Zone,
    sql_type::SqlType,
};

use crate::{
    bucket::BUCKETS,
    constant_filters::{is_on_columns, passing},
    files::{self, TableFile},
    metadata,
    options::FilesystemOptions,
    parquet_scan::{self, ParquetScan},
    partition,
    pruning::Pruning,
    scan_listing,
    splits::{self, FileSplit, Splitter},
    table_formats,
};

/// In the name of the first file that a task of Spark writes to a partition.
const SPARK_FILE_COUNTER: &str = ".c000.";

/// A `filesystem` table that is read.
#[derive(Debug)]
pub struct FilesystemTable {
    pub(super) descriptor: TableDescriptor,
    pub(super) options: FilesystemOptions,
    pub(super) location: Location,
    /// The physical columns in declared order, then the metadata columns.
    schema: SchemaRef,
    /// The columns stored in the files.
    file_schema: SchemaRef,
    /// The columns that are constant within a file: partition columns, then metadata columns.
    constant_schema: SchemaRef,
}

impl FilesystemTable {
    /// Creates the table without any I/O. `schema` holds the physical and metadata columns.
    pub fn new(
        descriptor: TableDescriptor,
        options: FilesystemOptions,
        location: Location,
        schema: SchemaRef,
    ) -> Result<Self> {
        let (constant, file) = partition::positions(&schema, &metadata::constant_columns(&descriptor))?;
        let project = |positions: &[usize]| {
            schema.project(positions).map(Arc::new).map_err(|error| Error::Rows(error.into()))
        };
        let (constant_schema, file_schema) = (project(&constant)?, project(&file)?);
        Ok(Self { descriptor, options, location, schema, file_schema, constant_schema })
    }

    /// Returns a partition column of instants, if the session's zone suggests that writers are not in UTC.
    fn ambiguous_key(&self, session: &dyn Session) -> Option<&str> {
        let mut keys = self.constant_schema.fields().iter().take(self.descriptor.partition_keys.len());
        let key = keys.find(|key| matches!(key.data_type(), DataType::Timestamp(_, Some(_))))?;
        (Zone::of_session(session.config_options()) != Zone::UTC).then_some(key.name().as_str())
    }

    fn pruning(&self, session: &dyn Session, filters: &[Expr]) -> Result<Pruning<'_>> {
        let keys: Vec<&str> = self.descriptor.partition_keys.iter().map(String::as_str).collect();
        let on_keys = |filter: &&Expr| !keys.is_empty() && expr_applicable_for_cols(&keys, filter);
        let filters: Vec<&Expr> = filters.iter().filter(on_keys).collect();
        // Above its own level, a key has no value yet.
        let fields = self.constant_schema.fields()[..keys.len()].iter();
        let fields: Vec<_> = fields.map(|field| Field::clone(field).with_nullable(true)).collect();
        Pruning::new(session, Arc::new(Schema::new(fields)), &self.options.default_partition_name, &filters)
    }

    fn is_on_constants(&self, filter: &Expr) -> bool {
        is_on_columns(filter, &metadata::constant_columns(&self.descriptor))
    }

    /// Keeps the files whose constant columns pass the filters, and returns each with those columns' values.
    fn prune(
        &self,
        session: &dyn Session,
        files: Vec<TableFile>,
        filters: &[Expr],
    ) -> Result<Vec<(TableFile, Vec<ScalarValue>)>> {
        let typed = files.into_iter().map(|file| self.typed_constants(&file).map(|values| (file, values)));
        let files = typed.collect::<Result<Vec<_>>>()?;
        let values: Vec<_> = files.iter().map(|(_, values)| values.as_slice()).collect();
        let passed = passing(session, &self.constant_schema, &values, filters)?;
        Ok(files.into_iter().zip(passed).filter_map(|(file, passed)| passed.then_some(file)).collect())
    }

    fn in_session(&self, session: &dyn Session) -> TableDescriptor {
        let mut table = with_session_zone(&self.descriptor, session.config_options());
        let given = session.config().get_extension::<Options>().unwrap_or_default();
        let is_text = matches!(self.options.format, FileFormat::Csv | FileFormat::Json);
        if is_text && given.get(&LEGACY_STATE).unwrap_or_default() {
            table.options.insert(LEGACY_ROWS.name.to_owned(), true.to_string());
        }
        table
    }

    fn typed_constants(&self, file: &TableFile) -> Result<Vec<ScalarValue>> {
        let typed = |(field, value): (&Arc<Field>, &Option<String>)| {
            partition::typed(&file.status.path, field.name(), value.as_deref(), field.data_type())
        };
        self.constant_schema.fields().iter().zip(&file.constants).map(typed).collect()
    }

    /// Reports a watched directory that belongs to a table format. Its readers report a failure to reach it.
    async fn check_watched(&self, policy: &LossPolicy) -> Result<()> {
        let file_system = self.location.file_system.as_ref();
        if matches!(self.options.format, FileFormat::Parquet | FileFormat::Orc | FileFormat::Avro)
            && let Ok(Some(owner)) = table_formats::owner_of(file_system, &self.location.path).await
        {
            match scan_listing::list(&self.location, &NoFilter, policy).await {
                Ok(_) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
            policy.possible(owner.explain(file_system, "whose rows are read again when it rewrites a file"));
        }
        Ok(())
    }

    /// Plans the scan of a watched directory. It has no splits, because the readers discover the files.
    fn watched_scan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let asked = TableOptions(&self.descriptor.options).value::<u64>("scan.parallelism");
        let partitions = asked.map_or(session.config().target_partitions(), |asked| asked as usize);
        let partitions = partitions.clamp(1, usize::from(BUCKETS));
        let scan = ConnectorScan::new(self.in_session(session), projection.cloned(), None);
        let schema = project_schema(&self.schema, projection)?;
        Ok(Arc::new(ConnectorSourceExec::new(scan, schema, vec![Vec::new(); partitions])))
    }

    /// Plans a scan of one Parquet file. Rows keep their order if the session has one target partition.
    pub(super) async fn file_plan(
        &self,
        session: &dyn Session,
        file: TableFile,
        projection: Option<&Vec<usize>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let values = self.typed_constants(&file)?;
        self.file_scan(session, vec![(file, values)], projection, None).await
    }

    async fn file_scan(
        &self,
        session: &dyn Session,
        files: Vec<(TableFile, Vec<ScalarValue>)>,
        projection: Option<&Vec<usize>>,
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let mut partitioned = Vec::with_capacity(files.len());
        for (file, values) in files {
            partitioned
                .push(PartitionedFile::new_from_meta(file.object_meta()?).with_partition_values(values));
        }
        let scan = ParquetScan {
            file_system: self.location.file_system.as_ref(),
            table: &self.descriptor.path,
            columns: parquet::Columns {
                table: Arc::clone(&self.file_schema),
                wanted: Arc::unwrap_or_clone(project_schema(&self.schema, projection)?),
                time: ReadTime::of(TableOptions(&self.in_session(session).options)),
                mapping: None,
            },
            constants: self.constant_schema.fields().clone(),
            projection: self.source_projection(projection)?,
            limit,
        };
        parquet_scan::plan(session, scan.config(session, partitioned).await?)
    }

    /// Maps a projection to the column order of DataFusion's file scan: file columns, then constant columns.
    fn source_projection(&self, projection: Option<&Vec<usize>>) -> Result<Vec<usize>> {
        let constant = metadata::constant_columns(&self.descriptor);
        let (constant, file) = partition::positions(&self.schema, &constant)?;
        let order: Vec<usize> = file.into_iter().chain(constant).collect();
        let wanted = projection.cloned().unwrap_or_else(|| (0..self.schema.fields().len()).collect());
        let position = |column: &usize| {
            let found = order.iter().position(|other| other == column);
            found.ok_or_else(|| Error::Internal(format!("column {column} is not in the table")))
        };
        wanted.iter().map(position).collect()
    }

    async fn connector_scan(
        &self,
        session: &dyn Session,
        files: Vec<(TableFile, Vec<ScalarValue>)>,
        projection: Option<&Vec<usize>>,
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let files: Vec<TableFile> = files.into_iter().map(|(file, _)| file).collect();
        let schema = project_schema(&self.schema, projection)?;
        self.warn_of_missing_columns(&files, &schema).await?;
        let sizes: Vec<_> = files.iter().map(|file| (file.status.path.as_str(), file.status.bytes)).collect();
        let statistics =
            splits::estimate(&self.schema, sizes.iter().map(|(_, bytes)| bytes).sum(), projection);
        let (file_system, format) = (self.location.file_system.as_ref(), self.options.format);
        // Dead letters count lines from the start of the file, and must not depend on the parallelism.
        let keeps_whole = self.options.dead_letter_path.is_some() || format == FileFormat::Parquet;
        let options = TableOptions(&self.descriptor.options);
        let versions = files::versions(&self.location, &files, format).await;
        let encode = |index: usize, Range { start, end }, hosts| {
            let TableFile { status, constants } = files[index].clone();
            FileSplit {
                url: file_system.url(&status.path),
                start,
                end,
                file_bytes: status.bytes,
                constants,
                version: Some(versions[index]),
            }
            .encode(hosts)
        };
        let splitter = Splitter { session, file_system, format, options, keeps_whole, limit };
        let splits = splitter.assign(&sizes, encode).await?;
        let mut scan = ConnectorScan::new(self.in_session(session), projection.cloned(), limit);
        // What is skipped as malformed must not depend on a query's conditions.
        scan.filterable = splitter.filterable(&schema).filter(|_| !self.options.skips_malformed);
        Ok(Arc::new(ConnectorSourceExec::new(scan, schema, splits).with_statistics(statistics)))
    }

    async fn warn_of_missing_columns(&self, files: &[TableFile], wanted: &SchemaRef) -> Result<()> {
        let (store, root) = (self.location.file_system.object_store(), self.location.file_system.root());
        let mut sample = Vec::new();
        for file in files.iter().step_by(files.len().div_ceil(missing::FILES_MAX).max(1)) {
            sample.push(TextRange::whole(&store, root, file.object_meta()?));
        }
        let (format, options) = (self.options.format, TableOptions(&self.descriptor.options));
        missing::warn(format, options, sample, &self.file_schema, wanted).await;
        Ok(())
    }
}

impl PlanScan for FilesystemTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn pushdown(&self, filter: &Expr) -> TableProviderFilterPushDown {
        match self.options.monitor_interval {
            // The files of a watched directory are unknown during planning, so nothing can be pruned.
            Some(_) => TableProviderFilterPushDown::Unsupported,
            None if self.is_on_constants(filter) => TableProviderFilterPushDown::Exact,
            None => TableProviderFilterPushDown::Inexact,
        }
    }

    async fn plan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let policy = LossPolicy::of(&self.descriptor);
        if self.options.monitor_interval.is_some() {
            self.check_watched(&policy).await?;
            return self.watched_scan(session, projection);
        }
        let instants = self.ambiguous_key(session);
        let pruning = self.pruning(session, if instants.is_some() { &[] } else { filters })?;
        let may_be_missing = TableOptions(&self.descriptor.options).value("scan.ignore-missing-path");
        let files = match scan_listing::list(&self.location, &pruning, &policy).await {
            Err(Error::NotFound { .. }) if may_be_missing == Some(true) => Vec::new(),
            listed => listed?,
        };
        let files = files.into_iter().map(|file| TableFile::of(file, &self.options, &self.descriptor));
        let files = files.collect::<Result<Vec<_>>>()?;
        if let Some(key) = instants
            && let Some(file) = files.iter().find(|file| file.status.name().contains(SPARK_FILE_COUNTER))
        {
            return Err(Error::Invalid(format!(
                "Spark has written `{}`, and names the directory of a timestamp in its own time zone, but that \
                 of a TIMESTAMP_LTZ is read as UTC; declare `{key}` as TIMESTAMP, and cast it in the query",
                file.status.path
            )));
        }
        let files = self.prune(session, files, filters)?;
        if files.is_empty() {
            return Ok(Arc::new(EmptyExec::new(project_schema(&self.schema, projection)?)));
        }
        // The limit can be pushed into the scan only if pruning fully evaluated every filter.
        let limit = limit.filter(|_| filters.iter().all(|filter| self.is_on_constants(filter)));
        match self.options.format == FileFormat::Parquet && !self.options.skips_malformed {
            true => self.file_scan(session, files, projection, limit).await,
            false => self.connector_scan(session, files, projection, limit).await,
        }
    }
}

/// Infers the schema of a table declared without columns: the files' columns, then the partition columns as
/// strings.
pub async fn infer_schema(
    session: &dyn Session,
    location: &Location,
    options: &FilesystemOptions,
    table: &TableDescriptor,
) -> Result<Schema> {
    let files = files::some_statuses(location).await?.into_iter();
    let files = files.map(|status| TableFile::of(status, options, table)).collect::<Result<Vec<_>>>()?;
    if files.is_empty() {
        return Err(Error::Invalid(format!(
            "`{}` has no files to take the columns from; declare the table's columns",
            location.url()
        )));
    }
    let keys =
        table.partition_keys.iter().map(|key| Field::new(key, SqlType::String.to_arrow(), true)).collect();
    schema_of_files(session, location, options, table, &files, keys).await
}

/// Returns the columns of a sample of `files`, followed by the partition columns `keys`.
pub(super) async fn schema_of_files(
    session: &dyn Session,
    location: &Location,
    options: &FilesystemOptions,
    table: &TableDescriptor,
    files: &[TableFile],
    keys: Fields,
) -> Result<Schema> {
    let sample: Vec<_> = parquet::sample(files.len()).into_iter().map(|position| &files[position]).collect();
    let metas = sample.iter().map(|file| file.object_meta()).collect::<Result<Vec<_>>>()?;
    let store = location.file_system.object_store();
    let root = location.file_system.root();
    let in_files = match options.format {
        FileFormat::Parquet if options.skips_malformed => {
            let mut readable = Vec::new();
            for meta in metas {
                match parquet::infer(session, &store, root, vec![meta.clone()]).await {
                    Err(Error::DamagedFile { .. }) => {}
                    _ => readable.push(meta),
                }
            }
            parquet::infer(session, &store, root, readable).await?
        }
        FileFormat::Parquet => parquet::infer(session, &store, root, metas).await?,
        format => infer::infer(format, &store, root, metas, TableOptions(&table.options)).await?,
    };
    let stored_keys = schema::match_fields(in_files.fields(), &keys);
    let fields = in_files.fields().iter().enumerate();
    let fields = fields.filter(|(position, field)| {
        !stored_keys.contains(&Some(*position)) && schema::has_sql_type(field, &table.path)
    });
    Ok(Schema::new(fields.map(|(_, field)| field).chain(&keys).cloned().collect::<Vec<_>>()))
}
