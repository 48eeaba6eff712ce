//! The `SESSION` table function, for queries that need the individual rows of each session.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{
        Array as _, ArrayRef, AsArray as _, Int64Array, RecordBatch, TimestampMillisecondArray, UInt32Array,
    },
    compute::{interleave_record_batch, take_record_batch},
    datatypes::{DataType, Field, Int64Type, Schema, SchemaRef},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use thalweg_plan::panes::WindowBound;

use super::{
    aggregate::window_bound,
    keys::Keys,
    output_watermark,
    sessions::{Payload, Session, Sessions},
};
use crate::{
    evaluate::times::times,
    late_rows::LateRows,
    operator::traits::{Next, Operator},
    own_bytes::batch_bytes,
    state::{
        Restored, Snapshot, StateChunk, check_schema, encode_value, key_group::key_groups, progress::Progress,
    },
    watermark::Watermark,
};

/// Maximum rows per output batch.
const BATCH_ROWS: usize = 8192;

/// State table ids: open sessions, and buffered rows.
const SESSIONS: u16 = 0;
const ROWS: u16 = 1;

/// Buffers rows until their session closes, then emits them with its window bounds appended.
pub struct AssignSessions {
    gap_ms: i64,
    time: usize,
    key_columns: Vec<usize>,
    bounds: Vec<WindowBound>,
    /// The output schema: the input columns, then `bounds`.
    schema: SchemaRef,
    /// The checkpoint schema of a session: keys, first time, last time.
    session_schema: SchemaRef,
    input: SchemaRef,
    keys: Keys,
    sessions: Sessions<Rows>,
    batches: BTreeMap<u32, BufferedBatch>,
    next_batch: u32,
    /// The total size of `batches`.
    bytes: usize,
    progress: Progress,
    key_groups: u16,
    memory: MemoryReservation,
}

/// The rows of a session, as pairs of a batch id and a row index.
#[derive(Debug, Default)]
struct Rows(Vec<(u32, u32)>);

impl Payload for Rows {
    fn merge(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }
}

/// A buffered batch. It is released when `open`, its number of rows in open sessions, reaches zero.
struct BufferedBatch {
    rows: RecordBatch,
    bytes: usize,
    open: usize,
    chunk: Option<Arc<StateChunk>>,
}

/// The configuration of an [`AssignSessions`] operator.
pub struct Shape {
    /// The longest pause between two rows of a session.
    pub gap_ms: i64,
    /// Index of the event-time column.
    pub time: usize,
    /// Indices of the `PARTITION BY` columns.
    pub keys: Vec<usize>,
    /// The window columns to append.
    pub bounds: Vec<WindowBound>,
}

impl AssignSessions {
    /// Creates an operator that reads rows of `input` and emits rows of `schema`.
    pub fn new(
        shape: Shape,
        input: SchemaRef,
        schema: SchemaRef,
        key_groups: u16,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let key_schema = input.project(&shape.keys)?;
        let mut fields: Vec<_> = key_schema.fields().iter().cloned().collect();
        fields.extend(["first", "last"].map(|name| Arc::new(Field::new(name, DataType::Int64, false))));
        Ok(Self {
            gap_ms: shape.gap_ms,
            time: shape.time,
            key_columns: shape.keys,
            bounds: shape.bounds,
            schema,
            session_schema: Arc::new(Schema::new(fields)),
            input,
            keys: Keys::new(Arc::new(key_schema))?,
            sessions: Sessions::new(shape.gap_ms),
            batches: BTreeMap::new(),
            next_batch: 0,
            bytes: 0,
            progress: Progress::default(),
            key_groups,
            memory,
        })
    }

    fn add(&mut self, rows: RecordBatch) -> Result<()> {
        let times = times(rows.column(self.time))?;
        let keys = self.keys.number(&self.keys_of(&rows), rows.num_rows())?;
        let batch = self.next_batch;
        let mut open = 0;
        let mut late = Vec::new();
        for (row, key) in keys.into_iter().enumerate().filter(|(row, _)| times.is_valid(*row)) {
            match self.sessions.add_row(key, times.value(row)) {
                Some(session) => {
                    session.payload.0.push((batch, row as u32));
                    open += 1;
                }
                None => late.push(row as u32),
            }
        }
        if !late.is_empty() {
            self.progress.drop_late(&take_record_batch(&rows, &UInt32Array::from(late))?, self.time)?;
        }
        self.hold(BufferedBatch { bytes: batch_bytes(&rows), rows, open, chunk: None });
        Ok(())
    }

    fn hold(&mut self, held: BufferedBatch) {
        if held.open > 0 {
            self.bytes += held.bytes;
            self.batches.insert(self.next_batch, held);
            self.next_batch = self.next_batch.wrapping_add(1);
        }
    }

    fn keys_of(&self, rows: &RecordBatch) -> Vec<ArrayRef> {
        self.key_columns.iter().map(|at| Arc::clone(rows.column(*at))).collect()
    }

    fn fire(&mut self, until_ms: i64, next: &mut Next<'_>) -> Result<()> {
        let closed = self.sessions.close_until(until_ms);
        self.progress.fired_ms = self.sessions.complete_ms();
        let all: Vec<(&Session<Rows>, (u32, u32))> = closed
            .iter()
            .flat_map(|session| session.payload.0.iter().map(move |row| (session, *row)))
            .collect();
        for rows in all.chunks(BATCH_ROWS) {
            next.rows(self.with_bounds(rows)?)?;
        }
        for (_, (batch, _)) in all {
            if let Some(held) = self.batches.get_mut(&batch) {
                held.open -= 1;
                if held.open == 0 {
                    self.bytes -= held.bytes;
                    self.batches.remove(&batch);
                }
            }
        }
        if self.keys.count() > 2 * self.sessions.len() + BATCH_ROWS {
            self.compact_keys()?;
        }
        Ok(())
    }

