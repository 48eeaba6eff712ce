//! A test harness for event-time operators. It runs an operator with and without spilling, and restores it
//! into two subtasks at every point of its input.

pub mod zset;

use std::{
    collections::BTreeMap,
    fmt,
    ops::Range,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use arrow::{
    array::{Array as _, AsArray as _, Int64Array, RecordBatch, TimestampMillisecondArray},
    datatypes::{DataType, Field, Int64Type, Schema, SchemaRef, TimeUnit, TimestampMillisecondType},
};
use datafusion::execution::memory_pool::{
    GreedyMemoryPool, MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation, UnboundedMemoryPool,
};
use tempfile::TempDir;

use super::traits::{Element, Next, Operator, PairOperator, Side};
use crate::{
    state::{Restored, Snapshot, key_group::KeyGroup, local_disk::LocalDisk},
    watermark::Watermark,
};

pub const KEY_GROUPS: u16 = 128;

/// Half of this is less than any operator with a row uses.
const SHRUNK_BYTES: usize = 64;

pub const TIME: DataType = DataType::Timestamp(TimeUnit::Millisecond, None);

/// Returns a reservation in an unbounded pool.
pub fn memory() -> MemoryReservation {
    let pool: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
    MemoryConsumer::new("test").register(&pool)
}

/// Returns a disk to which operators spill when they exceed their share of `pool`.
pub fn disk(dir: &Path, pool: &Arc<dyn MemoryPool>) -> LocalDisk {
    LocalDisk::new(dir, pool, &Arc::default())
}

/// Returns a disk that is a last resort. All state fits at the operator's first `checks` checks of its
/// memory, and then next to none.
pub fn overflowing_disk(dir: &Path, checks: usize) -> LocalDisk {
    let pool: Arc<dyn MemoryPool> = Arc::new(ShrinkingPool(AtomicUsize::new(checks)));
    disk(dir, &pool).last_resort()
}

/// Pairs each case with no disk, and with several arguments for [`overflowing_disk`].
pub fn with_overflows<T: Copy>(cases: [T; 2]) -> impl Iterator<Item = (T, Option<usize>)> {
    cases.into_iter().flat_map(|case| [None, Some(0), Some(1), Some(2)].map(|checks| (case, checks)))
}

/// A pool that refuses nothing, and claims to be small once it has been asked for its use so many times.
#[derive(Debug)]
struct ShrinkingPool(AtomicUsize);

impl MemoryPool for ShrinkingPool {
    fn name(&self) -> &str {
        "shrinking"
    }

    fn grow(&self, _: &MemoryReservation, _: usize) {}

    fn shrink(&self, _: &MemoryReservation, _: usize) {}

    fn try_grow(&self, _: &MemoryReservation, _: usize) -> datafusion::error::Result<()> {
        Ok(())
    }

    fn reserved(&self) -> usize {
        self.0.store(self.0.load(Relaxed).saturating_sub(1), Relaxed);
        0
    }

    fn memory_limit(&self) -> MemoryLimit {
        if self.0.load(Relaxed) > 0 { MemoryLimit::Infinite } else { MemoryLimit::Finite(SHRUNK_BYTES) }
    }
}

impl fmt::Display for ShrinkingPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Builds a schema of `BIGINT` columns followed by a timestamp.
pub fn schema(numbers: &[&str], time: &str) -> SchemaRef {
    let numbers = numbers.iter().map(|name| Field::new(*name, DataType::Int64, true));
    Arc::new(Schema::new(numbers.chain([Field::new(time, TIME, true)]).collect::<Vec<_>>()))
}

/// Builds a batch for a schema created by `schema`.
pub fn batch<const N: usize>(schema: &SchemaRef, rows: &[[i64; N]]) -> RecordBatch {
    let column = |at: usize| -> Arc<dyn arrow::array::Array> {
        let values = rows.iter().map(|row| row[at]);
        match schema.field(at).data_type() {
            DataType::Int64 => Arc::new(Int64Array::from_iter_values(values)),
            _ => Arc::new(TimestampMillisecondArray::from_iter_values(values)),
        }
    };
    RecordBatch::try_new(Arc::clone(schema), (0..N).map(column).collect()).unwrap()
}

/// Returns the rows among `elements`, sorted, with `None` for NULL.
pub fn rows_of(elements: &[Element]) -> Vec<Vec<Option<i64>>> {
    let mut rows = Vec::new();
    for element in elements {
        let Element::Rows(batch) = element else { continue };
        for row in 0..batch.num_rows() {
            let value = |column: &Arc<dyn arrow::array::Array>| match column.data_type() {
                _ if column.is_null(row) => None,
                DataType::List(_) => {
                    Some(list_hash(column.as_list::<i32>().value(row).as_primitive::<Int64Type>().values()))
                }
                DataType::Int64 => Some(column.as_primitive::<Int64Type>().value(row)),
                _ => Some(column.as_primitive::<TimestampMillisecondType>().value(row)),
            };
            rows.push(batch.columns().iter().map(value).collect());
        }
    }
    rows.sort();
    rows
}

/// Returns the number that stands for a list in [`rows_of`]. It depends on the order of the values.
pub fn list_hash(values: &[i64]) -> i64 {
    values.iter().fold(1, |hash: i64, value| hash.wrapping_mul(1_001).wrapping_add(*value))
}

/// An operator with one or two inputs.
pub enum Any {
    One(Box<dyn Operator>),
    Two(Box<dyn PairOperator>),
}

impl Any {
    /// Processes a batch and returns the output.
    pub fn rows(&mut self, side: Side, batch: RecordBatch) -> Vec<Element> {
        let mut out = Vec::new();
        let mut next = Next::new(&mut [], &mut out);
        match self {
            Any::One(operator) => operator.process_batch(batch, &mut next),
            Any::Two(operator) => operator.process_batch(side, batch, &mut next),
        }
        .unwrap();
        self.with_pending(out)
    }

    /// Processes a watermark and returns all output, including pending parts.
    pub fn watermark(&mut self, watermark: Watermark) -> Vec<Element> {
        let mut out = Vec::new();
        let mut next = Next::new(&mut [], &mut out);
        match self {
            Any::One(operator) => operator.handle_watermark(watermark, &mut next),
            Any::Two(operator) => operator.handle_watermark(watermark, &mut next),
        }
        .unwrap();
        self.with_pending(out)
    }

    fn with_pending(&mut self, mut out: Vec<Element>) -> Vec<Element> {
        while self.has_more() {
            let mut next = Next::new(&mut [], &mut out);
            match self {
                Any::One(operator) => operator.emit_more(&mut next),
                Any::Two(operator) => operator.emit_more(&mut next),
            }
            .unwrap();
        }
        out
    }

    fn has_more(&self) -> bool {
        match self {
            Any::One(operator) => operator.has_more(),
            Any::Two(operator) => operator.has_more(),
        }
    }

    pub fn snapshot(&mut self) -> Snapshot {
        match self {
            Any::One(operator) => operator.snapshot(),
            Any::Two(operator) => operator.snapshot(),
        }
        .unwrap()
    }

    /// Restores the key groups `groups`, one chunk at a time if the operator asks for that.
    fn restore(&mut self, snapshot: &Snapshot, groups: &Range<KeyGroup>) {
        let on_disk = snapshot.on_disk.iter().flat_map(|rows| rows.chunks()).map(Result::unwrap);
        let chunks = on_disk.chain(snapshot.chunks.iter().cloned());
        let chunks = chunks.map(|chunk| chunk.restricted(groups).unwrap());
        let mut chunks: Vec<_> = chunks.filter(|chunk| chunk.rows.num_rows() > 0).collect();
        let in_parts = match self {
            Any::One(operator) => operator.takes_state_in_parts(),
            Any::Two(operator) => operator.takes_state_in_parts(),
        };
        if in_parts {
            for chunk in chunks.drain(..) {
                self.restore_part(Restored { chunks: vec![chunk], unstored: true, values: Vec::new() });
            }
        }
        let values = snapshot.value.clone().into_iter().collect();
        self.restore_part(Restored { chunks, unstored: true, values });
        assert_eq!(self.snapshot().kept, [], "no checkpoint of this job has the restored chunks");
    }

    fn restore_part(&mut self, restored: Restored) {
        match self {
            Any::One(operator) => operator.restore(restored),
            Any::Two(operator) => operator.restore(restored),
        }
        .unwrap();
    }
}

/// One element of a test's input stream.
#[derive(Debug, Clone)]
pub enum Input {
    Rows(Side, RecordBatch),
    Watermark(i64),
}

/// The worker's memory in spilling tests. An operator gets an eighth, which holds only a few rows.
const MEMORY_BYTES: usize = 2 << 10;

/// Returns a temporary disk with so little memory that nearly all state spills.
fn small_disk() -> (TempDir, LocalDisk) {
    let dir = tempfile::tempdir().unwrap();
    let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(MEMORY_BYTES));
    let disk = disk(dir.path(), &pool);
    (dir, disk)
}

