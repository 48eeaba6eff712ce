//! `COUNT(DISTINCT)` and `ARRAY_AGG(DISTINCT)`. One table holds the distinct pairs of a value and its group.
//! The state is DataFusion's: a list of the values.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, Int64Array, UInt32Array, new_empty_array},
    compute::{SortOptions, filter},
    datatypes::{DataType, Field, FieldRef, Schema, UInt32Type},
};
use datafusion::{
    common::assert_or_internal_err,
    error::Result,
    logical_expr::{EmitTo, GroupsAccumulator},
};

use super::{group_keys::GroupKeys, lists, rows::counted_rows};

/// What a group's distinct values become.
#[derive(Clone, Copy, PartialEq)]
pub enum DistinctResult {
    Count,
    /// A list in the order of first arrival.
    List,
    SortedList(SortOptions),
}

/// Collects the distinct values of all groups.
pub struct Distinct {
    item: FieldRef,
    skips_nulls: bool,
    result: DistinctResult,
    pairs: GroupKeys,
    /// The numbers that the table gave to the last pairs. Nothing reads them.
    numbers: Vec<usize>,
    group_count: usize,
}

impl Distinct {
    /// Returns `None` for nested values, and for a list whose order the table would not keep.
    pub fn new(item: FieldRef, skips_nulls: bool, result: DistinctResult) -> Result<Option<Self>> {
        if item.data_type().is_nested() {
            return Ok(None);
        }
        let pairs = empty_table(&item)?;
        let applies = result != DistinctResult::List || matches!(pairs, GroupKeys::Packed(_));
        Ok(applies.then(|| Self { item, skips_nulls, result, pairs, numbers: Vec::new(), group_count: 0 }))
    }

    fn add(&mut self, values: ArrayRef, groups: Vec<u32>, group_count: usize) -> Result<()> {
        self.group_count = group_count;
        self.pairs.intern(&[values, Arc::new(UInt32Array::from(groups))], &mut self.numbers)
    }

    /// Empties the table, and returns its values and their groups.
    fn take_pairs(&mut self, emit_to: EmitTo) -> Result<(ArrayRef, Vec<u32>)> {
        assert_or_internal_err!(emit_to == EmitTo::All, "a batch aggregate emits all its groups at once");
        let pairs = std::mem::replace(&mut self.pairs, empty_table(&self.item)?);
        if pairs.count() == 0 {
            return Ok((new_empty_array(self.item.data_type()), Vec::new()));
        }
        let columns = pairs.into_columns()?;
        Ok((Arc::clone(&columns[0]), columns[1].as_primitive::<UInt32Type>().values().to_vec()))
    }

    fn take_lists(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let (values, groups) = self.take_pairs(emit_to)?;
        lists::grouped(&self.item, groups, self.group_count, || Ok(values))
    }

    /// The state of a count is never NULL.
    fn state_of(&self, lists: ArrayRef) -> Result<Vec<ArrayRef>> {
        Ok(vec![if self.result == DistinctResult::Count { lists::without_nulls(&lists)? } else { lists }])
    }
}

fn empty_table(item: &Field) -> Result<GroupKeys> {
    let fields = vec![item.clone(), Field::new("group", DataType::UInt32, false)];
    GroupKeys::new(Arc::new(Schema::new(fields)))
}

impl GroupsAccumulator for Distinct {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        condition: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        let (values, groups) = match counted_rows(&values[0], self.skips_nulls, condition) {
            None => (Arc::clone(&values[0]), groups.iter().map(|group| *group as u32).collect()),
            Some(counted) => (
                filter(&values[0], &counted.inner().clone().into())?,
                counted.valid_indices().map(|row| groups[row] as u32).collect(),
            ),
        };
        self.add(values, groups, group_count)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], group_count: usize) -> Result<()> {
        let mut value_groups = Vec::new();
        let values = lists::flattened(&states[0], groups, &mut value_groups)?;
        self.add(values, value_groups, group_count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        match self.result {
            DistinctResult::Count => {
                let mut counts = vec![0; self.group_count];
                self.take_pairs(emit_to)?.1.into_iter().for_each(|group| counts[group as usize] += 1);
                Ok(Arc::new(Int64Array::from(counts)))
            }
            DistinctResult::List => self.take_lists(emit_to),
            DistinctResult::SortedList(options) => {
                let unsorted = self.take_lists(emit_to)?;
                let unsorted = unsorted.as_list();
                let order =
                    lists::sorted_order(unsorted, std::slice::from_ref(unsorted.values()), &[options])?;
                lists::reordered(unsorted, &order)
            }
        }
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let lists = self.take_lists(emit_to)?;
        self.state_of(lists)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let counted = counted_rows(&values[0], self.skips_nulls, condition);
        self.state_of(lists::of_rows(&self.item, &values[0], counted)?)
    }

    fn size(&self) -> usize {
        self.pairs.bytes() + self.numbers.capacity() * size_of::<usize>()
    }
}