    /// Gathers rows and appends the bounds of their sessions.
    fn with_bounds(&self, rows: &[(&Session<Rows>, (u32, u32))]) -> Result<RecordBatch> {
        let gathered = self.gather(rows.iter().map(|(_, row)| *row))?;
        let mut columns = gathered.columns().to_vec();
        let fields = &self.schema.fields()[columns.len()..];
        for (bound, field) in self.bounds.iter().zip(fields) {
            let times = rows.iter().map(|(session, _)| window_bound(session, *bound, self.gap_ms));
            let times = TimestampMillisecondArray::from_iter_values(times);
            columns.push(Arc::new(times.with_data_type(field.data_type().clone())));
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }

    fn gather(&self, rows: impl Iterator<Item = (u32, u32)>) -> Result<RecordBatch> {
        let mut batches: Vec<&RecordBatch> = Vec::new();
        let mut positions: BTreeMap<u32, usize> = BTreeMap::new();
        let mut indices = Vec::new();
        for (batch, row) in rows {
            let position = *positions.entry(batch).or_insert(batches.len());
            if position == batches.len() {
                batches.extend(self.batches.get(&batch).map(|held| &held.rows));
            }
            indices.push((position, row as usize));
        }
        if batches.is_empty() {
            return Ok(RecordBatch::new_empty(Arc::clone(&self.input)));
        }
        Ok(interleave_record_batch(&batches, &indices)?)
    }

    /// Returns the key of each open session, in iteration order.
    fn open_keys(&self) -> Result<Vec<ArrayRef>> {
        let first = self.sessions.iter().filter_map(|session| session.payload.0.first().copied());
        Ok(self.keys_of(&self.gather(first)?))
    }

    fn compact_keys(&mut self) -> Result<()> {
        let keys = self.open_keys()?;
        self.keys.clear()?;
        let numbers = self.keys.number(&keys, self.sessions.len())?;
        self.sessions.renumber_keys(&numbers);
        Ok(())
    }

    fn reserve_memory(&mut self) -> Result<()> {
        self.memory.try_resize(self.bytes + self.keys.bytes() + self.sessions.bytes())
    }
}

impl Operator for AssignSessions {
    fn process_batch(&mut self, batch: RecordBatch, _: &mut Next<'_>) -> Result<()> {
        self.add(batch)?;
        self.reserve_memory()
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        self.fire(watermark.0, next)?;
        if watermark == Watermark::END {
            self.progress.log_late_rows();
        }
        self.reserve_memory()?;
        next.watermark(output_watermark(watermark))
    }

    fn set_late_output(&mut self, to: LateRows) {
        self.progress.set_late_output(to);
    }

    fn late_rows(&self) -> u64 {
        self.progress.late_rows()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot { value: Some(encode_value(&self.progress)), ..Snapshot::default() };
        if self.sessions.len() > 0 {
            let mut columns = self.open_keys()?;
            let groups = key_groups(&columns, self.sessions.len(), self.key_groups)?;
            let first = Int64Array::from_iter_values(self.sessions.iter().map(|session| session.first_ms));
            let last = Int64Array::from_iter_values(self.sessions.iter().map(|session| session.last_ms));
            columns.extend([Arc::new(first) as ArrayRef, Arc::new(last)]);
            let rows = RecordBatch::try_new(Arc::clone(&self.session_schema), columns)?;
            snapshot.chunk(&StateChunk::new(SESSIONS, rows, groups));
        }
        let key_columns = &self.key_columns;
        for held in self.batches.values_mut() {
            let chunk = match &held.chunk {
                Some(chunk) => chunk,
                None => {
                    let keys: Vec<ArrayRef> =
                        key_columns.iter().map(|at| Arc::clone(held.rows.column(*at))).collect();
                    let groups = key_groups(&keys, held.rows.num_rows(), self.key_groups)?;
                    held.chunk.insert(StateChunk::new(ROWS, held.rows.clone(), groups))
                }
            };
            snapshot.chunk(chunk);
        }
        Ok(snapshot)
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        self.sessions.set_complete(self.progress.fired_ms);
        let width = self.key_columns.len();
        for chunk in restored.chunks.iter().filter(|chunk| chunk.table == SESSIONS) {
            let rows = check_schema(&chunk.rows, &self.session_schema)?;
            let keys = self.keys.number(&rows.columns()[..width], rows.num_rows())?;
            let first = rows.column(width).as_primitive::<Int64Type>();
            let last = rows.column(width + 1).as_primitive::<Int64Type>();
            for ((key, first), last) in keys.into_iter().zip(first.values()).zip(last.values()) {
                let payload = Rows::default();
                self.sessions.open(Session { key, first_ms: *first, last_ms: *last, payload });
            }
        }
        for chunk in restored.chunks.into_iter().filter(|chunk| chunk.table == ROWS) {
            let rows = check_schema(&chunk.rows, &self.input)?.clone();
            let times = times(rows.column(self.time))?;
            let keys = self.keys.number(&self.keys_of(&rows), rows.num_rows())?;
            let mut open = 0;
            for (row, key) in keys.into_iter().enumerate().filter(|(row, _)| times.is_valid(*row)) {
                // Batches can still contain rows of closed sessions. Skip those.
                if let Some(session) = self.sessions.find(key, times.value(row)) {
                    session.payload.0.push((self.next_batch, row as u32));
                    open += 1;
                }
            }
            self.hold(BufferedBatch {
                bytes: batch_bytes(&rows),
                rows: rows.clone(),
                open,
                chunk: Some(chunk),
            });
        }
        self.reserve_memory()
    }
}
