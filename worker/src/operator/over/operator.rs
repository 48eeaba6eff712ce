//! The `Over` operator: sorts rows by event time and feeds them to the state of their key.

use std::{collections::BTreeSet, sync::Arc};

use arrow::{
    array::{BooleanArray, RecordBatch},
    compute::{concat_batches, filter_record_batch},
    datatypes::{Field, Schema, SchemaRef},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExpr};

use super::{
    checkpoint::OverStateLogs, entries::entry_schema, frame::Function, partitions::Partitions,
    spill::SpilledFrames, tie_breakers::TieBreakers,
};
use crate::{
    late_rows::LateRows,
    operator::traits::{Next, Operator},
    state::{
        Restored, Snapshot, encode_value, event_time_buffer::EventTimeBuffer, progress::Progress,
        sorted_runs::SortPosition,
    },
    watermark::Watermark,
};

/// State table ids: rows that wait for the watermark, rows in frames, accumulators of unbounded frames, and
/// the entries of evicted keys.
pub(super) const HELD: u16 = 0;
pub(super) const FRAMES: u16 = 1;
pub(super) const STATES: u16 = 2;
pub(super) const ENTRIES: u16 = 3;

/// Emits each row once, with the aggregates over its frames appended.
pub struct Over {
    pub(super) shape: Shape,
    /// The schema of rows in frames: keys, time, arguments.
    pub(super) kept_schema: SchemaRef,
    /// The keys, then the accumulator state of each function with an unbounded frame.
    pub(super) state_schema: SchemaRef,
    pub(super) entry_schema: SchemaRef,
    tie_breakers: TieBreakers,
    /// `None` if the next checkpoint must store all that is only in memory.
    pub(super) logs: Option<OverStateLogs>,
    /// Rows that wait for the watermark.
    pub(super) held: EventTimeBuffer,
    pub(super) partitions: Partitions,
    /// `None` if all frames stay in memory.
    pub(super) spilled: Option<SpilledFrames>,
    progress: Progress,
    /// The watermark being processed, while some of its output is still pending.
    pending_watermark: Option<Watermark>,
    pub(super) key_groups: u16,
    pub(super) memory: MemoryReservation,
}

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
        let mut states = fields.clone();
        let time = fields.len();
        fields.push(shape.input.field(shape.time).clone().with_name("time"));
        for function in &shape.functions {
            for argument in function.arguments() {
                let (data_type, nullable) =
                    (argument.data_type(&shape.input)?, argument.nullable(&shape.input)?);
                fields.push(Field::new(format!("argument{}", fields.len()), data_type, nullable));
            }
            if !function.frame.is_bounded() {
                let own = function.aggregate.state_fields()?;
                states.extend(own.iter().map(|field| {
                    field.as_ref().clone().with_name(format!("state{}", field.name())).with_nullable(true)
                }));
            }
        }
        let kept_schema = Arc::new(Schema::new(fields));
        let tie_breakers = shape.functions.first().map_or(&[][..], |function| &function.tie_breakers);
        Ok(Self {
            entry_schema: entry_schema(&states, &kept_schema.fields()[time..]),
            tie_breakers: TieBreakers::new(tie_breakers, &shape.input)?,
            logs: None,
            partitions: Partitions::new(&shape.functions, &kept_schema, time)?,
            kept_schema,
            state_schema: Arc::new(Schema::new(states)),
            held: EventTimeBuffer::new(shape.time, shape.keys.clone(), HELD, groups),
            spilled: None,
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
        let sorted = self.tie_breakers.sort(&all, self.shape.time)?;
        self.aggregate(&sorted, next)
    }

    /// Computes and emits the aggregates for rows that are sorted by time.
    pub(super) fn aggregate(&mut self, sorted: &RecordBatch, next: &mut Next<'_>) -> Result<()> {
        if sorted.num_rows() == 0 {
            return Ok(());
        }
        let inputs = self.evaluate_inputs(sorted)?;
        let numbers = self.partitions.intern(&inputs)?;
        if !self.load(&inputs, &numbers, true)? {
            for half in halves(&numbers) {
                self.aggregate(&filter_record_batch(sorted, &half)?, next)?;
                self.reserve_or_spill()?;
            }
            return Ok(());
        }
        self.spilled.iter_mut().for_each(|spilled| spilled.delay.count_input(numbers.len()));
        let ties = self.tie_breakers.keys(sorted)?;
        let columns =
            [sorted.columns(), &self.partitions.aggregate(&inputs, &numbers, ties.as_ref())?].concat();
        next.rows_in_parts(&RecordBatch::try_new(Arc::clone(&self.shape.output), columns)?)
    }

    /// Drops state that no frame from `time_ms` on can include.
    pub(super) fn prune(&mut self, time_ms: i64) -> Result<()> {
        self.spilled.iter_mut().for_each(|spilled| spilled.prune(time_ms));
        self.partitions.prune(time_ms)
    }
}

/// Returns two row masks, each of which selects half of the distinct keys.
fn halves(numbers: &[usize]) -> [BooleanArray; 2] {
    let distinct: BTreeSet<usize> = numbers.iter().copied().collect();
    let middle = distinct.iter().nth(distinct.len() / 2).copied().unwrap_or_default();
    [true, false].map(|first| numbers.iter().map(|number| Some((*number < middle) == first)).collect())
}

impl Operator for Over {
    fn process_batch(&mut self, batch: RecordBatch, _: &mut Next<'_>) -> Result<()> {
        self.held.add(batch, &mut self.progress)?;
        self.reserve_or_spill()
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.reserve_or_spill()
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        self.pending_watermark = Some(watermark);
        self.emit_more(next)
    }

    fn has_more(&self) -> bool {
        self.pending_watermark.is_some()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        let Some(watermark) = self.pending_watermark else { return Ok(()) };
        let Watermark(ms) = watermark;
        // Each call handles as many due rows as fit into memory: those up to the position `upto`.
        if let Some(upto) = self.held.reach(ms)? {
            let rows = self.held.take(upto)?;
            self.sort_and_emit(rows, next)?;
            self.prune(upto.time_ms)?;
            self.reserve_or_spill()?;
            if upto < SortPosition::end_of(ms) {
                return Ok(());
            }
        }
        self.pending_watermark = None;
        self.progress.advance(watermark);
        next.watermark(watermark)
    }

    fn set_late_output(&mut self, to: LateRows) {
        self.progress.set_late_output(to);
    }

    fn late_rows(&self) -> u64 {
        self.progress.late_rows()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot { value: Some(encode_value(&self.progress)), ..Snapshot::default() };
        self.held.snapshot(&mut snapshot)?;
        self.snapshot_keys(&mut snapshot)?;
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.held.is_on_disk()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        // A chunk-by-chunk restore ends with a call that has no chunks.
        let is_last = restored.chunks.is_empty();
        self.restore_chunks(restored.chunks)?;
        if is_last && self.has_spilled() {
            // A key in memory must have all its rows there. The restore may have spilled some of them, so
            // spill the rest.
            self.spill_keys()?;
        }
        self.reserve_or_spill()
    }
}
