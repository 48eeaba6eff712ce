//! Lists a watched directory and reads single files from it with the batch readers.
//!
//! A file's rows always come in the same order, so a restored reader can skip the rows it already emitted.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    execution::{SessionState, SessionStateBuilder, TaskContext, runtime_env::RuntimeEnv},
    physical_plan::{ExecutionPlan, metrics::Count},
    prelude::SessionConfig,
};
use futures::{StreamExt as _, stream::BoxStream};
use thalweg_plan::exec::ConnectorScan;

use super::closing::wait_until_readable;
use crate::{
    error::{Error, Result},
    file_system::registry::FileSystems,
    filesystem::{
        files::{self, TableFile},
        metadata,
        options::FilesystemOptions,
        reader,
        splits::FileSplit,
        table::FilesystemTable,
    },
    format::{FileFormat, parquet_damage},
    source::OpenReader,
};

/// The batches of one file, in order.
pub type Rows = BoxStream<'static, Result<RecordBatch>>;

/// Lists and opens the files of one watched table.
pub struct FileRows {
    table: FilesystemTable,
    format: FileFormat,
    file_systems: Arc<FileSystems>,
    scan: ConnectorScan,
    /// The schema of the emitted batches.
    schema: SchemaRef,
    session: SessionState,
    context: Arc<TaskContext>,
}

impl FileRows {
    /// Resolves the request's table and creates a DataFusion session for reading its files.
    pub fn new(
        file_systems: &Arc<FileSystems>,
        runtime: Arc<RuntimeEnv>,
        request: &OpenReader<'_>,
    ) -> Result<Self> {
        let descriptor = &request.scan.table;
        let options = FilesystemOptions::of(descriptor)?;
        let location = file_systems.locate(&options.path)?;
        let format = options.format;
        let schema = Arc::new(metadata::scan_schema(descriptor)?);
        let table = FilesystemTable::new(descriptor.clone(), options, location, schema)?;
        // A single partition keeps the row order deterministic.
        let config = SessionConfig::new().with_batch_size(request.batch_rows).with_target_partitions(1);
        let session = SessionStateBuilder::new().with_config(config).with_runtime_env(runtime).build();
        Ok(Self {
            table,
            format,
            file_systems: Arc::clone(file_systems),
            scan: request.scan.clone(),
            schema: Arc::clone(&request.schema),
            context: Arc::new(TaskContext::from(&session)),
            session,
        })
    }

    /// Lists the non-empty files. Returns `None` if the directory does not exist.
    pub async fn list(&self) -> Result<Option<Vec<TableFile>>> {
        match files::list(&self.table.location, &self.table.options, &self.table.descriptor).await {
            Err(Error::NotFound { .. }) => Ok(None),
            files => files.map(Some),
        }
    }

    /// Waits until a listed file is fully readable, then opens it.
    pub async fn open(&self, file: TableFile) -> Result<Rows> {
        let path = self.table.location.file_system.url(&file.status.path);
        let with_context = move |error| explain_deleted_file(error, &path);
        wait_until_readable(&self.table.location, &file).await.map_err(&with_context)?;
        let opened = match self.format {
            FileFormat::Parquet => self.open_planned(file).await,
            FileFormat::Csv | FileFormat::Json | FileFormat::Avro | FileFormat::Orc => self.open_split(file),
        };
        let rows = opened.map_err(&with_context)?;
        Ok(rows.map(move |batch| batch.map_err(&with_context)).boxed())
    }

    async fn open_planned(&self, file: TableFile) -> Result<Rows> {
        let projection = self.scan.projection.as_ref();
        let plan = self.table.file_plan(&self.session, file, projection).await?;
        let rows = plan.execute(0, Arc::clone(&self.context))?;
        let runtime = self.context.runtime_env();
        let explained = move |batch: datafusion::error::Result<RecordBatch>| {
            let (plan, runtime) = (Arc::clone(&plan), Arc::clone(&runtime));
            async move {
                match batch {
                    Ok(batch) => Ok(batch),
                    Err(error) => Err(explain(error, &plan, &runtime).await),
                }
            }
        };
        Ok(rows.then(explained).boxed())
    }

    fn open_split(&self, file: TableFile) -> Result<Rows> {
        let split = FileSplit {
            url: self.table.location.file_system.url(&file.status.path),
            start: 0,
            end: file.status.bytes,
            file_bytes: file.status.bytes,
            constants: file.constants,
        };
        let (schema, skipped) = (Arc::clone(&self.schema), Count::new());
        let splits = [split.encode(Vec::new())?];
        let rows = reader::open(&self.file_systems, &self.scan, &splits, schema, &self.context, skipped)?;
        Ok(rows.map(|batch| batch.map_err(Error::from)).boxed())
    }
}

async fn explain(
    error: datafusion::error::DataFusionError,
    plan: &Arc<dyn ExecutionPlan>,
    runtime: &RuntimeEnv,
) -> Error {
    match parquet_damage::explain(&error, plan, runtime).await {
        Some(precise) => precise,
        None => error.into(),
    }
}

fn explain_deleted_file(error: Error, path: &str) -> Error {
    match error {
        Error::NotFound { .. } | Error::Vanished { .. } => Error::Invalid(format!(
            "`{path}` was deleted from the watched directory before it was fully read: files must stay \
             until the job has read them"
        )),
        other => other,
    }
}
