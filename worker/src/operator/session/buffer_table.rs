//! Stores the sessions and runs that keyed state does not have in a checkpoint. A restore adds them to it.
//!
//! If checkpoints are more than a gap apart, short sessions thus need no entry and no timer.

use std::sync::Arc;

use arrow::{
    array::{AsArray as _, BinaryArray, Int64Array, RecordBatch},
    datatypes::{DataType, Field, Int64Type, Schema, SchemaRef},
};
use datafusion::error::{DataFusionError, Result};
use thalweg_row::{Row as _, from_array, to_array};

use super::{
    encoded_rows::EncodedRows,
    operator::SessionWindows,
    store::STEP_KEYS,
    stored_key::{StoredKey, stored_keys},
};
use crate::state::{Snapshot, StateChunk, check_schema};

/// It follows the table of keyed state, and has each key's oldest run first.
pub const BUFFER_TABLE: u16 = 2;

impl SessionWindows {
    pub(super) fn snapshot_buffer(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        for sessions in self.unstored.make_contiguous().chunks(STEP_KEYS) {
            let rows = sessions
                .iter()
                .map(|(key, session)| (key, [session.first_ms, session.last_ms], &session.rows));
            snapshot.chunk(&chunk(&Vec::from_iter(rows))?);
        }
        let contents = self.content.copy(self.runs.all.len())?;
        for (runs, contents) in self.runs.all.chunks(STEP_KEYS).zip(contents.chunks(STEP_KEYS)) {
            let columns = self.runs.keys.take(&Vec::from_iter(runs.iter().map(|run| run.key)))?;
            let keys = stored_keys(&columns, runs.len(), self.options.key_groups)?;
            let rows = runs
                .iter()
                .enumerate()
                .map(|(at, run)| (&keys[at], [run.first_ms, run.last_ms], &contents[at]));
            snapshot.chunk(&chunk(&Vec::from_iter(rows))?);
        }
        Ok(())
    }

    pub(super) fn restore_buffer(&mut self, runs: &RecordBatch) -> Result<()> {
        check_schema(runs, &schema())?;
        let keys: Vec<StoredKey> = from_array(Arc::clone(runs.column(0))).map_err(key_error)?;
        self.store.state.load(&keys)?;
        let first = runs.column(1).as_primitive::<Int64Type>();
        let last = runs.column(2).as_primitive::<Int64Type>();
        let rows = runs.column(3).as_binary::<i32>();
        for (at, key) in keys.iter().enumerate() {
            self.last_ms = self.last_ms.max(last.value(at));
            self.store.add(key, first.value(at)..=last.value(at), EncodedRows::from_bytes(rows.value(at)));
        }
        self.store.state.fit_memory()
    }
}

fn chunk(runs: &[(&StoredKey, [i64; 2], &EncodedRows)]) -> Result<Arc<StateChunk>> {
    let columns = vec![
        to_array(runs.iter().map(|(key, ..)| *key)).map_err(key_error)?,
        Arc::new(Int64Array::from_iter_values(runs.iter().map(|(_, [first_ms, _], _)| *first_ms))),
        Arc::new(Int64Array::from_iter_values(runs.iter().map(|(_, [_, last_ms], _)| *last_ms))),
        Arc::new(BinaryArray::from_iter_values(runs.iter().map(|(.., rows)| rows.bytes()))),
    ];
    let key_groups = runs.iter().map(|(key, ..)| key.group).collect();
    Ok(StateChunk::new(BUFFER_TABLE, RecordBatch::try_new(schema(), columns)?, key_groups))
}

fn schema() -> SchemaRef {
    Arc::new(Schema::new(vec![
        Field::new("key", StoredKey::data_type(), false),
        Field::new("first", DataType::Int64, false),
        Field::new("last", DataType::Int64, false),
        Field::new("rows", DataType::Binary, false),
    ]))
}

fn key_error(error: anyhow::Error) -> DataFusionError {
    DataFusionError::External(error.into())
}
