//! Running functions that pick one value of their frame: `MIN`, `MAX`, `FIRST_VALUE`, `LAST_VALUE` and `LAG`.
//! Values are in Arrow's row format, in which all types compare as bytes.

use std::{collections::VecDeque, slice, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, ListArray, new_null_array},
    buffer::OffsetBuffer,
    datatypes::{Field, Int64Type},
    row::{OwnedRow, RowConverter, Rows, SortField},
};
use datafusion::error::Result;

use super::{
    frame::Function,
    running::{Running, Slide},
};

/// Which value a function picks.
#[derive(Clone, Copy)]
pub enum Pick {
    Min,
    Max,
    First,
    Last,
    /// The value this many rows back, or else the third argument.
    Lag(usize),
    /// `LAG` with `IGNORE NULLS`, over an unbounded frame. Its offset is positive.
    LagSkippingNulls,
}

/// The values of each key's frame that can still be picked, oldest first.
pub struct Picks {
    pick: Pick,
    skips_nulls: bool,
    is_bounded: bool,
    converter: RowConverter,
    null: OwnedRow,
    keys: Vec<VecDeque<Vec<u8>>>,
    /// The buffer of the value that was removed last, for the next one to reuse.
    spare: Vec<u8>,
}

impl Picks {
    /// Creates the state without keys.
    pub fn new(pick: Pick, function: &Function) -> Result<Self> {
        let data_type = function.aggregate.field().data_type().clone();
        let null = new_null_array(&data_type, 1);
        let converter = RowConverter::new(vec![SortField::new(data_type)])?;
        Ok(Self {
            pick,
            skips_nulls: matches!(pick, Pick::Min | Pick::Max | Pick::LagSkippingNulls)
                || function.aggregate.ignore_nulls(),
            is_bounded: function.frame.is_bounded(),
            null: converter.convert_columns(&[null])?.row(0).owned(),
            converter,
            keys: Vec::new(),
            spare: Vec::new(),
        })
    }

    fn add(&mut self, key: usize, value: &[u8]) {
        if self.skips_nulls && value == self.null.as_ref() {
            return;
        }
        let supersedes = |older: &[u8]| match self.pick {
            Pick::Min => value < older,
            Pick::Max => value > older,
            Pick::Last => !self.is_bounded,
            Pick::First | Pick::Lag(_) | Pick::LagSkippingNulls => false,
        };
        let values = &mut self.keys[key];
        while values.back().is_some_and(|older| supersedes(older)) {
            self.spare = values.pop_back().unwrap_or_default();
        }
        if self.is_bounded || values.is_empty() || matches!(self.pick, Pick::LagSkippingNulls) {
            value.clone_into(&mut self.spare);
            values.push_back(std::mem::take(&mut self.spare));
        }
    }

    /// Removes the frame's oldest value, unless it was skipped or superseded.
    fn remove(&mut self, key: usize, value: &[u8]) {
        if self.keys[key].front().is_some_and(|oldest| oldest == value) {
            self.spare = self.keys[key].pop_front().unwrap_or_default();
        }
    }

    fn picked(&self, key: usize) -> Option<&Vec<u8>> {
        let values = &self.keys[key];
        match self.pick {
            Pick::Min | Pick::Max | Pick::First | Pick::LagSkippingNulls => values.front(),
            Pick::Last => values.back(),
            Pick::Lag(offset) => values.iter().nth_back(offset),
        }
    }

    fn encode(&self, values: &ArrayRef) -> Result<Rows> {
        Ok(self.converter.convert_columns(slice::from_ref(values))?)
    }
}

impl Running for Picks {
    fn resize(&mut self, keys: usize) {
        self.keys.resize_with(keys, VecDeque::new);
    }

    fn slide(&mut self, slide: &Slide<'_>) -> Result<ArrayRef> {
        let (added, dropped) = (self.encode(&slide.added[0])?, self.encode(&slide.dropped[0])?);
        let defaults = slide.added.get(2).map(|defaults| self.encode(defaults)).transpose()?;
        let (parser, mut results) = (self.converter.parser(), self.converter.empty_rows(slide.keys.len(), 0));
        for (row, key) in slide.keys.iter().enumerate() {
            if let (Pick::LagSkippingNulls, Some(defaults)) = (self.pick, &defaults) {
                let offset = slide.added[1].as_primitive::<Int64Type>().value(row) as usize;
                let value = self.picked(*key).filter(|_| self.keys[*key].len() == offset);
                results.push(value.map_or(defaults.row(row), |value| parser.parse(value)));
                self.add(*key, added.row(row).data());
                if self.keys[*key].len() > offset {
                    self.spare = self.keys[*key].pop_front().unwrap_or_default();
                }
                continue;
            }
            slide.dropped_by(row).for_each(|row| self.remove(*key, dropped.row(row).data()));
            self.add(*key, added.row(row).data());
            results.push(match (self.picked(*key), &defaults) {
                (Some(value), _) => parser.parse(value),
                (None, Some(defaults)) => defaults.row(row),
                (None, None) => self.null.row(),
            });
        }
        Ok(self.converter.convert_rows(&results)?.remove(0))
    }

    /// `MIN` and `MAX` store their value. The others store a list, which is empty before the first value.
    fn state(&mut self, keys: &[usize]) -> Result<Vec<ArrayRef>> {
        let parser = self.converter.parser();
        if matches!(self.pick, Pick::Min | Pick::Max) {
            let values = keys.iter().map(|key| self.picked(*key).map(|value| parser.parse(value)));
            return Ok(self.converter.convert_rows(values.map(|value| value.unwrap_or(self.null.row())))?);
        }
        let offsets = OffsetBuffer::from_lengths(keys.iter().map(|key| self.keys[*key].len()));
        let values = keys.iter().flat_map(|key| &self.keys[*key]).map(|value| parser.parse(value));
        let values = self.converter.convert_rows(values)?.remove(0);
        let field = Arc::new(Field::new_list_field(values.data_type().clone(), true));
        Ok(vec![Arc::new(ListArray::try_new(field, offsets, values, None)?)])
    }

    fn restore(&mut self, keys: &[usize], state: &[ArrayRef]) -> Result<()> {
        let lists = state[0].as_list_opt::<i32>();
        let values = self.encode(lists.map_or(&state[0], ListArray::values))?;
        let offset = |row: usize| lists.map_or(row, |lists| lists.value_offsets()[row] as usize);
        for (row, key) in keys.iter().enumerate() {
            self.keys[*key].clear();
            (offset(row)..offset(row + 1)).for_each(|at| self.add(*key, values.row(at).data()));
        }
        Ok(())
    }
}
