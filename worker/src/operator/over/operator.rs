//! The `Over` operator: sorts rows by event time and feeds them to the state of their key.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arrow::{
    array::{Array as _, ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, UInt32Array},
    compute::{concat_batches, filter_record_batch, take_record_batch},
    datatypes::{Field, Schema, SchemaRef},
};
use datafusion::{
    common::ScalarValue, error::Result, execution::memory_pool::MemoryReservation,
    physical_expr::PhysicalExpr,
};

use super::{
    frame::Function,
    key::{Columns, KeyState},
    spill::SpilledFrames,
};
use crate::{
    operator::{
        cold_runs::Place,
        held_rows::HeldRows,
        late_rows::LateRows,
        link::{Next, Operator},
        progress::Progress,
        session::Keys,
        times::sorted_by_time,
    },
    own_bytes::{batch_bytes, compacted},
    state::{Restored, Snapshot, StateChunk, check_schema, encode_value, key_group::key_groups},
    watermark::Watermark,
};

/// State table ids: rows that wait for the watermark, rows in frames, and accumulators of unbounded frames.
const HELD: u16 = 0;
pub(super) const FRAMES: u16 = 1;
const STATES: u16 = 2;

/// Emits each row once, with the aggregates over its frames appended.
pub struct Over {
    pub(super) shape: Shape,
    pub(super) columns: Columns,
    /// The schema of rows in frames: keys, time, arguments.
    pub(super) kept_schema: SchemaRef,
    /// The keys, then the accumulator state of each function with an unbounded frame.
    state_schema: SchemaRef,
    /// Rows that wait for the watermark.
    pub(super) held: HeldRows,
    pub(super) key_ids: Keys,
    /// Indexed by key id; `None` for a key with no state in memory.
    pub(super) keys: Vec<Option<KeyState>>,
    /// The total size of the rows retained in `keys`.
    pub(super) kept_bytes: usize,
    /// `None` if all frames stay in memory.
    pub(super) spilled: Option<SpilledFrames>,
    /// The number of keys at which the next sweep for expired keys runs.
    prune_at: usize,
    progress: Progress,
    /// The watermark being processed, while some of its output is still pending.
    pending_watermark: Option<Watermark>,
    pub(super) key_groups: u16,
    pub(super) memory: MemoryReservation,
}

/// No sweep runs with fewer keys than this.
const KEYS_MIN: usize = 1024;

/// The configuration of an [`Over`] operator.
pub struct Shape {
    /// Index of the event-time column.
    pub time: usize,
    /// The `PARTITION BY` expressions.
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
    pub functions: Vec<Function>,
    pub input: SchemaRef,
    /// The input columns, then one column per function.
    pub output: SchemaRef,
}

impl Over {
    /// Creates the operator for a job with `groups` key groups.
    pub fn new(shape: Shape, groups: u16, memory: MemoryReservation) -> Result<Self> {
        let mut fields = Vec::new();
        for (at, key) in shape.keys.iter().enumerate() {
            let (data_type, nullable) = (key.data_type(&shape.input)?, key.nullable(&shape.input)?);
            fields.push(Field::new(format!("key{at}"), data_type, nullable));
        }
        let key_schema = Arc::new(Schema::new(fields.clone()));
        let mut states = fields.clone();
        let time = fields.len();
        fields.push(shape.input.field(shape.time).clone().with_name("time"));
        let mut arguments = Vec::new();
        for function in &shape.functions {
            let first = fields.len();
            for argument in function.arguments() {
                let (data_type, nullable) =
                    (argument.data_type(&shape.input)?, argument.nullable(&shape.input)?);
                fields.push(Field::new(format!("argument{}", fields.len()), data_type, nullable));
            }
            arguments.push(first..fields.len());
            if !function.frame.is_bounded() {
                let own = function.aggregate.state_fields()?;
                states.extend(own.iter().map(|field| {
                    field.as_ref().clone().with_name(format!("state{}", field.name())).with_nullable(true)
                }));
            }
        }
        Ok(Self {
            columns: Columns { time, arguments, has_peers: true },
            kept_schema: Arc::new(Schema::new(fields)),
            state_schema: Arc::new(Schema::new(states)),
            held: HeldRows::new(shape.time, shape.keys.clone(), HELD, groups),
            key_ids: Keys::new(key_schema)?,
            keys: Vec::new(),
            kept_bytes: 0,
            spilled: None,
            prune_at: KEYS_MIN,
            progress: Progress::default(),
            pending_watermark: None,
            key_groups: groups,
            memory,
            shape,
        })
    }

