//! Restores sessions from keyed state, or from the two tables of earlier releases.
//!
//! There, table 0 has the keys and the first and last time of each open session. Table 1 follows it, with
//! input rows, or with partial aggregates whose pane is a time within their session.

use std::sync::Arc;

use arrow::{
    array::{Array as _, AsArray as _, RecordBatch},
    compute::cast,
    datatypes::{DataType, Field, Int64Type, Schema},
    ipc::{reader::StreamReader, writer::StreamWriter},
};
use bytes::Bytes;
use datafusion::error::Result;

use super::{
    buffer_table::BUFFER_TABLE,
    encoded_rows::{EncodedRows, encode},
    operator::SessionWindows,
    store::STEP_KEYS,
    stored_key::stored_keys,
};
use crate::state::{Restored, check_schema, decode_value, encode_value, progress::Progress};

const ROWS_TABLE: u16 = 1;

impl SessionWindows {
    /// Returns the progress, the latest time and the schema, because encoded rows do not show their types.
    pub(super) fn stored_value(&self) -> Result<Bytes> {
        let schema = StreamWriter::try_new(Vec::new(), self.content.state_schema())?.into_inner()?;
        Ok(encode_value(&(&self.progress, self.last_ms, schema)))
    }

    pub(super) fn restore_any_layout(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        // The values of earlier releases end after the progress.
        for (_, last_ms, schema) in
            restored.values.iter().flat_map(|value| decode_value::<(Progress, i64, Vec<u8>)>(value))
        {
            self.last_ms = self.last_ms.max(last_ms);
            let stored = RecordBatch::new_empty(StreamReader::try_new(&schema[..], None)?.schema());
            check_schema(&stored, self.content.state_schema())?;
        }
        for chunk in restored.chunks {
            let count = chunk.rows.num_rows();
            let mut steps = (0..count)
                .step_by(STEP_KEYS)
                .map(|first| chunk.rows.slice(first, STEP_KEYS.min(count - first)));
            if chunk.table == BUFFER_TABLE {
                self.restore_buffer(&chunk.rows)?;
            } else if chunk.table == ROWS_TABLE {
                steps.try_for_each(|rows| self.restore_rows(&rows))?;
            } else if chunk.rows.column_by_name("last").is_some() {
                steps.try_for_each(|rows| self.restore_bounds(&rows))?;
            } else {
                self.store.state.restore(Restored {
                    chunks: vec![chunk],
                    unstored: restored.unstored,
                    values: Vec::new(),
                })?;
            }
        }
        Ok(())
    }

    fn restore_bounds(&mut self, rows: &RecordBatch) -> Result<()> {
        let mut fields = self.content.key_schema()?.fields().to_vec();
        let width = fields.len();
        fields.extend(["first", "last"].map(|name| Arc::new(Field::new(name, DataType::Int64, false))));
        check_schema(rows, &Arc::new(Schema::new(fields)))?;
        let keys = stored_keys(&rows.columns()[..width], rows.num_rows(), self.options.key_groups)?;
        self.store.state.load(&keys)?;
        let first = rows.column(width).as_primitive::<Int64Type>();
        let last = rows.column(width + 1).as_primitive::<Int64Type>();
        for (row, key) in keys.iter().enumerate() {
            self.last_ms = self.last_ms.max(last.value(row));
            self.store.add(key, first.value(row)..=last.value(row), EncodedRows::default());
        }
        self.store.state.fit_memory()
    }

    fn restore_rows(&mut self, rows: &RecordBatch) -> Result<()> {
        check_schema(rows, self.content.state_schema())?;
        let (keys, time) = match self.content.kernel().map(|kernel| kernel.pane_column()) {
            Some(pane) => (rows.columns()[..pane].to_vec(), pane),
            None => (self.content.keys(rows)?, self.options.time),
        };
        let keys = stored_keys(&keys, rows.num_rows(), self.options.key_groups)?;
        self.store.state.load(&keys)?;
        let times = cast(rows.column(time), &DataType::Int64)?;
        let times = times.as_primitive::<Int64Type>();
        let encoded =
            encode(&rows.columns()[rows.num_columns() - self.store.fields.len()..], rows.num_rows())?;
        for (row, key) in keys.iter().enumerate().filter(|(row, _)| times.is_valid(*row)) {
            let time_ms = times.value(row);
            // The table also has rows of closed sessions.
            if self.store.end_near(key, time_ms, 0).is_some() {
                self.store.add(key, time_ms..=time_ms, EncodedRows::of(encoded.value(row)));
            }
        }
        self.store.state.fit_memory()
    }
}
