//! A test harness for changelog operators. It runs them through checkpoints and rescaling, and sums their
//! output into a Z-set: a map from row to total weight.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
    sync::Arc,
};

use arrow::{
    array::{AsArray as _, BooleanArray, Int64Array, RecordBatch},
    compute::{cast, filter_record_batch},
    datatypes::{DataType, Field, Int64Type, Schema, SchemaRef},
};
use datafusion::execution::memory_pool::{
    GreedyMemoryPool, MemoryConsumer, MemoryPool, MemoryReservation, UnboundedMemoryPool,
};
use proptest::test_runner::{RngAlgorithm, TestRng};
use thalweg_plan::stream::changelog::{is_updating, with_weight};

use crate::{
    operator::{
        changelog,
        traits::{Element, Next, Operator, PairOperator, Side},
    },
    state::{
        ChunkId, Restored, StateChunk,
        key_group::{KeyGroup, key_groups},
    },
    watermark::Watermark,
};

pub const KEY_GROUPS: u16 = 128;

/// A row of nullable integers.
pub type Row = Vec<Option<i64>>;

/// The total weight of each row.
pub type ZSet = BTreeMap<Row, i64>;

/// Builds a schema of `BIGINT` columns, with a weight column if `updating`.
pub fn schema(names: &[&str], updating: bool) -> SchemaRef {
    let fields: Vec<Field> = names.iter().map(|name| Field::new(*name, DataType::Int64, true)).collect();
    let schema = Arc::new(Schema::new(fields));
    if updating { with_weight(&schema) } else { schema }
}

/// Builds a batch from rows and their weights.
pub fn batch(schema: &SchemaRef, rows: &[(Row, i64)]) -> RecordBatch {
    let columns = schema.fields().len() - usize::from(is_updating(schema));
    let column = |at: usize| -> arrow::array::ArrayRef {
        Arc::new(Int64Array::from_iter(rows.iter().map(|(row, _)| row[at])))
    };
    let weights = rows.iter().map(|(_, weight)| *weight).collect();
    changelog::batch(schema, (0..columns).map(column).collect(), weights).unwrap()
}

/// Returns a reservation in an unbounded pool.
pub fn memory() -> MemoryReservation {
    let pool: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
    MemoryConsumer::new("test").register(&pool)
}

/// Creates a memory pool limited to `bytes`.
pub fn pool(bytes: usize) -> Arc<dyn MemoryPool> {
    Arc::new(GreedyMemoryPool::new(bytes))
}

/// Registers a new reservation in `pool`.
pub fn memory_of(pool: &Arc<dyn MemoryPool>) -> MemoryReservation {
    MemoryConsumer::new("test").register(pool)
}

/// Returns a random number generator with a fixed seed.
pub fn random() -> TestRng {
    TestRng::deterministic_rng(RngAlgorithm::ChaCha)
}

/// An operator with one or two inputs.
pub enum Any {
    One(Box<dyn Operator>),
    Pair(Box<dyn PairOperator>),
}

/// The running subtasks of an operator, each with its range of key groups.
pub struct Run<F> {
    make: F,
    subtasks: Vec<(Range<KeyGroup>, Any)>,
    /// The partition column of each side. Without one, there is always a single subtask.
    keys: [Option<usize>; 2],
    /// Simulates checkpoint storage, because a snapshot may refer to earlier chunks by id.
    stored: HashMap<ChunkId, Vec<Arc<StateChunk>>>,
    /// The sum of all output so far.
    pub total: ZSet,
}

impl<F: Fn() -> Any> Run<F> {
    /// Starts a run with a single subtask.
    pub fn new(keys: [Option<usize>; 2], make: F) -> Self {
        let subtasks = vec![(0..KEY_GROUPS, make())];
        Self { make, subtasks, keys, stored: HashMap::new(), total: ZSet::new() }
    }

    /// Routes each row to its subtask and adds the output to `total`.
    pub fn rows(&mut self, side: Side, batch: &RecordBatch) {
        let mut out = Vec::new();
        for (range, operator) in &mut self.subtasks {
            let own = match self.keys[side as usize] {
                None => batch.clone(),
                Some(key) => {
                    let groups = key_groups(&[batch.column(key).clone()], batch.num_rows(), KEY_GROUPS);
                    let mask: BooleanArray =
                        groups.unwrap().iter().map(|group| Some(range.contains(group))).collect();
                    filter_record_batch(batch, &mask).unwrap()
                }
            };
            let mut next = Next::new(&mut [], &mut out);
            match operator {
                Any::One(operator) => operator.process_batch(own, &mut next).unwrap(),
                Any::Pair(operator) => {
                    operator.process_batch(side, own, &mut next).unwrap();
                    while operator.has_more() {
                        operator.emit_more(&mut next).unwrap();
                    }
                }
            }
        }
        self.add(&out);
    }

    /// Sends the end-of-input watermark to every subtask.
    pub fn end(&mut self) {
        let mut out = Vec::new();
        for (_, operator) in &mut self.subtasks {
            let mut next = Next::new(&mut [], &mut out);
            match operator {
                Any::One(operator) => operator.handle_watermark(Watermark::END, &mut next).unwrap(),
                Any::Pair(operator) => operator.handle_watermark(Watermark::END, &mut next).unwrap(),
            }
        }
        self.add(&out);
    }

