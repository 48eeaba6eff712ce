//! The state of all partitions in memory: their keys, recent rows and running aggregates.
//!
//! Rows have the columns keys, time and arguments. Checkpoints store them, and bounded frames are rebuilt
//! from them. Only unbounded frames store their aggregates.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{ArrayRef, BooleanArray, RecordBatch, UInt32Array},
    compute::take,
    datatypes::{DataType, Decimal128Type, FieldRef, Float64Type, Int64Type, Schema, SchemaRef},
    row::Rows,
};
use datafusion::error::Result;
use thalweg_plan::functions::aggregate::SAFE_PRECISION;

use super::{
    distinct::RunningDistinct,
    frame::{Frame, Function, RankFunction},
    frame_rows::{Dropped, FrameRows, PART_ROWS},
    picks::{Pick, Picks},
    running::{Accumulators, Running, Slide},
    totals::{Counts, FloatSums, Sums},
};
use crate::{evaluate::times::times, state::key_table::KeyTable};

/// An estimate of what one function keeps for a key.
const CALL_BYTES: usize = 48;

/// Computes all functions for rows that arrive in order of time.
pub struct Partitions {
    pub rows: FrameRows,
    /// Whether a `RANGE` frame includes the later rows with the same time. By processing time it does not.
    pub has_peers: bool,
    /// Index of the time column, which is also the number of key columns.
    time: usize,
    key_ids: KeyTable,
    calls: Vec<Call>,
    /// Scratch space of [`Self::peers`], indexed by key id.
    peer_rows: Vec<u32>,
}

struct Call {
    frame: Frame,
    ranking: Option<RankFunction>,
    arguments: Range<usize>,
    state_columns: usize,
    running: Box<dyn Running>,
}

impl Partitions {
    /// Creates empty state for rows of `schema`.
    pub fn new(functions: &[Function], schema: &SchemaRef, time: usize) -> Result<Self> {
        let mut calls: Vec<Call> = Vec::new();
        for function in functions {
            let first = calls.last().map_or(time + 1, |call| call.arguments.end);
            let arguments = first..first + function.arguments().len();
            let running = running(function, &schema.fields()[arguments.clone()])?;
            let state_columns = function.aggregate.state_fields()?.len();
            calls.push(Call {
                frame: function.frame,
                ranking: function.ranking,
                arguments,
                state_columns,
                running,
            });
        }
        let rows = FrameRows::new(Arc::clone(schema), time, calls.iter().map(|call| call.frame).collect());
        let key_ids = KeyTable::numbering(Arc::new(Schema::new(&schema.fields()[..time])))?;
        Ok(Self { rows, has_peers: true, time, key_ids, calls, peer_rows: Vec::new() })
    }

    /// Returns the key id of each row.
    pub fn intern(&mut self, rows: &RecordBatch) -> Result<Vec<usize>> {
        if rows.num_rows() == 0 {
            return Ok(Vec::new());
        }
        let keys = self.key_ids.intern(&rows.columns()[..self.time], rows.num_rows())?.to_vec();
        self.rows.resize(self.key_ids.count());
        self.calls.iter_mut().for_each(|call| call.running.resize(self.key_ids.count()));
        Ok(keys)
    }

