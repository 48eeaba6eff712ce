//! Computes a call from any rows of its frame, in any order. An accumulator that only adds the newest row and
//! retracts the oldest cannot do so.
//!
//! A frame with `EXCLUDE` is up to three ranges of rows. An aggregate with a small state reads long ranges from
//! a segment tree. The other calls read every row, unless the frame is that of the row before.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, UInt64Array},
    compute::{SortOptions, take},
    datatypes::DataType,
    row::{RowConverter, Rows, SortField},
};
use datafusion::{
    common::{Result, ScalarValue, exec_err},
    logical_expr::Accumulator,
    physical_expr::aggregate::AggregateFunctionExpr,
};
use serde::{Deserialize, Serialize};

use crate::canonical_floats::canonical_keys;

/// The number of children of a node in the segment tree.
const FANOUT: usize = 64;
/// The aggregates whose state has a fixed size, and whose result does not depend on the order of rows.
const MERGED: [&str; 8] = ["count", "sum", "min", "max", "var_pop", "var_samp", "stddev_pop", "stddev_samp"];

/// The rows that `EXCLUDE` removes from a frame.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Exclusion {
    #[default]
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

/// The clauses that choose and order the rows of a frame.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FrameClauses {
    pub exclusion: Exclusion,
    /// For each sort key, whether it descends and whether NULLs come first. The keys follow the arguments.
    pub order: Vec<(bool, bool)>,
    pub is_distinct: bool,
    pub skips_nulls: bool,
}

/// What a call computes from the chosen rows.
#[derive(Debug, Clone)]
pub(super) enum FrameResult {
    Aggregate(Arc<AggregateFunctionExpr>),
    /// The value at the position that the second argument gives, or else at position 1.
    Value {
        from_end: bool,
    },
}

/// A call whose argument types are known.
#[derive(Debug, Clone)]
pub struct FrameCall {
    pub(super) result: FrameResult,
    pub(super) clauses: FrameClauses,
}

/// The arguments of a call for consecutive rows.
#[derive(Debug)]
pub struct FrameRows {
    call: FrameCall,
    /// The arguments, followed by any levels of the segment tree. Each has the states of `FANOUT` rows below.
    levels: Vec<Vec<ArrayRef>>,
    sort_keys: Option<Rows>,
    /// The ranges, the position and the result of the row before.
    previous: Option<(Vec<Range<usize>>, usize, ScalarValue)>,
}

impl FrameRows {
    /// Takes the call's arguments, followed by its sort keys.
    pub fn new(call: &FrameCall, columns: &[ArrayRef]) -> Result<Self> {
        let (arguments, keys) = columns.split_at(columns.len() - call.clauses.order.len());
        let mut levels = vec![arguments.to_vec()];
        let mut sort_keys = None;
        if let FrameResult::Aggregate(aggregate) = &call.result
            && !aggregate.is_distinct()
            && MERGED.contains(&aggregate.fun().name())
        {
            while levels[levels.len() - 1][0].len() >= 2 * FANOUT {
                levels.push(next_level(aggregate, &levels)?);
            }
        } else if !keys.is_empty() {
            let fields = keys.iter().zip(&call.clauses.order).map(|(key, &(descending, nulls_first))| {
                SortField::new_with_options(key.data_type().clone(), SortOptions { descending, nulls_first })
            });
            sort_keys = Some(RowConverter::new(fields.collect())?.convert_columns(&canonical_keys(keys)?)?);
        }
        Ok(Self { call: call.clone(), levels, sort_keys, previous: None })
    }

    /// Returns the result of `row`. Its `peers` include the row itself, and may reach beyond the held rows.
    pub fn evaluate(&mut self, row: usize, peers: Range<usize>, frame: Range<usize>) -> Result<ScalarValue> {
        let mut ranges = match self.call.clauses.exclusion {
            Exclusion::NoOthers => vec![0..usize::MAX],
            Exclusion::CurrentRow => vec![0..row, row + 1..usize::MAX],
            Exclusion::Group => vec![0..peers.start, peers.end..usize::MAX],
            Exclusion::Ties => vec![0..peers.start, row..row + 1, peers.end..usize::MAX],
        };
        ranges.retain_mut(|range| {
            *range = range.start.max(frame.start)..range.end.min(frame.end);
            range.start < range.end
        });
        let position = self.position(row)?;
        if let Some((known_ranges, known_position, value)) = &self.previous
            && *known_ranges == ranges
            && *known_position == position
        {
            return Ok(value.clone());
        }
        let value = match &self.call.result {
            FrameResult::Aggregate(aggregate) => self.aggregate(aggregate, &ranges)?,
            FrameResult::Value { from_end } => self.value(&ranges, position, *from_end)?,
        };
        self.previous = Some((ranges, position, value.clone()));
        Ok(value)
    }

