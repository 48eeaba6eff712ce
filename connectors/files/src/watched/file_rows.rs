//! Lists a watched directory and reads single files from it with the batch readers.
//!
//! A file's rows always come in the same order, so a restored reader can skip the rows it already emitted.

use std::{
    collections::HashSet,
    sync::Arc,
    time::{Duration, Instant},
};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    execution::{TaskContext, runtime_env::RuntimeEnv},
    physical_plan::metrics::Count,
    prelude::SessionConfig,
};
use futures::{StreamExt as _, stream::BoxStream};
use thalweg_connector_core::{
    error::{Error, Result},
    source::OpenReader,
    storage::{FileStatus, Location, registry::FileSystems},
};
use thalweg_plan::exec::ConnectorScan;
use tokio::sync::Mutex;

use super::{
    closing::wait_until_readable,
    tree::{ListingOutcome, Tree},
};
use crate::{
    files::{TableFile, versions},
    options::FilesystemOptions,
    reader,
    splits::FileSplit,
};

/// The batches of one file, in order.
pub type Rows = BoxStream<'static, Result<RecordBatch>>;

/// Lists and opens the files of one watched table.
pub struct FileRows {
    options: FilesystemOptions,
    location: Location,
    tree: Mutex<Tree>,
    file_systems: Arc<FileSystems>,
    scan: ConnectorScan,
    /// The schema of the emitted batches.
    schema: SchemaRef,
    context: TaskContext,
    /// Counts the malformed records and files that were skipped.
    pub skipped: Count,
}

impl FileRows {
    /// Resolves the request's table.
    pub fn new(
        file_systems: &Arc<FileSystems>,
        runtime: Arc<RuntimeEnv>,
        request: &OpenReader<'_>,
    ) -> Result<Self> {
        let options = FilesystemOptions::of(&request.scan.table)?;
        let config = SessionConfig::new().with_batch_size(request.batch_rows);
        let location = file_systems.locate(&options.path)?;
        Ok(Self {
            tree: Mutex::new(Tree::new(location.clone(), Instant::now())),
            location,
            options,
            file_systems: Arc::clone(file_systems),
            scan: request.scan.clone(),
            schema: Arc::clone(&request.schema),
            context: TaskContext::default().with_session_config(config).with_runtime(runtime),
            skipped: Count::new(),
        })
    }

    /// Looks for changes. A directory that does not exist counts as unchanged, except on an object store,
    /// where that is an empty directory.
    pub async fn look(&self) -> Result<ListingOutcome> {
        match self.tree.lock().await.look(Instant::now()).await {
            Err(Error::NotFound { .. }) if self.location.file_system.is_object_store() => {
                Ok(ListingOutcome::Changed { existing: HashSet::new(), new: Vec::new() })
            }
            Err(Error::NotFound { .. }) => Ok(ListingOutcome::Unchanged { pause: Duration::ZERO }),
            look => look,
        }
    }

    /// Makes the next look list everything, and report all files as new.
    pub async fn forget_listing(&self) {
        *self.tree.lock().await = Tree::new(self.location.clone(), Instant::now());
    }

    /// Adds a file's partition and metadata values.
    pub fn describe(&self, status: FileStatus) -> Result<TableFile> {
        TableFile::of(status, &self.options, &self.scan.table)
    }

    /// Opens the current version of a listed file, once that is fully readable. Also returns its status.
    pub async fn open(&self, mut file: TableFile) -> Result<(FileStatus, Rows)> {
        if !self.location.file_system.is_object_store()
            && let Some(status) = self.location.file_system.status(&file.status.path).await?
            && status.bytes > 0
        {
            file = self.describe(status)?;
        }
        let url = self.location.file_system.url(&file.status.path);
        wait_until_readable(&self.location, &file)
            .await
            .map_err(|error| explain_deleted_file(error, &url))?;
        let bytes = file.status.bytes;
        let version = versions(&self.location, std::slice::from_ref(&file), self.options.format).await.pop();
        let split =
            FileSplit { url, start: 0, end: bytes, file_bytes: bytes, constants: file.constants, version };
        let (splits, schema) = ([split.encode(Vec::new())?], Arc::clone(&self.schema));
        let rows = reader::open(
            &self.file_systems,
            &self.scan,
            &splits,
            schema,
            &self.context,
            self.skipped.clone(),
        )?;
        let rows =
            rows.map(move |batch| batch.map_err(|error| explain_deleted_file(error.into(), &split.url)));
        Ok((file.status, rows.boxed()))
    }
}

fn explain_deleted_file(error: Error, path: &str) -> Error {
    match error {
        Error::NotFound { .. } | Error::Vanished { .. } => Error::Invalid(format!(
            "`{path}` was deleted from the watched directory before it was fully read; restore the job to go \
             on without it, and leave files in place until they are read"
        )),
        other => other,
    }
}
