//! `COUNT(DISTINCT)` and `SUM(DISTINCT)`, of which `AVG(DISTINCT)` consists.
//!
//! One table holds the pairs of a value and its group, where DataFusion has a table for each group for most
//! types. The partial aggregate is DataFusion's: a list of the values.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BooleanArray, ListArray, UInt32Array, new_empty_array},
    buffer::{NullBuffer, OffsetBuffer, ScalarBuffer},
    compute::{cast, filter, take},
    datatypes::{DataType, Field, FieldRef, Schema, UInt32Type},
};
use datafusion::{
    common::assert_or_internal_err,
    error::Result,
    logical_expr::{EmitTo, GroupsAccumulator},
    physical_expr::aggregate::AggregateFunctionExpr,
};

use super::totals::DistinctTotals;
use crate::state::{key_table::KeyTable, lsm::LsmTable};

/// The distinct values of all groups.
pub struct DistinctAccumulator {
    item: FieldRef,
    /// The totals of no values.
    no_totals: DistinctTotals,
    pairs: KeyTable,
    group_count: usize,
}

/// Values that are not NULL, with the group of each.
pub struct GroupedValues {
    pub values: ArrayRef,
    pub groups: ScalarBuffer<u32>,
}

impl GroupedValues {
    /// Returns the values and the groups as the columns of a key.
    pub fn columns(&self) -> [ArrayRef; 2] {
        [Arc::clone(&self.values), Arc::new(UInt32Array::new(self.groups.clone(), None))]
    }
}

impl DistinctAccumulator {
    /// Returns `None` for other aggregates, and for values that cannot be keys.
    pub fn of(function: &AggregateFunctionExpr) -> Result<Option<Self>> {
        if !function.is_distinct() || function.expressions().len() != 1 {
            return Ok(None);
        }
        let states = function.state_fields()?;
        let [state] = &states[..] else { return Ok(None) };
        let DataType::List(item) = state.data_type() else { return Ok(None) };
        let is_key = !item.data_type().is_null() && LsmTable::supports(std::slice::from_ref(item));
        let totals = DistinctTotals::new(function.fun().name(), item.data_type()).filter(|_| is_key);
        totals.map(|totals| Self::new(item, totals)).transpose()
    }

    fn new(item: &FieldRef, no_totals: DistinctTotals) -> Result<Self> {
        let fields = vec![item.as_ref().clone(), Field::new("group", DataType::UInt32, false)];
        let pairs = KeyTable::new(Arc::new(Schema::new(fields)))?;
        Ok(Self { item: Arc::clone(item), no_totals, pairs, group_count: 0 })
    }

    pub fn new_totals(&self) -> DistinctTotals {
        self.no_totals.clone()
    }

    /// Returns the table that gives each pair an id.
    pub fn table(&self) -> &KeyTable {
        &self.pairs
    }

    /// Adds partial aggregates and returns their pairs, whose ids are the table's last numbers.
    pub fn add_lists(&mut self, lists: &ArrayRef, groups: &[usize]) -> Result<GroupedValues> {
        let lists = lists.as_list::<i32>();
        let offsets = lists.offsets();
        let mut value_groups = Vec::with_capacity((offsets[lists.len()] - offsets[0]) as usize);
        for (length, group) in offsets.lengths().zip(groups) {
            value_groups.extend(std::iter::repeat_n(*group as u32, length));
        }
        self.add(&lists.values().slice(offsets[0] as usize, value_groups.len()), value_groups, None)
    }

    fn add(
        &mut self,
        values: &ArrayRef,
        mut groups: Vec<u32>,
        condition: Option<&BooleanArray>,
    ) -> Result<GroupedValues> {
        // A sum keeps decimals with the precision of its result.
        let mut values = match values.data_type() == self.item.data_type() {
            true => Arc::clone(values),
            false => cast(values, self.item.data_type())?,
        };
        let chosen = condition.map(|condition| NullBuffer::new(condition.values().clone()));
        if let Some(counted) = NullBuffer::union(values.nulls(), chosen.as_ref()) {
            groups = counted.valid_indices().map(|row| groups[row]).collect();
            values = filter(&values, &counted.into_inner().into())?;
        }
        let pairs = GroupedValues { values, groups: groups.into() };
        self.pairs.intern(&pairs.columns(), pairs.groups.len())?;
        Ok(pairs)
    }

    /// Returns an empty table for the same aggregate.
    pub fn new_empty(&self) -> Result<Self> {
        Self::new(&self.item, self.new_totals())
    }

    pub fn pairs(&self, ids: &[u32]) -> Result<GroupedValues> {
        if ids.is_empty() {
            return Ok(GroupedValues {
                values: new_empty_array(self.item.data_type()),
                groups: Vec::new().into(),
            });
        }
        let columns = self.pairs.take(ids)?;
        let groups = columns[1].as_primitive::<UInt32Type>().values().clone();
        Ok(GroupedValues { values: Arc::clone(&columns[0]), groups })
    }

    /// Empties the table, and returns its pairs and the number of groups.
    fn take_all(&mut self, emit_to: EmitTo) -> Result<(GroupedValues, usize)> {
        assert_or_internal_err!(emit_to == EmitTo::All, "a window emits all its groups at once");
        let all = (self.pairs(&Vec::from_iter(0..self.pairs.count() as u32))?, self.group_count);
        *self = self.new_empty()?;
        Ok(all)
    }
}

impl GroupsAccumulator for DistinctAccumulator {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        condition: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.group_count = group_count;
        self.add(&values[0], groups.iter().map(|group| *group as u32).collect(), condition).map(drop)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], group_count: usize) -> Result<()> {
        self.group_count = group_count;
        self.add_lists(&states[0], groups).map(drop)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let (pairs, group_count) = self.take_all(emit_to)?;
        let mut totals = self.new_totals();
        totals.resize(group_count);
        totals.add(&pairs.values, &pairs.groups, 0..pairs.groups.len(), 1);
        Ok(totals.results(&Vec::from_iter(0..group_count)))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let (pairs, group_count) = self.take_all(emit_to)?;
        let mut lengths = vec![0; group_count];
        pairs.groups.iter().for_each(|group| lengths[*group as usize] += 1);
        let offsets = OffsetBuffer::<i32>::from_lengths(lengths);
        let mut next = offsets.to_vec();
        let mut order = vec![0; pairs.groups.len()];
        for (row, group) in pairs.groups.iter().enumerate() {
            order[next[*group as usize] as usize] = row as u32;
            next[*group as usize] += 1;
        }
        let values = take(&pairs.values, &UInt32Array::from(order), None)?;
        Ok(vec![Arc::new(ListArray::try_new(Arc::clone(&self.item), offsets, values, None)?)])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let rows = values[0].len();
        let mut each = self.new_empty()?;
        each.update_batch(values, &Vec::from_iter(0..rows), condition, rows)?;
        each.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        self.pairs.bytes()
    }
}