    /// Returns the number of values before the wanted one. A NULL position lies beyond all values.
    fn position(&self, row: usize) -> Result<usize> {
        let (FrameResult::Value { .. }, Some(positions)) = (&self.call.result, self.levels[0].get(1)) else {
            return Ok(0);
        };
        match ScalarValue::try_from_array(positions, row)?.cast_to(&DataType::Int64)? {
            ScalarValue::Int64(Some(position @ 1..)) => Ok(position as usize - 1),
            ScalarValue::Int64(None) => Ok(usize::MAX),
            other => exec_err!("the position of NTH_VALUE must be at least 1, but is {other}"),
        }
    }

    fn aggregate(&self, aggregate: &AggregateFunctionExpr, ranges: &[Range<usize>]) -> Result<ScalarValue> {
        let mut accumulator = aggregate.create_accumulator()?;
        if self.sort_keys.is_some() && !ranges.is_empty() {
            let rows = UInt64Array::from_iter_values(self.rows(ranges).map(|row| row as u64));
            let sorted = self.levels[0].iter().map(|column| take(column, &rows, None));
            accumulator.update_batch(&sorted.collect::<Result<Vec<_>, _>>()?)?;
        } else {
            for range in ranges {
                accumulate(accumulator.as_mut(), &self.levels, 0, range.clone())?;
            }
        }
        accumulator.evaluate()
    }

    fn value(&self, ranges: &[Range<usize>], position: usize, from_end: bool) -> Result<ScalarValue> {
        let values = &self.levels[0][0];
        let mut rows =
            self.rows(ranges).filter(|row| !self.call.clauses.skips_nulls || values.is_valid(*row));
        let row = if from_end { rows.nth_back(position) } else { rows.nth(position) };
        match row {
            Some(row) => ScalarValue::try_from_array(values, row),
            None => ScalarValue::try_from(values.data_type()),
        }
    }

    /// Iterates over rows in the call's order. Ties keep the window's order.
    fn rows<'a>(&self, ranges: &'a [Range<usize>]) -> Box<dyn DoubleEndedIterator<Item = usize> + 'a> {
        let rows = ranges.iter().flat_map(Range::clone);
        let Some(keys) = &self.sort_keys else { return Box::new(rows) };
        let mut sorted: Vec<usize> = rows.collect();
        sorted.sort_by_key(|row| keys.row(*row));
        Box::new(sorted.into_iter())
    }
}

fn next_level(aggregate: &AggregateFunctionExpr, levels: &[Vec<ArrayRef>]) -> Result<Vec<ArrayRef>> {
    let top = levels.len() - 1;
    let mut columns: Vec<Vec<ScalarValue>> = Vec::new();
    for node in 0..levels[top][0].len() / FANOUT {
        let mut accumulator = aggregate.create_accumulator()?;
        accumulate(accumulator.as_mut(), levels, top, node * FANOUT..(node + 1) * FANOUT)?;
        let state = accumulator.state()?;
        columns.resize(state.len(), Vec::new());
        columns.iter_mut().zip(state).for_each(|(column, value)| column.push(value));
    }
    columns.into_iter().map(ScalarValue::iter_to_array).collect()
}

/// Adds rows of one level, and takes those that fill a node from the level above.
fn accumulate(
    accumulator: &mut dyn Accumulator,
    levels: &[Vec<ArrayRef>],
    level: usize,
    rows: Range<usize>,
) -> Result<()> {
    if rows.is_empty() {
        return Ok(());
    }
    let nodes = rows.start.div_ceil(FANOUT)..rows.end / FANOUT;
    if level + 1 < levels.len() && !nodes.is_empty() {
        accumulate(accumulator, levels, level, rows.start..nodes.start * FANOUT)?;
        accumulate(accumulator, levels, level + 1, nodes.clone())?;
        return accumulate(accumulator, levels, level, nodes.end * FANOUT..rows.end);
    }
    let columns: Vec<_> = levels[level].iter().map(|column| column.slice(rows.start, rows.len())).collect();
    if level == 0 { accumulator.update_batch(&columns) } else { accumulator.merge_batch(&columns) }
}
