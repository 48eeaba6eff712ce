//! `OVER` functions that only look backwards in event time, such as `LAG` and `ROW_NUMBER`. A row's result is
//! final ("settled") once the watermark has passed it.

use std::{collections::BTreeSet, sync::Arc};

use arrow::{
    array::{RecordBatch, UInt32Array},
    compute::{concat_batches, take_record_batch},
    datatypes::SchemaRef,
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExpr};

use super::{partitions::Partitions, state::PartitionStore};
use crate::{
    evaluate::{sort_order::SortOrder, times::sorted_by_time},
    late_rows::LateRows,
    operator::{
        sub_plan::SubPlan,
        traits::{Next, Operator},
    },
    state::{
        Restored, Snapshot, check_schema, encode_value, event_time_buffer::EventTimeBuffer,
        local_disk::LocalDisk, progress::Progress, sorted_runs::SortPosition,
    },
    watermark::Watermark,
};

/// State table ids: rows that wait for the watermark, and emitted rows that later results depend on.
const HELD: u16 = 0;
const HISTORY: u16 = 1;

/// The configuration of a [`SettledOver`] operator.
pub struct SettledShape {
    /// The window plan, which is run on the new rows together with their history.
    pub functions: SubPlan,
    /// The `PARTITION BY` expressions.
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
    /// Index of the event-time column.
    pub time: usize,
    /// How many preceding rows the functions can see; `None` means all.
    pub history: Option<usize>,
    pub input: SchemaRef,
}

/// Buffers rows until the watermark passes them, then emits each once with its function results.
pub struct SettledOver {
    functions: SubPlan,
    time: usize,
    history: usize,
    input: SchemaRef,
    held: EventTimeBuffer,
    /// The history: the last `history` emitted rows of each partition.
    kept: PartitionStore,
    progress: Progress,
    /// Rows up to this position, ordered by time and then by key hash, have been emitted.
    settled: SortPosition,
    /// The watermark being processed, while some of its output is still pending.
    pending_watermark: Option<Watermark>,
    memory: MemoryReservation,
}

impl SettledOver {
    /// Creates the operator with empty state.
    pub fn new(shape: SettledShape, key_groups: u16, memory: MemoryReservation) -> Result<Self> {
        let SettledShape { functions, keys, time, history, input } = shape;
        let history = history.unwrap_or(usize::MAX);
        let mut kept =
            Partitions::new(keys.clone(), SortOrder::new(Vec::new()), &input, input.fields().len())?;
        kept.rows_max = history;
        Ok(Self {
            functions,
            time,
            history,
            held: EventTimeBuffer::new(time, keys, HELD, key_groups),
            kept: PartitionStore::new(kept, HISTORY, Arc::clone(&input), key_groups),
            input,
            progress: Progress::default(),
            settled: SortPosition::end_of(i64::MIN),
            pending_watermark: None,
            memory,
        })
    }

    /// Enables spilling of the rows that wait for the watermark, and of the history.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) {
        self.held.keep_on_disk(disk);
        self.kept.keep_on_disk(disk);
    }

    /// Emits the results for `rows` in order of time, and adds the rows to the history.
    fn settle(&mut self, rows: &RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let mut results = Vec::new();
        for part in self.kept.split(rows)? {
            results.extend(match self.history {
                0 => self.functions.run(self.functions.plan(), vec![vec![part]])?,
                _ => self.compute_after_history(&part)?,
            });
            self.reserve_or_spill()?;
        }
        let Some(first) = results.first() else { return Ok(()) };
        let results = concat_batches(first.schema_ref(), &results)?;
        next.rows_in_parts(&sorted_by_time(&results, self.time)?)
    }

    fn compute_after_history(&mut self, rows: &RecordBatch) -> Result<Vec<RecordBatch>> {
        let touched: BTreeSet<usize> = self.kept.load(rows)?.into_iter().collect();
        let before: Vec<u32> =
            touched.iter().flat_map(|partition| self.kept.partitions.list(*partition)).copied().collect();
        let all = concat_batches(&self.input, [&self.kept.partitions.take(&before)?, rows])?;
        let mut computed = Vec::new();
        for batch in self.functions.run(self.functions.plan(), vec![vec![all]])? {
            let positions = self.held.order().positions(&batch)?.into_iter().enumerate();
            let new: Vec<u32> = positions
                .filter(|(_, position)| *position > self.settled)
                .map(|(row, _)| row as u32)
                .collect();
            let results = take_record_batch(&batch, &UInt32Array::from(new))?;
            // The results are in the functions' order, which may have more keys than the time.
            let inputs = results.columns()[..self.input.fields().len()].to_vec();
            self.kept.change(&RecordBatch::try_new(Arc::clone(&self.input), inputs)?)?;
            computed.push(results);
        }
        Ok(computed)
    }

    fn reserve_or_spill(&mut self) -> Result<()> {
        let bytes = self.kept.fit(&self.memory)?;
        self.held.fit(&self.memory, bytes)
    }
}

impl Operator for SettledOver {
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
            let passed = self.held.take(upto)?;
            let rows = sorted_by_time(&concat_batches(&self.input, &passed)?, self.time)?;
            if rows.num_rows() > 0 {
                self.settle(&rows, next)?;
            }
            self.settled = upto;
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
        self.kept.snapshot(&mut snapshot)?;
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.held.is_on_disk()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        self.settled = SortPosition::end_of(self.progress.fired_ms);
        let (held, history): (Vec<_>, Vec<_>) =
            restored.chunks.into_iter().partition(|chunk| chunk.table == HELD);
        for chunk in held {
            check_schema(&chunk.rows, &self.input)?;
            self.held.restore(chunk)?;
        }
        self.kept.restore(history, &self.memory)?;
        self.reserve_or_spill()
    }
}
