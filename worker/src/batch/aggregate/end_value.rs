//! `FIRST_VALUE` and `LAST_VALUE` in the order of arrival, for values of any type. DataFusion has an
//! accumulator for each group. The state is the same as there: the value, and whether the group has one.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray as _, BooleanArray, UInt32Array, new_null_array},
    buffer::{BooleanBuffer, NullBuffer},
    compute::{interleave, take},
};
use datafusion::{
    common::assert_or_internal_err,
    error::Result,
    functions_aggregate::first_last::{FirstValue, LastValue},
    logical_expr::{EmitTo, GroupsAccumulator},
    physical_expr::aggregate::AggregateFunctionExpr,
};

use super::rows::counted_rows;
use crate::own_bytes::{column_bytes, compacted_column};

/// The place of the NULL that a group without a value points to.
const UNSET: (usize, usize) = (0, 0);

/// Keeps the first or the last value of each group.
pub struct EndValue {
    is_last: bool,
    skips_nulls: bool,
    /// A NULL, and then the values that each batch has contributed. Later ones may have replaced them.
    pieces: Vec<ArrayRef>,
    piece_rows: usize,
    piece_bytes: usize,
    /// The piece and the row of each group's value.
    positions: Vec<(usize, usize)>,
}

impl EndValue {
    /// Returns `None` for another function. The call must have neither `DISTINCT` nor `ORDER BY`.
    pub fn of(call: &AggregateFunctionExpr) -> Option<Self> {
        let function = call.fun().inner();
        let is_last = function.downcast_ref::<LastValue>().is_some();
        (is_last || function.downcast_ref::<FirstValue>().is_some()).then(|| Self {
            is_last,
            skips_nulls: call.ignore_nulls(),
            pieces: vec![new_null_array(call.field().data_type(), 1)],
            piece_rows: 0,
            piece_bytes: 0,
            positions: Vec::new(),
        })
    }

    fn add(
        &mut self,
        values: &ArrayRef,
        groups: &[usize],
        counted: Option<NullBuffer>,
        count: usize,
    ) -> Result<()> {
        self.positions.resize(count, UNSET);
        let (piece, mut chosen) = (self.pieces.len(), Vec::new());
        let rows = groups.iter().enumerate();
        let rows = rows.filter(|(row, _)| counted.as_ref().is_none_or(|counted| counted.is_valid(*row)));
        // A first value replaces nothing, and a last one those of earlier batches.
        let replaced_pieces = if self.is_last { piece } else { 1 };
        let choose = |(row, group): (usize, &usize)| {
            let position = &mut self.positions[*group];
            if position.0 < replaced_pieces {
                *position = (piece, chosen.len());
                chosen.push(row as u32);
            }
        };
        if self.is_last {
            rows.rev().for_each(choose)
        } else {
            rows.for_each(choose)
        }
        if !chosen.is_empty() {
            self.push(&take(values, &UInt32Array::from(chosen), None)?)?;
        }
        if self.piece_rows > 2 * count { self.drop_replaced() } else { Ok(()) }
    }

    fn push(&mut self, values: &ArrayRef) -> Result<()> {
        let values = compacted_column(values)?;
        self.piece_rows += values.len();
        self.piece_bytes += column_bytes(&values);
        self.pieces.push(values);
        Ok(())
    }

    fn drop_replaced(&mut self) -> Result<()> {
        let values = self.take_values()?;
        for (group, position) in
            self.positions.iter_mut().enumerate().filter(|(_, position)| **position != UNSET)
        {
            *position = (1, group);
        }
        self.push(&values)
    }

    /// Returns the value of each group, and empties the pieces.
    fn take_values(&mut self) -> Result<ArrayRef> {
        let pieces: Vec<&dyn Array> = self.pieces.iter().map(AsRef::as_ref).collect();
        let values = interleave(&pieces, &self.positions)?;
        self.pieces.truncate(1);
        (self.piece_rows, self.piece_bytes) = (0, 0);
        Ok(values)
    }
}

impl GroupsAccumulator for EndValue {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        condition: Option<&BooleanArray>,
        count: usize,
    ) -> Result<()> {
        self.add(&values[0], groups, counted_rows(&values[0], self.skips_nulls, condition), count)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], count: usize) -> Result<()> {
        self.add(&states[0], groups, counted_rows(&states[0], false, Some(states[1].as_boolean())), count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        assert_or_internal_err!(emit_to == EmitTo::All, "a batch aggregate emits all its groups at once");
        let values = self.take_values()?;
        self.positions = Vec::new();
        Ok(values)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let is_set =
            BooleanBuffer::collect_bool(self.positions.len(), |group| self.positions[group] != UNSET);
        Ok(vec![self.evaluate(emit_to)?, Arc::new(BooleanArray::from(is_set))])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let counted = counted_rows(&values[0], self.skips_nulls, condition);
        let is_set = counted.map_or_else(|| BooleanBuffer::new_set(values[0].len()), NullBuffer::into_inner);
        Ok(vec![Arc::clone(&values[0]), Arc::new(BooleanArray::from(is_set))])
    }

    fn size(&self) -> usize {
        self.piece_bytes + self.positions.capacity() * size_of::<(usize, usize)>()
    }
}
