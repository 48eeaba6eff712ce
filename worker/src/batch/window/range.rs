//! A bound of a `RANGE` or `GROUPS` frame with an offset, such as `INTERVAL '7' DAY PRECEDING`.
//!
//! Each row has a key and a target, which is the key plus or minus the offset. For `GROUPS`, the key is the
//! number of the row's group of peers. Both become integer codes that ascend within a partition. The bound then
//! is the first row whose key reaches the target, and one pointer finds it for all rows.

use std::{collections::VecDeque, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, Decimal128Array, RecordBatch},
    buffer::BooleanBuffer,
    compute::cast,
    datatypes::{DataType, Decimal128Type, Field, Float64Type, Int64Type, Schema, SchemaRef},
};
use datafusion::{
    common::ScalarValue,
    error::Result,
    logical_expr::Operator,
    physical_expr::{
        PhysicalExprRef, PhysicalSortExpr,
        expressions::{BinaryExpr, Column, lit},
    },
};
use thalweg_plan::canonical_floats::float_ordinal;

use super::{
    backlog::{Backlog, Cursor, SharedReservation},
    boundaries::CurrentBatch,
};
use crate::expressions;

/// The code of NULLs that sort last. Its negation is that of NULLs that sort first.
const NULL_CODE: i128 = i128::MAX - 2;

/// How the codes of one bound are computed.
#[derive(Clone, PartialEq)]
pub enum Offset {
    Range(RangeOffset),
    /// The distance from the current group to the first one that starts at the bound.
    Groups(i128),
}

/// An offset that is added to the sort key.
#[derive(Clone)]
pub struct RangeOffset {
    key: PhysicalSortExpr,
    /// The input of `target`, which has only the key.
    key_schema: SchemaRef,
    target: PhysicalExprRef,
    is_following: bool,
    is_end: bool,
    /// Whether targets can descend. A month before March 30 at 23:00 is later than a month before March 31
    /// at 01:00.
    moves_back: bool,
}

/// The pointer of one bound, and the codes that it has not passed.
pub struct RangeSearch {
    offset: Offset,
    /// Keys and targets.
    codes: Backlog,
    cursor: Cursor<Decimal128Array>,
    position: usize,
    newest_key: i128,
    /// For each waiting batch, the highest target in its last partition.
    highest_targets: VecDeque<i128>,
}

/// Returns the type among `Int64`, `Float64` and `Decimal128` that has all values of a number or a time.
pub fn widened(data_type: &DataType) -> Option<DataType> {
    use DataType::*;
    match data_type {
        Int8 | Int16 | Int32 | Int64 | Date32 | Timestamp(..) => Some(Int64),
        Float32 | Float64 => Some(Float64),
        Decimal128(..) => Some(data_type.clone()),
        _ => None,
    }
}

impl RangeOffset {
    /// Returns `None` for a key or an offset of another type.
    pub fn of(
        key: &PhysicalSortExpr,
        offset: &ScalarValue,
        is_following: bool,
        is_end: bool,
        input: &Schema,
    ) -> Option<Self> {
        let key_type = key.expr.data_type(input).ok().filter(|key_type| widened(key_type).is_some())?;
        if key_type.is_numeric() && key_type != offset.data_type() {
            return None;
        }
        let moves_back = matches!(key_type, DataType::Timestamp(..))
            && matches!(offset, ScalarValue::IntervalMonthDayNano(Some(interval)) if interval.months != 0);
        let key_schema = Arc::new(Schema::new(vec![Field::new("key", key_type, true)]));
        let operator = if is_following == key.options.descending { Operator::Minus } else { Operator::Plus };
        let target = BinaryExpr::new(Arc::new(Column::new("key", 0)), operator, lit(offset.clone()));
        let target: PhysicalExprRef = Arc::new(target.with_fail_on_overflow(true));
        let target = expressions::lower(target, &key_schema).ok()?;
        Some(Self { key: key.clone(), key_schema, target, is_following, is_end, moves_back })
    }

    fn targets(&self, keys: ArrayRef) -> Result<Vec<i128>> {
        let keys = RecordBatch::try_new(Arc::clone(&self.key_schema), vec![keys])?;
        let codes =
            |keys: &RecordBatch| self.codes(&self.target.evaluate(keys)?.into_array(keys.num_rows())?);
        // A target that overflows lies beyond all values, but not beyond the NULLs.
        let overflow = if self.is_following { NULL_CODE - 1 } else { 1 - NULL_CODE };
        let one_by_one = |row| codes(&keys.slice(row, 1)).map_or(overflow, |codes| codes[0]);
        let mut targets = codes(&keys).unwrap_or_else(|_| (0..keys.num_rows()).map(one_by_one).collect());
        if keys.column(0).data_type().is_floating() {
            // Infinity minus an infinite offset is NaN. As in PostgreSQL, such a bound excludes no number.
            let last = i128::from(float_ordinal(f64::INFINITY));
            let first = i128::from(float_ordinal(f64::NEG_INFINITY));
            for (target, key) in targets.iter_mut().zip(self.codes(keys.column(0))?) {
                if (key == first || key == last) && !(first..=last).contains(&*target) {
                    *target = if self.is_end { last } else { first };
                }
            }
        }
        if self.is_end {
            targets.iter_mut().for_each(|target| *target = target.saturating_add(1));
        }
        Ok(targets)
    }

