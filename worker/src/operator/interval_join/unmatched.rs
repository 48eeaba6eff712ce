//! Finds the rows of an outer join's preserved side that expire without a match.
//!
//! A row that arrives without a match gets a number, which is unique within its key, and waits for the
//! watermark. A later match is recorded under the row's time, key and number, and waits just as long. So no
//! stored row ever changes, and checkpoints and spills only append.

use std::{collections::VecDeque, sync::Arc};

use arrow::{
    array::{AsArray as _, BooleanArray, RecordBatch, UInt64Array},
    compute::filter_record_batch,
    datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type},
};
use datafusion::{
    error::Result,
    physical_expr::{PhysicalExpr, expressions::Column},
};
use foldhash::HashSet;

use super::stored::StoredSide;
use crate::{
    evaluate::keys::evaluated,
    state::{
        Snapshot, StateChunk, check_schema,
        event_time_buffer::EventTimeBuffer,
        local_disk::LocalDisk,
        sorted_runs::{Order, SortPosition},
    },
};

/// The state table ids of the left side. Those of the right side are one higher.
pub(super) const WAITING: u16 = 2;
const MATCHES: u16 = 4;

/// The number of all rows that had a match when they arrived.
const MATCHED: u64 = 0;
/// `recorded` is cleared by a spill, or when it has this many entries more than twice the side's rows.
const RECORDED_SLACK: usize = 256;

pub(super) struct UnmatchedRows {
    /// The input's columns and the number.
    pub schema: SchemaRef,
    waiting: EventTimeBuffer,
    /// The time, the keys and the number.
    match_schema: SchemaRef,
    matches: EventTimeBuffer,
    /// The key hash and number of recent `matches`, so that a row with many matches is recorded once.
    recorded: HashSet<(u64, u64)>,
    last_number: u64,
    /// Rows that have expired without a match and have yet to be emitted.
    expired: VecDeque<RecordBatch>,
}

impl UnmatchedRows {
    pub fn new(input: &SchemaRef, order: &Order, side: u16, key_groups: u16) -> Result<Self> {
        let number = Field::new("number", DataType::UInt64, false);
        let fields: Vec<_> = input.fields().iter().cloned().chain([Arc::new(number.clone())]).collect();
        let mut match_fields = vec![input.field(order.time).clone()];
        let mut match_keys: Vec<Arc<dyn PhysicalExpr>> = Vec::new();
        for (at, key) in order.keys.iter().enumerate() {
            let name = format!("key{at}");
            match_keys.push(Arc::new(Column::new(&name, at + 1)));
            match_fields.push(Field::new(name, key.data_type(input)?, true));
        }
        match_fields.push(number);
        Ok(Self {
            schema: Arc::new(Schema::new(fields)),
            waiting: EventTimeBuffer::new(order.time, order.keys.clone(), WAITING + side, key_groups),
            match_schema: Arc::new(Schema::new(match_fields)),
            matches: EventTimeBuffer::new(0, match_keys, MATCHES + side, key_groups),
            recorded: HashSet::default(),
            last_number: MATCHED,
            expired: VecDeque::new(),
        })
    }

    pub fn keep_on_disk(&mut self, disk: &LocalDisk) {
        self.waiting.keep_on_disk(disk);
        self.matches.keep_on_disk(disk);
    }

    /// Keeps the rows for which `waits` is true, and returns all rows with their numbers.
    pub fn add(&mut self, rows: &RecordBatch, waits: &BooleanArray) -> Result<RecordBatch> {
        let numbers = waits.values().iter().zip(self.last_number + 1..);
        let numbers: Vec<u64> = numbers.map(|(waits, number)| if waits { number } else { MATCHED }).collect();
        self.last_number += numbers.len() as u64;
        let mut columns = rows.columns().to_vec();
        columns.push(Arc::new(UInt64Array::from(numbers)));
        let numbered = RecordBatch::try_new(Arc::clone(&self.schema), columns)?;
        if waits.true_count() > 0 {
            self.waiting.hold(filter_record_batch(&numbered, waits)?)?;
        }
        Ok(numbered)
    }

