//! `ARRAY_AGG` with an `ORDER BY`. It collects the values and their sort keys, and sorts each group at the
//! end. The state is DataFusion's: a list of the values, and a list of their keys as structs.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, StructArray, UInt32Array},
    compute::SortOptions,
    datatypes::{DataType, Field, FieldRef, Fields},
};
use datafusion::{
    error::Result,
    logical_expr::{EmitTo, GroupsAccumulator},
};

use super::{array_agg::ArrayAgg, lists, rows::counted_rows};

/// Collects the values of all groups. The sort keys are the last arguments.
pub struct SortedArrayAgg {
    values: ArrayAgg,
    keys: ArrayAgg,
    key_fields: Fields,
    options: Vec<SortOptions>,
    skips_nulls: bool,
}

impl SortedArrayAgg {
    /// Creates an accumulator for lists of `item`.
    pub fn new(item: FieldRef, skips_nulls: bool, key_fields: Fields, options: Vec<SortOptions>) -> Self {
        let key = Arc::new(Field::new_list_field(DataType::Struct(key_fields.clone()), true));
        let (values, keys) = (ArrayAgg::new(item, false), ArrayAgg::new(key, false));
        Self { values, keys, key_fields, options, skips_nulls }
    }

    /// Returns the keys of the rows, and which rows count.
    fn keys(
        &self,
        arguments: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<(ArrayRef, Option<BooleanArray>)> {
        let columns = arguments[arguments.len() - self.options.len()..].to_vec();
        let counted = counted_rows(&arguments[0], self.skips_nulls, condition);
        let keys = StructArray::try_new(self.key_fields.clone(), columns, None)?;
        Ok((Arc::new(keys), counted.map(|counted| counted.into_inner().into())))
    }

    /// Returns the lists of keys, and the order that sorts them.
    fn take_keys(&mut self, emit_to: EmitTo) -> Result<(ArrayRef, UInt32Array)> {
        let keys = self.keys.evaluate(emit_to)?;
        let columns = keys.as_list::<i32>().values().as_struct().columns();
        let order = lists::sorted_order(keys.as_list(), columns, &self.options)?;
        Ok((keys, order))
    }
}

impl GroupsAccumulator for SortedArrayAgg {
    fn update_batch(
        &mut self,
        arguments: &[ArrayRef],
        groups: &[usize],
        condition: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        let (keys, counted) = self.keys(arguments, condition)?;
        self.values.update_batch(arguments, groups, counted.as_ref(), group_count)?;
        self.keys.update_batch(&[keys], groups, counted.as_ref(), group_count)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], group_count: usize) -> Result<()> {
        self.values.merge_batch(&states[..1], groups, group_count)?;
        self.keys.merge_batch(&states[1..], groups, group_count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let order = self.take_keys(emit_to)?.1;
        lists::reordered(self.values.evaluate(emit_to)?.as_list(), &order)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let (keys, order) = self.take_keys(emit_to)?;
        let keys = lists::without_nulls(&lists::reordered(keys.as_list(), &order)?)?;
        Ok(vec![lists::reordered(self.values.evaluate(emit_to)?.as_list(), &order)?, keys])
    }

    fn convert_to_state(
        &self,
        arguments: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let (keys, counted) = self.keys(arguments, condition)?;
        let mut state = self.values.convert_to_state(arguments, counted.as_ref())?;
        state.push(lists::without_nulls(&self.keys.convert_to_state(&[keys], counted.as_ref())?[0])?);
        Ok(state)
    }

    fn size(&self) -> usize {
        self.values.size() + self.keys.size()
    }
}
