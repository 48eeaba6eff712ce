//! `LISTAGG`. It collects lists of strings, and joins them at the end. The state is DataFusion's: the joined
//! text, or with `DISTINCT` or `ORDER BY` the state of the lists.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BooleanArray, LargeStringArray},
    buffer::{NullBuffer, OffsetBuffer},
    compute::{cast, nullif},
    datatypes::{DataType, Field},
};
use datafusion::{
    error::Result,
    logical_expr::{EmitTo, GroupsAccumulator},
};

use super::{array_agg::ArrayAgg, rows::counted_rows};

/// Joins the strings of each group.
pub struct StringAgg {
    lists: Box<dyn GroupsAccumulator>,
    separator: String,
    state_is_text: bool,
}

impl StringAgg {
    /// Creates an accumulator that joins all strings in their order of arrival.
    pub fn new(separator: String) -> Self {
        let lists = ArrayAgg::new(Arc::new(Field::new_list_field(DataType::Utf8View, true)), true);
        Self { lists: Box::new(lists), separator, state_is_text: true }
    }

    /// Creates an accumulator that joins the results of another one.
    pub fn of_lists(lists: Box<dyn GroupsAccumulator>, separator: String) -> Self {
        Self { lists, separator, state_is_text: false }
    }
}

impl GroupsAccumulator for StringAgg {
    fn update_batch(
        &mut self,
        arguments: &[ArrayRef],
        groups: &[usize],
        condition: Option<&BooleanArray>,
        count: usize,
    ) -> Result<()> {
        match self.state_is_text {
            true => self.lists.update_batch(
                &[cast(&arguments[0], &DataType::Utf8View)?],
                groups,
                condition,
                count,
            ),
            false => self.lists.update_batch(arguments, groups, condition, count),
        }
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], count: usize) -> Result<()> {
        match self.state_is_text {
            true => self.update_batch(states, groups, None, count),
            false => self.lists.merge_batch(states, groups, count),
        }
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        joined(&self.lists.evaluate(emit_to)?, self.separator.as_bytes())
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        if self.state_is_text { Ok(vec![self.evaluate(emit_to)?]) } else { self.lists.state(emit_to) }
    }

    fn convert_to_state(
        &self,
        arguments: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        if !self.state_is_text {
            return self.lists.convert_to_state(arguments, condition);
        }
        let strings = cast(&arguments[0], &DataType::LargeUtf8)?;
        Ok(vec![match counted_rows(&strings, false, condition) {
            Some(counted) => nullif(&strings, &(!counted.inner()).into())?,
            None => strings,
        }])
    }

    fn size(&self) -> usize {
        self.lists.size()
    }
}

/// Joins the strings of each list that are not NULL. Returns NULL if there are none.
fn joined(lists: &ArrayRef, separator: &[u8]) -> Result<ArrayRef> {
    let lists = lists.as_list::<i32>();
    let strings = cast(lists.values(), &DataType::Utf8View)?;
    let strings = strings.as_string_view();
    let mut bytes =
        Vec::with_capacity(strings.lengths().map(|length| length as usize + separator.len()).sum());
    let mut offsets = Vec::with_capacity(lists.len() + 1);
    offsets.push(0);
    let mut has_strings = Vec::with_capacity(lists.len());
    for ends in lists.offsets().windows(2) {
        let mut rows = (ends[0] as usize..ends[1] as usize).filter(|row| strings.is_valid(*row));
        let first = rows.next();
        bytes.extend_from_slice(first.map_or("", |row| strings.value(row)).as_bytes());
        for row in rows {
            bytes.extend_from_slice(separator);
            bytes.extend_from_slice(strings.value(row).as_bytes());
        }
        has_strings.push(first.is_some());
        offsets.push(bytes.len() as i64);
    }
    let nulls = NullBuffer::from(has_strings);
    Ok(Arc::new(LargeStringArray::try_new(OffsetBuffer::new(offsets.into()), bytes.into(), Some(nulls))?))
}