    /// Records that `rows` of `stored`, with the key `hashes`, have a match.
    pub fn record_matches(
        &mut self,
        rows: &RecordBatch,
        hashes: impl Iterator<Item = u64>,
        stored: &StoredSide,
    ) -> Result<()> {
        if stored.spilled.is_empty() && self.recorded.len() > 2 * stored.row_count + RECORDED_SLACK {
            self.recorded = HashSet::default();
        }
        let is_new =
            |(hash, number): (u64, &u64)| *number != MATCHED && self.recorded.insert((hash, *number));
        let is_new: Vec<bool> = hashes.zip(numbers(rows)).map(is_new).collect();
        if !is_new.contains(&true) {
            return Ok(());
        }
        let rows = filter_record_batch(rows, &is_new.into())?;
        let order = self.waiting.order();
        let mut columns = vec![Arc::clone(rows.column(order.time))];
        columns.extend(evaluated(&order.keys, &rows)?);
        columns.extend(rows.columns().last().cloned());
        self.matches.hold(RecordBatch::try_new(Arc::clone(&self.match_schema), columns)?)
    }

    /// Removes and returns some numbered rows up to `until_ms` that have no match, or `None` after the last.
    pub fn next_expired(&mut self, until_ms: i64) -> Result<Option<RecordBatch>> {
        while self.expired.is_empty() {
            let ends = [self.waiting.reach(until_ms)?, self.matches.reach(until_ms)?];
            let Some(upto) = ends.into_iter().flatten().min() else { break };
            let mut matched: HashSet<(u64, u64)> = HashSet::default();
            for rows in self.matches.take(upto)? {
                matched.extend(identities(&rows, self.matches.order())?);
            }
            for rows in self.waiting.take(upto)? {
                let identities = identities(&rows, self.waiting.order())?;
                let has_none: Vec<bool> = identities.iter().map(|row| !matched.contains(row)).collect();
                self.expired.push_back(filter_record_batch(&rows, &has_none.into())?);
            }
            if upto == SortPosition::end_of(until_ms) {
                break;
            }
        }
        Ok(self.expired.pop_front())
    }

    pub fn spill(&mut self) -> Result<()> {
        self.recorded = HashSet::default();
        self.waiting.spill()?;
        self.matches.spill()
    }

    pub fn bytes(&self) -> usize {
        self.waiting.bytes() + self.matches.bytes() + self.recorded.capacity() * size_of::<(u64, u64)>()
    }

    pub fn snapshot(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.waiting.snapshot(snapshot)?;
        self.matches.snapshot(snapshot)
    }

    /// Takes note of the numbers in any chunk of the side, and keeps the chunks of its own tables.
    pub fn restore(&mut self, chunk: &Arc<StateChunk>) -> Result<()> {
        check_schema(&chunk.rows, if chunk.table < MATCHES { &self.schema } else { &self.match_schema })?;
        self.last_number = numbers(&chunk.rows).iter().copied().fold(self.last_number, u64::max);
        match chunk.table {
            MATCHES.. => self.matches.restore(Arc::clone(chunk)),
            WAITING..MATCHES => self.waiting.restore(Arc::clone(chunk)),
            _ => Ok(()),
        }
    }
}

fn numbers(rows: &RecordBatch) -> &[u64] {
    rows.column(rows.num_columns() - 1).as_primitive::<UInt64Type>().values()
}

/// Returns the key hash and number of each row. Subtasks that were merged have used the same numbers.
fn identities(rows: &RecordBatch, order: &Order) -> Result<Vec<(u64, u64)>> {
    let positions = order.positions(rows)?;
    Ok(positions.iter().zip(numbers(rows)).map(|(position, number)| (position.hash, *number)).collect())
}
