//! The state of all partitions in memory: their keys, recent rows and running aggregates.
//!
//! Rows have the columns keys, time and arguments. Checkpoints store them, and bounded frames are rebuilt
//! from them. Only unbounded frames store their aggregates.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{ArrayRef, RecordBatch, UInt32Array},
    compute::take,
    datatypes::{DataType, Decimal128Type, FieldRef, Float64Type, Int64Type, Schema, SchemaRef},
};
use datafusion::error::Result;
use thalweg_plan::functions::aggregate::SAFE_PRECISION;

use super::{
    frame::{Frame, Function},
    frame_rows::{Dropped, FrameRows},
    picks::{Pick, Picks},
    running::{Accumulators, Running, Slide},
    totals::{Counts, FloatSums, Sums},
};
use crate::{evaluate::times::times, operator::session::Keys};

/// Computes all functions for rows that arrive in order of time.
pub struct Partitions {
    pub rows: FrameRows,
    /// Whether a `RANGE` frame includes the later rows with the same time. By processing time it does not.
    pub has_peers: bool,
    /// Index of the time column, which is also the number of key columns.
    time: usize,
    key_ids: Keys,
    calls: Vec<Call>,
    /// Scratch space of [`Self::last_peers`], indexed by key id.
    last_rows: Vec<u32>,
}

struct Call {
    frame: Frame,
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
            calls.push(Call { frame: function.frame, arguments, state_columns, running });
        }
        let rows = FrameRows::new(Arc::clone(schema), time, calls.iter().map(|call| call.frame).collect());
        let key_ids = Keys::new(Arc::new(Schema::new(&schema.fields()[..time])))?;
        Ok(Self { rows, has_peers: true, time, key_ids, calls, last_rows: Vec::new() })
    }

    /// Returns the key id of each row.
    pub fn intern(&mut self, rows: &RecordBatch) -> Result<Vec<usize>> {
        let keys = self.key_ids.number(&rows.columns()[..self.time], rows.num_rows())?;
        self.calls.iter_mut().for_each(|call| call.running.resize(self.key_ids.count()));
        Ok(keys)
    }

    /// Adds at least one row, and returns a column of results per function.
    pub fn aggregate(&mut self, rows: &RecordBatch, keys: &[usize]) -> Result<Vec<ArrayRef>> {
        let (dropped, no_rows) = (self.rows.push(rows, keys, false)?, rows.slice(0, 0));
        let times = times(rows.column(self.time))?.values();
        let peers = self.has_peers.then(|| self.last_peers(times, keys));
        let mut columns = Vec::with_capacity(self.calls.len());
        for call in &mut self.calls {
            let dropped = call.dropped(&dropped).unwrap_or((&no_rows, &[]));
            let slide = call.slide(rows, keys, dropped);
            let results = call.running.slide(&slide)?;
            columns.push(match (call.frame, &peers) {
                (Frame::Range(_), Some(peers)) => take(&results, peers, None)?,
                _ => results,
            });
        }
        Ok(columns)
    }

    /// Returns for each row the last one with its key and time, at which its `RANGE` frames end.
    fn last_peers(&mut self, times: &[i64], keys: &[usize]) -> UInt32Array {
        self.last_rows.resize(self.key_ids.count(), 0);
        let mut peers = Vec::with_capacity(times.len());
        while peers.len() < times.len() {
            let same_time = peers.len()..Frame::Range(None).end(times, peers.len());
            same_time.clone().for_each(|row| self.last_rows[keys[row]] = row as u32);
            peers.extend(same_time.map(|row| self.last_rows[keys[row]]));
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
        if !self.rows.needs_compaction() {
            return Ok(());
        }
        self.rows.compact()?;
        if !self.rows.expire(time_ms) {
            return Ok(());
        }
        let (flushed, unflushed) = (self.rows.flushed()?, self.rows.unflushed()?);
        self.clear()?;
        self.replay(&flushed, true)?;
        self.replay(&unflushed, false)
    }

    /// Removes all keys.
    pub fn clear(&mut self) -> Result<()> {
        self.rows.clear();
        self.calls.iter_mut().for_each(|call| call.running.resize(0));
        self.key_ids.clear()
    }

    /// Returns the keys, followed by the state of the unbounded frames. Returns `None` if there is none.
    pub fn state(&mut self) -> Result<Option<Vec<ArrayRef>>> {
        let (keys, last_rows) = self.rows.last_rows()?;
        let mut columns = last_rows.columns()[..self.time].to_vec();
        for call in self.calls.iter_mut().filter(|call| !call.frame.is_bounded()) {
            columns.extend(call.running.state(&keys)?);
        }
        Ok((!keys.is_empty() && columns.len() > self.time).then_some(columns))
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

    /// Returns the memory used by keys and rows, in bytes.
    pub fn bytes(&self) -> usize {
        self.key_ids.bytes() + self.rows.bytes()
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
    let result = function.aggregate.field().data_type().clone();
    let types: Vec<&DataType> = arguments.iter().map(|field| field.data_type()).collect();
    let is_flat = types.first() == Some(&&result) && !result.is_nested() && !result.is_null();
    Ok(match (function.aggregate.fun().name(), &types[..], function.frame) {
        _ if function.aggregate.is_distinct() => Box::new(Accumulators::new(function)),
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
        _ => Box::new(Accumulators::new(function)),
    })
}
