//! `COUNT(DISTINCT)` and `SUM(DISTINCT)`: the plain function sees the first copy of a value that enters a frame,
//! and the last that leaves it. All others become NULL.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BooleanArray, ListArray},
    buffer::OffsetBuffer,
    compute::{cast, nullif},
    datatypes::{DataType, FieldRef},
    row::{RowConverter, SortField},
};
use datafusion::error::Result;
use smallvec::SmallVec;

use super::running::{Running, Slide};

/// A value in Arrow's row format.
type EncodedValue = SmallVec<u8, 16>;

/// What a value takes in a hash table of average load.
const ENTRY_BYTES: usize = 48;

/// The values in each key's frame.
pub struct RunningDistinct {
    plain: Box<dyn Running>,
    argument: DataType,
    /// The element of the list that is the function's state.
    item: FieldRef,
    converter: RowConverter,
    keys: Vec<FrameValues>,
    has_checkpoints: bool,
    bytes: usize,
}

#[derive(Default)]
struct FrameValues {
    copies: foldhash::HashMap<EncodedValue, usize>,
    /// The values that the last checkpoint lacks.
    unlogged: Vec<EncodedValue>,
}

impl RunningDistinct {
    /// Wraps a function that skips NULLs.
    pub fn new(plain: Box<dyn Running>, argument: DataType, item: FieldRef) -> Result<Self> {
        let converter = RowConverter::new(vec![SortField::new(argument.clone())])?;
        Ok(Self { plain, argument, item, converter, keys: Vec::new(), has_checkpoints: false, bytes: 0 })
    }

    /// Returns whether the value is new in the frame.
    fn add(&mut self, key: usize, value: &[u8]) -> bool {
        let values = &mut self.keys[key];
        if let Some(copies) = values.copies.get_mut(value) {
            *copies += 1;
            return false;
        }
        values.copies.insert(EncodedValue::from(value), 1);
        values.unlogged.extend(self.has_checkpoints.then(|| EncodedValue::from(value)));
        self.bytes += ENTRY_BYTES + value.len();
        true
    }

    /// Returns whether that was the value's last copy.
    fn remove(&mut self, key: usize, value: &[u8]) -> bool {
        let Some(copies) = self.keys[key].copies.get_mut(value) else { return false };
        *copies -= 1;
        if *copies > 0 {
            return false;
        }
        self.keys[key].copies.remove(value);
        self.bytes -= ENTRY_BYTES + value.len();
        true
    }

    fn lists(&mut self, keys: &[usize], all: bool) -> Result<Vec<ArrayRef>> {
        let parser = self.converter.parser();
        let mut rows = Vec::new();
        let offsets = OffsetBuffer::from_lengths(keys.iter().map(|key| {
            let before = rows.len();
            match all {
                true => rows.extend(self.keys[*key].copies.keys()),
                false => rows.extend(&self.keys[*key].unlogged),
            }
            // The order of a hash table differs from run to run.
            rows[before..].sort_unstable();
            rows.len() - before
        }));
        let values = self.converter.convert_rows(rows.iter().map(|value| parser.parse(value)))?;
        let values = cast(&values[0], self.item.data_type())?;
        keys.iter().for_each(|key| self.keys[*key].unlogged = Vec::new());
        self.has_checkpoints = true;
        Ok(vec![Arc::new(ListArray::try_new(Arc::clone(&self.item), offsets, values, None)?)])
    }
}

impl Running for RunningDistinct {
    fn resize(&mut self, keys: usize) {
        self.plain.resize(keys);
        self.keys.resize_with(keys, FrameValues::default);
        if keys == 0 {
            self.bytes = 0;
            self.has_checkpoints = false;
        }
    }

    fn slide(&mut self, slide: &Slide<'_>) -> Result<ArrayRef> {
        let added = self.converter.convert_columns(slide.added)?;
        let dropped = self.converter.convert_columns(slide.dropped)?;
        let mut is_repeated = Vec::with_capacity(added.num_rows());
        let mut stays = Vec::with_capacity(dropped.num_rows());
        for (row, key) in slide.keys.iter().enumerate() {
            stays.extend(slide.dropped_by(row).map(|row| !self.remove(*key, dropped.row(row).data())));
            is_repeated.push(slide.added[0].is_null(row) || !self.add(*key, added.row(row).data()));
        }
        let added = [nullif(&slide.added[0], &BooleanArray::from(is_repeated))?];
        let dropped = [nullif(&slide.dropped[0], &BooleanArray::from(stays))?];
        self.plain.slide(&Slide { added: &added, dropped: &dropped, ..*slide })
    }

    fn state(&mut self, keys: &[usize]) -> Result<Vec<ArrayRef>> {
        self.lists(keys, true)
    }

    fn changed_state(&mut self, keys: &[usize]) -> Result<Vec<ArrayRef>> {
        self.lists(keys, !self.has_checkpoints)
    }

    fn restore(&mut self, keys: &[usize], state: &[ArrayRef]) -> Result<()> {
        let lists = state[0].as_list::<i32>();
        let keys = keys.iter().zip(lists.offsets().lengths());
        let keys: Vec<usize> = keys.flat_map(|(key, length)| std::iter::repeat_n(*key, length)).collect();
        let values = cast(&lists.values().slice(lists.offsets()[0] as usize, keys.len()), &self.argument)?;
        self.replay(&Slide { keys: &keys, dropped: &[values.slice(0, 0)], added: &[values], offsets: &[] })?;
        keys.iter().for_each(|key| self.keys[*key].unlogged = Vec::new());
        Ok(())
    }

    fn value_bytes(&self) -> usize {
        self.bytes
    }
}
