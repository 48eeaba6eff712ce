//! The part of a connector that writes rows in tasks.

use std::time::Duration;

use arrow::{
    array::{ArrayRef, RecordBatch},
    datatypes::Schema,
};
use async_trait::async_trait;
use datafusion::{config::ConfigOptions, error::Result as RowsResult};
use thalweg_graph::{
    table::{Committable, SinkDescriptor, TableDescriptor},
    task::Written,
};
use thalweg_plan::changelog_mode::ChangelogMode;

use crate::{
    environment::Environment,
    error::{Error, Result},
    guarantees::SinkGuarantees,
    writer::{OpenWriter, SinkWriter},
};

/// Names the part of a table that stores each row, such as an index. Each part has its own row for a key.
pub type RowRouter = Box<dyn Fn(&RecordBatch) -> RowsResult<ArrayRef> + Send + Sync>;

/// Checks writes and opens their writers.
#[async_trait]
pub trait TableSink: Send + Sync {
    /// Declares what a job gets that writes to the sink. The sink may be that of a mutation.
    fn sink_guarantees(&self, sink: &SinkDescriptor) -> SinkGuarantees;

    /// Adds the lease, which the worker gives to every sink whose old rows could replace newer ones.
    fn effective_guarantees(&self, sink: &SinkDescriptor) -> SinkGuarantees {
        let declared = self.sink_guarantees(sink);
        let upserts = || matches!(self.sink_changes(&sink.table), Ok(ChangelogMode::Upsert));
        if declared == SinkGuarantees::IMMEDIATE && upserts() { SinkGuarantees::LEASED } else { declared }
    }

    /// Returns how long a writer that does not stage its output may buffer rows between checkpoints.
    fn flush_delay(&self, _table: &TableDescriptor) -> Duration {
        Duration::ZERO
    }

    /// Checks that a valid table supports the requested write for rows of `schema`.
    fn validate_sink(&self, env: &Environment, sink: &SinkDescriptor, schema: &Schema) -> Result<()>;

    /// Returns `None` if the primary key alone decides where a row is stored.
    fn row_router(&self, _table: &TableDescriptor) -> Result<Option<RowRouter>> {
        Ok(None)
    }

    /// Returns the changelog mode that the sink accepts.
    fn sink_changes(&self, _table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(ChangelogMode::Append)
    }

    /// Returns whether a number that is too large for a DECIMAL column fails the job despite `on-data-loss`.
    fn refuses_overflow(&self) -> bool {
        false
    }

    /// Adds the session's settings that writers need to the table's options.
    fn adapt_to_session(&self, _table: &mut TableDescriptor, _session: &ConfigOptions) {}

    /// Opens the writer for one plan partition of one attempt.
    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>>;

    /// Returns what a batch task has written, whose writers took `rows` and returned `committables`.
    fn written(&self, rows: u64, _committables: &[Committable]) -> Result<Written> {
        Ok(Written { rows, ..Written::default() })
    }
}

/// Refuses `INSERT OVERWRITE`, for a sink that keeps no rows.
pub fn refuse_overwrite(sink: &SinkDescriptor) -> Result<()> {
    if !sink.overwrite {
        return Ok(());
    }
    let connector = sink.table.connector();
    Err(Error::Unsupported(format!("connector `{connector}` has nothing to overwrite; use INSERT INTO")))
}

pub(crate) fn read_only(table: &TableDescriptor) -> Error {
    Error::Unsupported(format!("connector `{}` can be read but not written", table.connector()))
}