/// Runs an operator to the end of input and returns its sorted output. Asserts that spilling gives the same
/// output and leaves no files.
pub fn run(make: impl Fn(Option<&LocalDisk>) -> Any, inputs: &[Input]) -> Vec<Vec<Option<i64>>> {
    let rows = rows_of(&run_to_end(&mut [make(None)], inputs, |_| 0));
    let (dir, disk) = small_disk();
    assert_eq!(rows_of(&run_to_end(&mut [make(Some(&disk))], inputs, |_| 0)), rows, "with spilling");
    let disk = overflowing_disk(dir.path(), inputs.len() / 2);
    assert_eq!(rows_of(&run_to_end(&mut [make(Some(&disk))], inputs, |_| 0)), rows, "with an overflow");
    assert_eq!(dir.path().read_dir().unwrap().count(), 0, "spill files were not removed");
    rows
}

/// For each position in `inputs`, takes a snapshot there and continues in two subtasks with half of the key
/// groups each. The state backend varies on both sides of the snapshot. Returns the output of every run.
pub fn run_restored(
    make: impl Fn(Option<&LocalDisk>) -> Any,
    inputs: &[Input],
    key_group_of: impl Fn(Side, &RecordBatch, usize) -> KeyGroup + Copy,
) -> Vec<Vec<Vec<Option<i64>>>> {
    let (dir, disk) = small_disk();
    let make = |backend: usize| match backend % 3 {
        0 => make(None),
        1 => make(Some(&disk)),
        _ => make(Some(&overflowing_disk(dir.path(), backend / 3))),
    };
    let from = |at: usize| {
        let (before, after) = inputs.split_at(at);
        let mut whole = make(at);
        let mut out = Vec::new();
        for input in before {
            out.extend(feed(&mut whole, input));
        }
        let snapshot = whole.snapshot();
        let halves = [0..KEY_GROUPS / 2, KEY_GROUPS / 2..KEY_GROUPS];
        let mut operators: Vec<Any> = Vec::new();
        for (number, half) in halves.iter().enumerate() {
            let mut operator = make(at / 3 + number);
            operator.restore(&snapshot, half);
            operators.push(operator);
        }
        let side_of = move |(side, batch, row): (Side, &RecordBatch, usize)| {
            usize::from(key_group_of(side, batch, row) >= KEY_GROUPS / 2)
        };
        out.extend(run_to_end(&mut operators, after, side_of));
        rows_of(&out)
    };
    (0..=inputs.len()).map(from).collect()
}