    /// Evaluates the keys, time and arguments of `rows`.
    fn evaluate_inputs(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let count = rows.num_rows();
        let evaluate = |expr: &Arc<dyn PhysicalExpr>| expr.evaluate(rows)?.into_array(count);
        let mut columns = self.shape.keys.iter().map(evaluate).collect::<Result<Vec<_>>>()?;
        columns.push(Arc::clone(rows.column(self.shape.time)));
        for function in &self.shape.functions {
            for argument in function.arguments() {
                columns.push(evaluate(&argument)?);
            }
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.kept_schema), columns)?)
    }

    /// Sorts and emits rows that the watermark has passed. Rows with a NULL time are dropped.
    fn sort_and_emit(&mut self, rows: Vec<RecordBatch>, next: &mut Next<'_>) -> Result<()> {
        let all = concat_batches(&self.shape.input, &rows)?;
        self.aggregate(&sorted_by_time(&all, self.shape.time)?, next)
    }

    /// Computes and emits the aggregates for rows that are sorted by time.
    pub(super) fn aggregate(&mut self, sorted: &RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let inputs = self.evaluate_inputs(sorted)?;
        let numbers = self.intern_keys(&inputs)?;
        if !self.load(&inputs, &numbers)? {
            for half in halves(&numbers) {
                self.aggregate(&filter_record_batch(sorted, &half)?, next)?;
                self.reserve_or_spill()?;
            }
            return Ok(());
        }
        let mut order: Vec<u32> = (0..numbers.len() as u32).collect();
        order.sort_by_key(|row| numbers[*row as usize]);
        let mut results: Vec<Vec<ScalarValue>> = Vec::new();
        for function in &self.shape.functions {
            let null = ScalarValue::try_from(function.aggregate.field().data_type())?;
            results.push(vec![null; numbers.len()]);
        }
        for rows in order.chunk_by(|a, b| numbers[*a as usize] == numbers[*b as usize]) {
            let key_rows = take_record_batch(&inputs, &UInt32Array::from(rows.to_vec()))?;
            let number = numbers[rows[0] as usize];
            let mut key = self.take_key(number)?;
            let computed = key.process(&self.shape.functions, &self.columns, &key_rows);
            for (function, values) in computed?.into_iter().enumerate() {
                for (row, value) in rows.iter().zip(values) {
                    results[function][*row as usize] = value;
                }
            }
            self.kept_bytes += batch_bytes(&key.kept);
            self.keys[number] = Some(key);
        }
        let mut columns = sorted.columns().to_vec();
        for values in results {
            columns.push(if values.is_empty() { return Ok(()) } else { ScalarValue::iter_to_array(values)? });
        }
        let options = RecordBatchOptions::new().with_row_count(Some(sorted.num_rows()));
        next.rows(RecordBatch::try_new_with_options(Arc::clone(&self.shape.output), columns, &options)?)
    }

    /// Returns the key id of each row, growing `keys` as needed.
    pub(super) fn intern_keys(&mut self, rows: &RecordBatch) -> Result<Vec<usize>> {
        let keys = &rows.columns()[..self.shape.keys.len()];
        let numbers = self.key_ids.number(keys, rows.num_rows())?;
        self.keys.resize_with(self.key_ids.count().max(self.keys.len()), || None);
        Ok(numbers)
    }

    /// Takes a key's state out of `keys`, or creates an empty one.
    fn take_key(&mut self, number: usize) -> Result<KeyState> {
        match self.keys.get_mut(number).and_then(Option::take) {
            Some(key) => {
                self.kept_bytes -= batch_bytes(&key.kept);
                Ok(key)
            }
            None => KeyState::new(
                &self.shape.functions,
                &self.columns,
                RecordBatch::new_empty(Arc::clone(&self.kept_schema)),
                0,
            ),
        }
    }

    /// Drops state that no frame from `time_ms` on can include. Memory is swept only when the number of keys
    /// has doubled.
    pub(super) fn prune(&mut self, time_ms: i64) -> Result<()> {
        self.spilled.iter_mut().for_each(|spilled| spilled.prune(time_ms));
        if self.key_ids.count() < self.prune_at {
            return Ok(());
        }
        let (functions, columns) = (&self.shape.functions, &self.columns);
        self.keys.retain(|key| key.as_ref().is_some_and(|key| !key.is_expired(functions, columns, time_ms)));
        self.count_bytes();
        self.prune_at = KEYS_MIN.max(2 * self.keys.len());
        self.key_ids.clear()?;
        let last = self.last_rows()?;
        // The keys are distinct, so this is expected to assign each one its index in `self.keys`.
        self.key_ids.number(&last.columns()[..self.shape.keys.len()], last.num_rows())?;
        Ok(())
    }

    fn count_bytes(&mut self) {
        self.kept_bytes = self.keys.iter().flatten().map(|key| batch_bytes(&key.kept)).sum();
    }

    /// Returns the last row of each key.
    fn last_rows(&self) -> Result<RecordBatch> {
        let last = self.keys.iter().flatten().map(|key| key.kept.slice(key.kept.num_rows() - 1, 1));
        let last: Vec<RecordBatch> = last.collect();
        Ok(concat_batches(&self.kept_schema, &last)?)
    }

    fn frames_chunk(&self) -> Result<Option<Arc<StateChunk>>> {
        let kept: Vec<RecordBatch> = self.keys.iter().flatten().map(KeyState::unflushed).collect();
        // Compact the rows, because they may share buffers with rows that are not retained.
        self.chunk(FRAMES, compacted(&concat_batches(&self.kept_schema, &kept)?)?)
    }

    /// Builds the checkpoint chunk for the accumulators of unbounded frames.
    fn state_chunk(&mut self) -> Result<Option<Arc<StateChunk>>> {
        let last = self.last_rows()?;
        let mut columns = last.columns()[..self.shape.keys.len()].to_vec();
        if last.num_rows() == 0 || self.state_schema.fields().len() == columns.len() {
            return Ok(None);
        }
        let functions = &self.shape.functions;
        for (at, _) in functions.iter().enumerate().filter(|(_, function)| !function.frame.is_bounded()) {
            let states = self.keys.iter_mut().flatten().map(|key| key.state(functions, at));
            let states = states.collect::<Result<Vec<_>>>()?;
            let width = states.first().map_or(0, Vec::len);
            for column in 0..width {
                let values = states.iter().map(|state| state[column].clone());
                columns.push(ScalarValue::iter_to_array(values)?);
            }
        }
        self.chunk(STATES, RecordBatch::try_new(Arc::clone(&self.state_schema), columns)?)
    }

    fn chunk(&self, table: u16, rows: RecordBatch) -> Result<Option<Arc<StateChunk>>> {
        if rows.num_rows() == 0 {
            return Ok(None);
        }
        let keys = &rows.columns()[..self.shape.keys.len()];
        let groups = key_groups(keys, rows.num_rows(), self.key_groups)?;
        Ok(Some(StateChunk::new(table, rows, groups)))
    }

    /// Appends loaded or restored rows to the state of their keys. `is_flushed` means that they are also on
    /// disk.
    pub(super) fn keep(&mut self, rows: &RecordBatch, is_flushed: bool) -> Result<()> {
        for (number, key_rows) in self.rows_by_key(rows)? {
            let mut kept = take_record_batch(rows, &UInt32Array::from(key_rows))?;
            if let Some(key) = self.keys[number].take() {
                self.kept_bytes -= batch_bytes(&key.kept);
                kept = concat_batches(&self.kept_schema, [&key.kept, &kept])?;
            }
            self.kept_bytes += batch_bytes(&kept);
            let flushed = if is_flushed { kept.num_rows() } else { 0 };
            self.keys[number] = Some(KeyState::new(&self.shape.functions, &self.columns, kept, flushed)?);
        }
        Ok(())
    }

    /// Groups the indices of `rows` by key id.
    fn rows_by_key(&mut self, rows: &RecordBatch) -> Result<BTreeMap<usize, Vec<u32>>> {
        let numbers = self.intern_keys(rows)?;
        let mut by_key: BTreeMap<usize, Vec<u32>> = BTreeMap::new();
        for (row, number) in numbers.into_iter().enumerate() {
            by_key.entry(number).or_default().push(row as u32);
        }
        Ok(by_key)
    }
}

