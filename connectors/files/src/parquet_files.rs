//! Reads Parquet files one at a time, for watched directories and for scans that skip damaged files.
//!
//! Each file gets its own DataFusion scan. So its rows come in order, and an error belongs to that file.

use std::{panic::AssertUnwindSafe, sync::Arc};

use arrow::{array::RecordBatch, error::ArrowError};
use datafusion::{
    error::DataFusionError,
    execution::{SessionState, SessionStateBuilder, TaskContext},
    physical_plan::ExecutionPlan,
    prelude::SessionConfig,
};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream::BoxStream};
use thalweg_connector_core::error::{Error, Result};
use thalweg_formats::{parquet_damage, schema};

use crate::{files::TableFile, table::FilesystemTable};

/// Opens single files of one table.
pub struct ParquetFiles {
    table: FilesystemTable,
    /// The indices of the table's columns to read.
    projection: Vec<usize>,
    session: SessionState,
    context: Arc<TaskContext>,
}

impl ParquetFiles {
    /// Takes the batch size and the runtime from `task`.
    pub fn new(table: FilesystemTable, projection: Vec<usize>, task: &TaskContext) -> Self {
        let config = SessionConfig::new()
            .with_batch_size(task.session_config().batch_size())
            .with_target_partitions(1);
        let session =
            SessionStateBuilder::new().with_config(config).with_runtime_env(task.runtime_env()).build();
        Self { table, projection, context: Arc::new(TaskContext::from(&session)), session }
    }

    /// Reads the file's footer, and returns its rows.
    pub async fn open(&self, file: TableFile) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let url = self.table.location.file_system.url(&file.status.path);
        // A corrupt footer or page can make the decoder panic.
        let planning = AssertUnwindSafe(self.table.file_plan(&self.session, file, Some(&self.projection)));
        let undecodable = |_| Error::damaged(&url, "Parquet", "its footer cannot be decoded".into());
        let plan = planning.catch_unwind().await.map_err(undecodable)??;
        let rows = AssertUnwindSafe(plan.execute(0, Arc::clone(&self.context))?).catch_unwind();
        let scan = Arc::new(FileScan { url, plan, context: Arc::clone(&self.context) });
        let rows = rows.map(|batch| batch.map_err(|_| None).and_then(|batch| batch.map_err(Some)));
        Ok(rows.or_else(move |error| Arc::clone(&scan).fail(error)).boxed())
    }
}

struct FileScan {
    url: String,
    plan: Arc<dyn ExecutionPlan>,
    context: Arc<TaskContext>,
}

impl FileScan {
    /// Names the file in an error. `None` stands for a panic.
    async fn fail(self: Arc<Self>, error: Option<DataFusionError>) -> Result<RecordBatch> {
        let Some(error) = error else {
            return Err(Error::damaged(&self.url, "Parquet", "its pages cannot be decoded".into()));
        };
        if let Some(reason) = parquet_damage::refused_page(&error) {
            return Err(Error::damaged(&self.url, "Parquet", reason.into()));
        }
        if let Some(precise) = parquet_damage::explain(&error, &self.plan, &self.context.runtime_env()).await
        {
            return Err(precise);
        }
        if parquet_damage::is_from_decoder(&error) {
            return Err(Error::damaged(&self.url, "Parquet", error.into()));
        }
        if let DataFusionError::ArrowError(cause, _) = &error
            && matches!(**cause, ArrowError::CastError(_) | ArrowError::InvalidArgumentError(_))
        {
            return Err(schema::unfit(&self.url, cause));
        }
        Err(error.into())
    }
}