    /// Adds at least one row, and returns a column of results per function. `ties` are the rows' sort keys
    /// after the time. Peers must be added together.
    pub fn aggregate(
        &mut self,
        rows: &RecordBatch,
        keys: &[usize],
        ties: Option<&Rows>,
    ) -> Result<Vec<ArrayRef>> {
        let dropped = self.rows.push(rows, keys, false)?;
        let no_rows = rows.slice(0, 0);
        let times = times(rows.column(self.time))?.values();
        let has_ranges =
            self.has_peers && self.calls.iter().any(|call| matches!(call.frame, Frame::Range(_)));
        let lasts = has_ranges.then(|| self.peers(times, ties, keys, true));
        let has_ranks = self.calls.iter().any(|call| call.ranking.is_some());
        let firsts = has_ranks.then(|| self.peers(times, ties, keys, false));
        let mut columns = Vec::with_capacity(self.calls.len());
        for call in &mut self.calls {
            let dropped = call.dropped(&dropped).unwrap_or((&no_rows, &[]));
            let slide = call.slide(rows, keys, dropped);
            columns.push(match (call.ranking.zip(firsts.as_ref()), call.frame, lasts.as_ref()) {
                (Some((RankFunction::DenseRank, firsts)), ..) => {
                    let counted =
                        (0..).zip(firsts.values()).map(|(row, first)| (*first == row).then_some(true));
                    let counted: ArrayRef = Arc::new(counted.collect::<BooleanArray>());
                    call.running.slide(&Slide { added: &[counted], ..slide })?
                }
                (Some((RankFunction::Rank, peers)), ..) | (None, Frame::Range(_), Some(peers)) => {
                    take(&call.running.slide(&slide)?, peers, None)?
                }
                _ => call.running.slide(&slide)?,
            });
        }
        Ok(columns)
    }

    /// Returns for each row the first or the `last` one with the same key, time and tie-breakers.
    fn peers(&mut self, times: &[i64], ties: Option<&Rows>, keys: &[usize], last: bool) -> UInt32Array {
        self.peer_rows.resize(self.key_ids.count(), 0);
        let mut peers = Vec::with_capacity(times.len());
        while peers.len() < times.len() {
            let first = peers.len();
            let differs = |row: &usize| {
                times[*row] != times[first] || ties.is_some_and(|ties| ties.row(*row) != ties.row(first))
            };
            let equal = first..(first + 1..times.len()).find(differs).unwrap_or(times.len());
            let choose = |row: usize| self.peer_rows[keys[row]] = row as u32;
            match last {
                true => equal.clone().for_each(choose),
                false => equal.clone().rev().for_each(choose),
            }
            peers.extend(equal.map(|row| self.peer_rows[keys[row]]));
        }
        peers.into()
    }

    /// Puts loaded or restored rows back into the bounded frames. `is_flushed` means that they are also on
    /// disk.
    pub fn replay(&mut self, rows: &RecordBatch, is_flushed: bool) -> Result<()> {
        let keys = self.intern(rows)?;
        let dropped = self.rows.push(rows, &keys, is_flushed)?;
        for call in &mut self.calls {
            if let Some(dropped) = call.dropped(&dropped) {
                let slide = call.slide(rows, &keys, dropped);
                call.running.replay(&slide)?;
            }
        }
        Ok(())
    }

    /// Drops what no frame from `time_ms` on can include, once the rows have doubled.
    pub fn prune(&mut self, time_ms: i64) -> Result<()> {
        let length_ms = Frame::longest_range(self.calls.iter().map(|call| call.frame));
        if !self.rows.compact(length_ms.map_or(i64::MIN, |length_ms| time_ms.saturating_sub(length_ms)))? {
            return Ok(());
        }
        let earlier = self.clear()?;
        let rows: Vec<u32> = (0..earlier.count() as u32).collect();
        rows.chunks(PART_ROWS).try_for_each(|part| self.replay(&earlier.copy(part)?, false))?;
        self.rows.continue_from(earlier);
        Ok(())
    }

    /// Removes all keys, and returns their rows.
    pub fn clear(&mut self) -> Result<FrameRows> {
        self.calls.iter_mut().for_each(|call| call.running.resize(0));
        self.key_ids = KeyTable::numbering(Arc::clone(self.key_ids.schema()))?;
        Ok(self.rows.clear())
    }

    /// Returns `keys`, followed by the state of their unbounded frames: `all` of it, or at least its changes.
    pub fn state(&mut self, keys: &[usize], all: bool) -> Result<Vec<ArrayRef>> {
        let mut columns = self.rows.last_rows(keys)?.columns()[..self.time].to_vec();
        for call in self.calls.iter_mut().filter(|call| !call.frame.is_bounded()) {
            columns.extend(if all { call.running.state(keys)? } else { call.running.changed_state(keys)? });
        }
        Ok(columns)
    }

