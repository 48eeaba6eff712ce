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
    guarantees::LossPolicy,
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
    files::{TableFile, between_commits, versions},
    options::FilesystemOptions,
    reader,
    splits::FileSplit,
};

/// The most tables whose commits one look waits for. Each costs another listing.
const TABLES_MAX: usize = 8;

/// The batches of one file, in order.
pub type Rows = BoxStream<'static, Result<RecordBatch>>;

/// Lists and opens the files of one watched table.
pub struct FileRows {
    options: FilesystemOptions,
    location: Location,
    tree: Mutex<Tree>,
    file_systems: Arc<FileSystems>,
    scan: ConnectorScan,
    policy: LossPolicy,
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
            policy: LossPolicy::of(&request.scan.table),
            schema: Arc::clone(&request.schema),
            context: TaskContext::default().with_session_config(config).with_runtime(runtime),
            skipped: Count::new(),
        })
    }

    /// Looks for changes. If a job may be committing the new files, looks again after its commit, which can
    /// still add files or be undone.
    pub async fn look(&self) -> Result<ListingOutcome> {
        let outcome = self.look_once().await?;
        let ListingOutcome::Changed { new, .. } = &outcome else { return Ok(outcome) };
        let tables = self.tree.lock().await.written_tables(new);
        if tables.len() > TABLES_MAX {
            self.policy.possible(format!(
                "jobs write to more than {TABLES_MAX} tables in the watched directory, so the stream may read a \
                 part of a commit; watch fewer tables"
            ));
            return Ok(outcome);
        }
        let outcome = Mutex::new(outcome);
        for path in tables {
            let table = Location { path, ..self.location.clone() };
            match between_commits(&table, || self.look_again(&outcome)).await {
                // The user may have access to one partition only.
                Ok(_) | Err(Error::PermissionDenied { .. } | Error::NotAllowed { .. }) => {}
                Err(error) => {
                    self.policy.possible(format!("the stream may read a part of a commit: {error}"))
                }
            }
        }
        Ok(outcome.into_inner())
    }

    async fn look_again(&self, outcome: &Mutex<ListingOutcome>) -> Result<()> {
        let next = self.look_once().await?;
        outcome.lock().await.merge(next);
        Ok(())
    }

    /// A directory that does not exist counts as unchanged, except on an object store, where that is an empty
    /// directory.
    async fn look_once(&self) -> Result<ListingOutcome> {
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

    /// Returns a file's URL.
    pub fn url(&self, file: &TableFile) -> String {
        self.location.file_system.url(&file.status.path)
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
        let url = self.url(&file);
        wait_until_readable(&self.location, &file).await?;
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
        Ok((file.status, rows.map(|batch| batch.map_err(Error::from)).boxed()))
    }
}