/// Processes one element and returns the output.
pub fn feed(operator: &mut Any, input: &Input) -> Vec<Element> {
    match input {
        Input::Rows(side, batch) => operator.rows(*side, batch.clone()),
        Input::Watermark(ms) => operator.watermark(Watermark(*ms)),
    }
}

fn run_to_end(
    operators: &mut [Any],
    inputs: &[Input],
    subtask_of: impl Fn((Side, &RecordBatch, usize)) -> usize,
) -> Vec<Element> {
    let mut out = Vec::new();
    for input in inputs {
        match input {
            Input::Watermark(_) => {
                operators.iter_mut().for_each(|operator| out.extend(feed(operator, input)))
            }
            Input::Rows(side, batch) => {
                let mut parts: BTreeMap<usize, Vec<RecordBatch>> = BTreeMap::new();
                for row in 0..batch.num_rows() {
                    let subtask = subtask_of((*side, batch, row));
                    parts.entry(subtask).or_default().push(batch.slice(row, 1));
                }
                for (subtask, rows) in parts {
                    let rows = arrow::compute::concat_batches(&batch.schema(), &rows).unwrap();
                    out.extend(operators[subtask].rows(*side, rows));
                }
            }
        }
    }
    operators.iter_mut().for_each(|operator| out.extend(operator.watermark(Watermark::END)));
    out
}