    /// Restores the result of [`Self::state`].
    pub fn restore(&mut self, state: &RecordBatch) -> Result<()> {
        let (keys, mut first) = (self.intern(state)?, self.time);
        for call in self.calls.iter_mut().filter(|call| !call.frame.is_bounded()) {
            call.running.restore(&keys, &state.columns()[first..first + call.state_columns])?;
            first += call.state_columns;
        }
        Ok(())
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let calls = self.key_ids.count() * self.calls.len() * CALL_BYTES + self.value_bytes();
        self.key_ids.bytes() + self.rows.bytes() + calls
    }

    /// Returns the size of the distinct values that the functions keep.
    pub fn value_bytes(&self) -> usize {
        self.calls.iter().map(|call| call.running.value_bytes()).sum()
    }
}

impl Call {
    fn dropped<'a>(&self, all: &'a [Dropped]) -> Option<(&'a RecordBatch, &'a [usize])> {
        let own = all.iter().find(|dropped| dropped.frame == self.frame)?;
        Some((&own.rows, &own.offsets))
    }

    fn slide<'a>(
        &self,
        added: &'a RecordBatch,
        keys: &'a [usize],
        (dropped, offsets): (&'a RecordBatch, &'a [usize]),
    ) -> Slide<'a> {
        let [added, dropped] = [added, dropped].map(|rows| &rows.columns()[self.arguments.clone()]);
        Slide { keys, added, dropped, offsets }
    }
}

/// Chooses the fastest implementation of a function.
fn running(function: &Function, arguments: &[FieldRef]) -> Result<Box<dyn Running>> {
    if !function.aggregate.is_distinct() {
        return without_distinct(function, arguments);
    }
    if let ([argument], [state]) = (arguments, &function.aggregate.state_fields()?[..])
        && let DataType::List(item) = state.data_type()
        && match (function.aggregate.fun().name(), argument.data_type()) {
            ("count", counted) => counted.is_primitive() || counted.is_string(),
            ("sum", DataType::Int64 | DataType::Decimal128(..=SAFE_PRECISION, _)) => true,
            ("sum", DataType::Float64) => !function.frame.is_bounded(),
            _ => false,
        }
    {
        let plain = without_distinct(function, arguments)?;
        return Ok(Box::new(RunningDistinct::new(plain, argument.data_type().clone(), Arc::clone(item))?));
    }
    Ok(Box::new(Accumulators::new(function)))
}

fn without_distinct(function: &Function, arguments: &[FieldRef]) -> Result<Box<dyn Running>> {
    let result = function.aggregate.field().data_type().clone();
    let types: Vec<&DataType> = arguments.iter().map(|field| field.data_type()).collect();
    let is_flat = types.first() == Some(&&result) && !result.is_nested() && !result.is_null();
    Ok(match (function.aggregate.fun().name(), &types[..], function.frame) {
        ("count", [_], _) => Box::new(Counts::default()),
        ("sum", [DataType::Int64], _) => Box::new(Sums::<Int64Type>::new(result)),
        ("sum", [DataType::Float64], frame) if frame.is_bounded() => Box::new(FloatSums::default()),
        ("sum", [DataType::Float64], _) => Box::new(Sums::<Float64Type>::new(result)),
        ("sum", [DataType::Decimal128(..=SAFE_PRECISION, _)], _) => {
            Box::new(Sums::<Decimal128Type>::new(result))
        }
        ("min", ..) if is_flat => Box::new(Picks::new(Pick::Min, function)?),
        ("max", ..) if is_flat => Box::new(Picks::new(Pick::Max, function)?),
        ("first_in_frame", ..) if is_flat => Box::new(Picks::new(Pick::First, function)?),
        ("last_in_frame", ..) if is_flat => Box::new(Picks::new(Pick::Last, function)?),
        ("lag_in_frame", _, Frame::Rows(Some(offset))) if is_flat => {
            Box::new(Picks::new(Pick::Lag(offset), function)?)
        }
        ("lag_in_frame", _, Frame::Rows(None)) => Box::new(Picks::new(Pick::LagSkippingNulls, function)?),
        _ => Box::new(Accumulators::new(function)),
    })
}