/// Returns two row masks, each of which selects half of the distinct keys.
fn halves(numbers: &[usize]) -> [BooleanArray; 2] {
    let distinct: BTreeSet<usize> = numbers.iter().copied().collect();
    let middle = distinct.iter().nth(distinct.len() / 2).copied().unwrap_or_default();
    [true, false].map(|first| numbers.iter().map(|number| Some((*number < middle) == first)).collect())
}

impl Operator for Over {
    fn rows(&mut self, batch: RecordBatch, _: &mut Next<'_>) -> Result<()> {
        self.held.add(batch, &mut self.progress)?;
        self.reserve_or_spill()
    }

    fn watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        self.pending_watermark = Some(watermark);
        self.go_on(next)
    }

    fn has_more(&self) -> bool {
        self.pending_watermark.is_some()
    }

    fn go_on(&mut self, next: &mut Next<'_>) -> Result<()> {
        let Some(watermark) = self.pending_watermark else { return Ok(()) };
        let Watermark(ms) = watermark;
        // Each call handles as many due rows as fit into memory: those up to the position `upto`.
        if let Some(upto) = self.held.reach(ms)? {
            let rows = self.held.take(upto)?;
            self.sort_and_emit(rows, next)?;
            self.prune(upto.time_ms)?;
            self.reserve_or_spill()?;
            if upto < Place::end_of(ms) {
                return Ok(());
            }
        }
        self.pending_watermark = None;
        self.progress.advance(watermark);
        next.watermark(watermark)
    }

    fn hand_on_late(&mut self, to: LateRows) {
        self.progress.hand_on_late(to);
    }

    fn late_rows(&self) -> u64 {
        self.progress.late_rows()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot { value: Some(encode_value(&self.progress)), ..Snapshot::default() };
        self.held.snapshot(&mut snapshot)?;
        self.spilled.iter().for_each(|spilled| spilled.rows.snapshot(&mut snapshot));
        self.frames_chunk()?.iter().for_each(|chunk| snapshot.chunk(chunk));
        self.state_chunk()?.iter().for_each(|chunk| snapshot.chunk(chunk));
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.held.is_on_disk()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        // A chunk-by-chunk restore ends with a call that has no chunks.
        let is_last = restored.chunks.is_empty();
        let mut states = Vec::new();
        for chunk in restored.chunks {
            match chunk.table {
                HELD => {
                    check_schema(&chunk.rows, &self.shape.input)?;
                    self.held.restore(chunk)?;
                }
                FRAMES => self.keep(check_schema(&chunk.rows, &self.kept_schema)?, false)?,
                _ => states.push(chunk),
            }
        }
        for chunk in states {
            let rows = check_schema(&chunk.rows, &self.state_schema)?;
            for (number, key_rows) in self.rows_by_key(rows)? {
                let (Some(key), Some(row)) = (&mut self.keys[number], key_rows.last()) else { continue };
                let mut first = self.shape.keys.len();
                for (at, function) in self.shape.functions.iter().enumerate() {
                    if !function.frame.is_bounded() {
                        let width = function.aggregate.state_fields()?.len();
                        let state = &rows.columns()[first..first + width];
                        let state: Vec<ArrayRef> =
                            state.iter().map(|column| column.slice(*row as usize, 1)).collect();
                        key.merge_state(at, &state)?;
                        first += width;
                    }
                }
            }
        }
        if is_last && self.spilled.as_ref().is_some_and(|spilled| !spilled.rows.is_empty()) {
            // A key in memory must have all its rows there. The restore may have spilled some of them, so
            // spill the rest.
            self.spill_keys()?;
        }
        self.reserve_or_spill()
    }
}