    fn codes(&self, values: &ArrayRef) -> Result<Vec<i128>> {
        let mut codes: Vec<i128> = if let Some(decimals) = values.as_primitive_opt::<Decimal128Type>() {
            decimals.values().to_vec()
        } else if values.data_type().is_floating() {
            let floats = cast(values, &DataType::Float64)?;
            floats.as_primitive::<Float64Type>().values().iter().map(|it| float_ordinal(*it).into()).collect()
        } else {
            let integers = cast(values, &DataType::Int64)?;
            integers.as_primitive::<Int64Type>().values().iter().map(|it| i128::from(*it)).collect()
        };
        if self.key.options.descending {
            codes.iter_mut().for_each(|code| *code = !*code);
        }
        if let Some(nulls) = values.nulls() {
            let null = if self.key.options.nulls_first { -NULL_CODE } else { NULL_CODE };
            (!nulls.inner()).set_indices().for_each(|row| codes[row] = null);
        }
        Ok(codes)
    }
}

impl PartialEq for RangeOffset {
    fn eq(&self, other: &Self) -> bool {
        (&self.key, &self.target, self.is_end) == (&other.key, &other.target, other.is_end)
    }
}

impl RangeSearch {
    /// Starts before the first row.
    pub fn new(offset: &Offset, memory: &SharedReservation) -> Self {
        Self {
            offset: offset.clone(),
            codes: Backlog::new(memory),
            cursor: Cursor::new(),
            position: 0,
            newest_key: 0,
            highest_targets: VecDeque::new(),
        }
    }

    /// Returns whether a row's bound can lie before that of an earlier row.
    pub fn moves_back(&self) -> bool {
        matches!(&self.offset, Offset::Range(offset) if offset.moves_back)
    }

    /// Adds a batch with some rows, given those that start a partition and those that start a group of peers.
    pub fn push(&mut self, batch: &RecordBatch, starts: &[BooleanBuffer; 2]) -> Result<()> {
        let [partition_starts, peer_starts] = starts;
        let (keys, targets) = match &self.offset {
            Offset::Range(offset) => {
                let keys = offset.key.expr.evaluate(batch)?.into_array(batch.num_rows())?;
                (offset.codes(&keys)?, offset.targets(keys)?)
            }
            Offset::Groups(distance) => {
                let number = |is_start| {
                    self.newest_key += i128::from(is_start);
                    (self.newest_key, self.newest_key + distance)
                };
                peer_starts.iter().map(number).unzip()
            }
        };
        let last_partition = &targets[partition_starts.set_indices().last().unwrap_or(0)..];
        self.highest_targets.extend(last_partition.iter().max());
        self.newest_key = keys[keys.len() - 1];
        self.codes.push(&[keys, targets].map(|codes| Arc::new(Decimal128Array::from(codes)) as ArrayRef))
    }

    /// Returns whether the bounds of the oldest waiting batch have arrived, if its last partition goes on.
    pub fn is_known(&self) -> bool {
        self.highest_targets.front().is_some_and(|target| self.newest_key >= *target)
    }

    /// Returns the bound of each row.
    pub fn pop(&mut self, current: &CurrentBatch) -> Result<Vec<usize>> {
        let (_, codes) = self.codes.block(current.rows.start)?;
        let targets = codes[1].as_primitive::<Decimal128Type>().values();
        let (partitions, mut position) = (&current.partitions, self.position);
        let (mut bounds, moves_back) = (Vec::with_capacity(targets.len()), self.moves_back());
        for ((target, start), end) in targets.iter().zip(&partitions.starts).zip(&partitions.ends) {
            position = position.max(*start);
            while moves_back && position > *start && self.cursor.value(&self.codes, position - 1)? >= *target
            {
                position -= 1;
            }
            while position < *end && self.cursor.value(&self.codes, position)? < *target {
                position += 1;
            }
            bounds.push(position);
        }
        self.position = position;
        self.highest_targets.pop_front();
        self.codes.release_before(position.min(current.rows.end).min(current.kept_from));
        Ok(bounds)
    }
}
