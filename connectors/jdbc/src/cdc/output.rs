//! Builds the batches of the declared tables, and sends them to the reader together with positions.

use std::{iter::repeat_n, sync::Arc};

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch, StringViewArray, TimestampMillisecondArray},
    compute::cast,
    error::ArrowError,
};
use thalweg_connector_core::error::{Error, Result};
use tokio::sync::mpsc;

use super::{state::ReaderState, tables::DeclaredTable};
use crate::{
    driver::change_log::{RowChange, RowKind},
    schema::TableName,
};

/// What the capturing task sends to the reader.
pub struct CaptureMessage {
    /// The number of a declared table, and its changes.
    pub rows: Option<(u32, RecordBatch)>,
    /// The state after these rows, if they end a transaction or a chunk.
    pub state: Option<ReaderState>,
    /// Whether all snapshots are done, and the log had nothing more.
    pub has_caught_up: bool,
}

/// Holds back the latest batch, so that the last rows of a transaction come with its position.
pub struct MessageSender {
    pub sender: mpsc::Sender<CaptureMessage>,
    pub held: Option<(u32, RecordBatch)>,
}

impl MessageSender {
    pub async fn rows(&mut self, table: usize, batch: RecordBatch) -> Result<()> {
        match self.held.replace((table as u32, batch)) {
            None => Ok(()),
            rows => self.send(CaptureMessage { rows, state: None, has_caught_up: false }).await,
        }
    }

    pub async fn state(&mut self, state: ReaderState, has_caught_up: bool) -> Result<()> {
        let rows = self.held.take();
        self.send(CaptureMessage { rows, state: Some(state), has_caught_up }).await
    }

    async fn send(&self, message: CaptureMessage) -> Result<()> {
        self.sender.send(message).await.map_err(|_| Error::Internal("the log's reader has ended".to_owned()))
    }
}

/// Adds the metadata columns and the weight to the rows of the table `name`, and leaves out the key's copy.
pub fn with_metadata(
    declared: &DeclaredTable,
    name: &TableName,
    rows: &RecordBatch,
    changes: &[RowChange],
) -> Result<RecordBatch, ArrowError> {
    let repeated = |text: &str| -> ArrayRef {
        Arc::new(StringViewArray::from_iter_values(repeat_n(text, changes.len())))
    };
    let mut physical = rows.columns().iter();
    let mut columns = Vec::with_capacity(declared.schema.fields().len());
    for (field, key) in declared.schema.fields().iter().zip(&declared.metadata) {
        let values: ArrayRef = match key.as_deref() {
            None => physical.next().cloned().ok_or_else(|| ArrowError::SchemaError(field.name().clone()))?,
            Some("table_name") => repeated(&name.name),
            Some("database_name") if declared.options.is_postgres => repeated(&declared.options.id.name),
            Some("database_name" | "schema_name") => repeated(name.schema.as_deref().unwrap_or_default()),
            Some("op_ts") => {
                let times = changes.iter().map(|change| change.time_ms);
                Arc::new(TimestampMillisecondArray::from_iter_values(times).with_timezone("+00:00"))
            }
            Some(_) => {
                Arc::new(StringViewArray::from_iter_values(changes.iter().map(|change| match change.kind {
                    RowKind::Insert => "+I",
                    RowKind::UpdateBefore => "-U",
                    RowKind::UpdateAfter => "+U",
                    RowKind::Delete => "-D",
                })))
            }
        };
        columns.push(cast(&values, field.data_type())?);
    }
    let weights = changes.iter().map(|change| if change.kind.adds_row() { 1 } else { -1 });
    columns.push(Arc::new(Int64Array::from_iter_values(weights)));
    RecordBatch::try_new(Arc::clone(&declared.schema), columns)
}