    fn add(&mut self, out: &[Element]) {
        for element in out {
            let Element::Rows(batch) = element else { continue };
            let (rows, weights) = changelog::split(batch).unwrap();
            for row in 0..rows.num_rows() {
                let value = |column: &arrow::array::ArrayRef| {
                    let column = cast(column, &DataType::Int64).unwrap();
                    let column = column.as_primitive::<Int64Type>();
                    arrow::array::Array::is_valid(column, row).then(|| column.value(row))
                };
                let values: Row = rows.columns().iter().map(value).collect();
                *self.total.entry(values).or_default() += changelog::weight(&weights, row);
            }
        }
        self.total.retain(|_, weight| *weight != 0);
    }

    /// Snapshots every subtask without restarting it.
    pub fn checkpoint(&mut self) {
        for (_, operator) in &mut self.subtasks {
            store(&mut self.stored, snapshot(operator));
        }
    }

    /// Snapshots and restores the operator, rescaling from one subtask to two or from two to one.
    pub fn restart(&mut self) {
        let mut chunks = Vec::new();
        for (_, operator) in &mut self.subtasks {
            chunks.extend(store(&mut self.stored, snapshot(operator)));
        }
        // Restored operators refer to each chunk by its own id, even if it was stored as part of on-disk
        // state.
        self.stored.extend(chunks.iter().map(|chunk| (chunk.id(), vec![Arc::clone(chunk)])));
        let ranges = match self.subtasks.len() {
            1 if self.keys[0].is_some() => vec![0..KEY_GROUPS / 2, KEY_GROUPS / 2..KEY_GROUPS],
            _ => std::iter::once(0..KEY_GROUPS).collect(),
        };
        self.subtasks.clear();
        for range in ranges {
            let mut operator = (self.make)();
            let own: Vec<_> = chunks.iter().map(|chunk| chunk.restricted(&range).unwrap()).collect();
            let unstored = own.iter().zip(&chunks).any(|(own, whole)| own.id() != whole.id());
            let restored = Restored { chunks: own, unstored, values: Vec::new() };
            match &mut operator {
                Any::One(operator) => operator.restore(restored).unwrap(),
                Any::Pair(operator) => operator.restore(restored).unwrap(),
            }
            self.subtasks.push((range, operator));
        }
    }
}

/// Stores a snapshot and returns all its chunks, including those that it refers to only by id.
fn store(
    stored: &mut HashMap<ChunkId, Vec<Arc<StateChunk>>>,
    snapshot: crate::state::Snapshot,
) -> Vec<Arc<StateChunk>> {
    let mut parts = snapshot.kept;
    for rows in snapshot.on_disk {
        parts.push(rows.id());
        let chunks: Vec<_> = rows.chunks().collect::<Result<_, _>>().unwrap();
        // A restored operator refers to these chunks individually.
        chunks.iter().for_each(|chunk| _ = stored.insert(chunk.id(), vec![Arc::clone(chunk)]));
        stored.insert(rows.id(), chunks);
    }
    for chunk in snapshot.chunks {
        parts.push(chunk.id());
        stored.insert(chunk.id(), vec![chunk]);
    }
    parts.iter().flat_map(|id| stored[id].clone()).collect()
}

fn snapshot(operator: &mut Any) -> crate::state::Snapshot {
    match operator {
        Any::One(operator) => operator.snapshot().unwrap(),
        Any::Pair(operator) => operator.snapshot().unwrap(),
    }
}

/// Runs an operator with and without spilling, to compare the results.
pub struct SpillComparison<F, G> {
    in_memory: Run<F>,
    on_disk: Run<G>,
}

impl<F: Fn() -> Any, G: Fn() -> Any> SpillComparison<F, G> {
    /// Starts both runs with a single subtask. `keys` are the partition columns.
    pub fn new(keys: [Option<usize>; 2], in_memory: F, on_disk: G) -> Self {
        Self { in_memory: Run::new(keys, in_memory), on_disk: Run::new(keys, on_disk) }
    }

    /// Feeds `batch` and then `event` to both runs, and asserts equal totals.
    pub fn rows(&mut self, side: Side, batch: &RecordBatch, event: Event, message: &str) {
        self.in_memory.rows(side, batch);
        self.on_disk.rows(side, batch);
        self.in_memory.inject(event);
        self.on_disk.inject(event);
        assert!(self.in_memory.total == self.on_disk.total, "{message}");
    }
}

/// Asserts that two spilling subtasks stayed within their shares of `small` plus a quarter for the filters
/// and indexes of their tables, and that the in-memory run used far more.
pub fn assert_memory_within_shares(
    small: &Arc<dyn MemoryPool>,
    memory_bytes: usize,
    large: &Arc<dyn MemoryPool>,
) {
    let shares = 2 * memory_bytes / 8 + memory_bytes / 4;
    assert!(small.reserved() <= shares, "{} bytes", small.reserved());
    assert!(large.reserved() > 6 * shares, "{} bytes", large.reserved());
}

/// An event to inject between two batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    Nothing,
    Checkpoint,
    Restart,
}

impl<F: Fn() -> Any> Run<F> {
    /// Applies `event` to all subtasks.
    pub fn inject(&mut self, event: Event) {
        match event {
            Event::Nothing => {}
            Event::Checkpoint => self.checkpoint(),
            Event::Restart => self.restart(),
        }
    }
}

/// A model of an updating input table, used to generate valid changelogs.
#[derive(Default)]
pub struct Table {
    pub rows: ZSet,
}

impl Table {
    /// Retracts `row` if `remove` is set and the row exists; otherwise inserts it. Returns the change.
    pub fn change(&mut self, row: Row, remove: bool) -> (Row, i64) {
        let count = self.rows.entry(row.clone()).or_default();
        let weight = if remove && *count > 0 { -1 } else { 1 };
        *count += weight;
        if *count == 0 {
            self.rows.remove(&row);
        }
        (row, weight)
    }
}
