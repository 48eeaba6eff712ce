//! `FIRST_VALUE` and `LAST_VALUE` in the order of arrival for values of any type, and `MIN` and `MAX` of
//! strings. DataFusion allocates for each group. The state is the same as there.

use std::{cmp::Ordering, sync::Arc};

use arrow::{
    array::{Array, ArrayRef, AsArray as _, BooleanArray, StringViewArray, UInt32Array, new_null_array},
    buffer::{BooleanBuffer, NullBuffer},
    compute::{interleave, nullif, take},
    datatypes::DataType,
};
use datafusion::{
    common::assert_or_internal_err,
    error::Result,
    logical_expr::{EmitTo, GroupsAccumulator},
};

use super::rows::counted_rows;
use crate::own_bytes::{column_bytes, compacted_column};

/// The place of the NULL that a group without a value points to.
const UNSET: (usize, usize) = (0, 0);

/// Which of its values a group keeps.
#[derive(Clone, Copy)]
pub enum End {
    First,
    Last,
    /// The values must be string views, also for `MaxString`.
    MinString,
    MaxString,
}

/// Keeps one value of each group.
pub struct EndValue {
    end: End,
    skips_nulls: bool,
    /// A NULL, and then the values that each batch has contributed. Later ones may have replaced them.
    pieces: Vec<ArrayRef>,
    piece_rows: usize,
    piece_bytes: usize,
    /// The piece and the row of each group's value.
    positions: Vec<(usize, usize)>,
}

impl EndValue {
    /// Creates an accumulator for values of `data_type`.
    pub fn new(end: End, data_type: &DataType, skips_nulls: bool) -> Self {
        let pieces = vec![new_null_array(data_type, 1)];
        Self { end, skips_nulls, pieces, piece_rows: 0, piece_bytes: 0, positions: Vec::new() }
    }

    fn add(
        &mut self,
        values: &ArrayRef,
        groups: &[usize],
        counted: Option<NullBuffer>,
        count: usize,
    ) -> Result<()> {
        self.positions.resize(count, UNSET);
        let rows = groups.iter().copied().enumerate();
        let rows = rows.filter(|(row, _)| counted.as_ref().is_none_or(|counted| counted.is_valid(*row)));
        let chosen = match self.end {
            // A first value replaces nothing, and a last one those of earlier batches.
            End::First => self.choose_first(rows, 1),
            End::Last => self.choose_first(rows.rev(), self.pieces.len()),
            End::MinString => self.choose_strings(rows, values.as_string_view(), Ordering::Less),
            End::MaxString => self.choose_strings(rows, values.as_string_view(), Ordering::Greater),
        };
        if !chosen.is_empty() {
            self.push(&take(values, &UInt32Array::from(chosen), None)?)?;
        }
        if self.piece_rows > 2 * count { self.drop_replaced() } else { Ok(()) }
    }

    /// Returns the rows of the next piece: the first of each group whose value is in the `replaced_pieces`.
    fn choose_first(
        &mut self,
        rows: impl Iterator<Item = (usize, usize)>,
        replaced_pieces: usize,
    ) -> Vec<u32> {
        let (piece, mut chosen) = (self.pieces.len(), Vec::new());
        for (row, group) in rows {
            let position = &mut self.positions[group];
            if position.0 < replaced_pieces {
                *position = (piece, chosen.len());
                chosen.push(row as u32);
            }
        }
        chosen
    }

    /// Returns the rows of the next piece: the best of each group, if its old string is not as good.
    fn choose_strings(
        &mut self,
        rows: impl Iterator<Item = (usize, usize)>,
        strings: &StringViewArray,
        better: Ordering,
    ) -> Vec<u32> {
        let (piece, mut chosen) = (self.pieces.len(), Vec::<u32>::new());
        for (row, group) in rows {
            let (position, string) = (&mut self.positions[group], strings.value(row));
            if position.0 == piece {
                let best = &mut chosen[position.1];
                if string.cmp(strings.value(*best as usize)) == better {
                    *best = row as u32;
                }
            } else if *position == UNSET
                || string.cmp(self.pieces[position.0].as_string_view().value(position.1)) == better
            {
                *position = (piece, chosen.len());
                chosen.push(row as u32);
            }
        }
        chosen
    }

    /// Returns whether the state says which groups have a value. That of `MIN` and `MAX` is only the value.
    fn has_flags(&self) -> bool {
        matches!(self.end, End::First | End::Last)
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
        let is_set = states.get(1).map(|is_set| is_set.as_boolean());
        self.add(&states[0], groups, counted_rows(&states[0], is_set.is_none(), is_set), count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        assert_or_internal_err!(emit_to == EmitTo::All, "a batch aggregate emits all its groups at once");
        let values = self.take_values()?;
        self.positions = Vec::new();
        Ok(values)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        if !self.has_flags() {
            return Ok(vec![self.evaluate(emit_to)?]);
        }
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
        Ok(match self.has_flags() {
            true => vec![Arc::clone(&values[0]), Arc::new(BooleanArray::from(is_set))],
            false => vec![nullif(&values[0], &(!&is_set).into())?],
        })
    }

    fn size(&self) -> usize {
        self.piece_bytes + self.positions.capacity() * size_of::<(usize, usize)>()
    }
}
