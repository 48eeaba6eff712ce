//! `ARRAY_AGG`, which `COLLECT`, `PERCENTILE` and others are computed from too. It keeps the values as they
//! arrive, and orders them by group at the end. The state is DataFusion's: a list, or NULL for no values.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray as _, BooleanArray, ListArray, UInt32Array, new_empty_array},
    buffer::{BooleanBuffer, NullBuffer, OffsetBuffer},
    compute::{concat, filter, take},
    datatypes::{DataType, FieldRef},
};
use datafusion::{
    common::{assert_or_internal_err, resources_err},
    error::Result,
    functions_aggregate,
    logical_expr::{EmitTo, GroupsAccumulator},
    physical_expr::aggregate::AggregateFunctionExpr,
};

use super::rows::{by_group, counted_rows};
use crate::own_bytes::{column_bytes, compacted_column};

/// Collects the values of all groups.
pub struct ArrayAgg {
    item: FieldRef,
    skips_nulls: bool,
    pieces: Vec<ArrayRef>,
    piece_bytes: usize,
    /// The group of each value in `pieces`.
    groups: Vec<u32>,
    group_count: usize,
}

impl ArrayAgg {
    /// Returns `None` for another function. The call must have neither `DISTINCT` nor `ORDER BY`.
    pub fn of(call: &AggregateFunctionExpr) -> Option<Self> {
        call.fun().inner().downcast_ref::<functions_aggregate::array_agg::ArrayAgg>()?;
        let DataType::List(item) = call.field().data_type().clone() else { return None };
        let skips_nulls = call.ignore_nulls();
        Some(Self {
            item,
            skips_nulls,
            pieces: Vec::new(),
            piece_bytes: 0,
            groups: Vec::new(),
            group_count: 0,
        })
    }

    fn counted(&self, values: &ArrayRef, condition: Option<&BooleanArray>) -> Option<NullBuffer> {
        counted_rows(values, self.skips_nulls, condition)
    }

    fn push(&mut self, values: &ArrayRef) -> Result<()> {
        if !values.is_empty() {
            let values = compacted_column(values)?;
            self.piece_bytes += column_bytes(&values);
            self.pieces.push(values);
        }
        Ok(())
    }

    /// Returns all values in their order of arrival.
    fn take_values(&mut self) -> Result<ArrayRef> {
        self.piece_bytes = 0;
        let pieces = std::mem::take(&mut self.pieces);
        let pieces: Vec<&dyn Array> = pieces.iter().map(AsRef::as_ref).collect();
        Ok(if pieces.is_empty() { new_empty_array(self.item.data_type()) } else { concat(&pieces)? })
    }
}

impl GroupsAccumulator for ArrayAgg {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        condition: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.group_count = group_count;
        let Some(counted) = self.counted(&values[0], condition) else {
            self.groups.extend(groups.iter().map(|group| *group as u32));
            return self.push(&values[0]);
        };
        self.groups.extend(counted.valid_indices().map(|row| groups[row] as u32));
        self.push(&filter(&values[0], &counted.into_inner().into())?)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], group_count: usize) -> Result<()> {
        self.group_count = group_count;
        let (mut lists, mut groups) = (Arc::clone(&states[0]), groups.to_vec());
        // A NULL list may hide values.
        if let Some(present) = states[0].nulls().filter(|nulls| nulls.null_count() > 0) {
            lists = filter(&lists, &present.inner().clone().into())?;
            groups = present.valid_indices().map(|row| groups[row]).collect();
        }
        let (lists, before) = (lists.as_list::<i32>(), self.groups.len());
        for (length, group) in lists.offsets().lengths().zip(groups) {
            self.groups.extend(std::iter::repeat_n(group as u32, length));
        }
        self.push(&lists.values().slice(lists.offsets()[0] as usize, self.groups.len() - before))
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        assert_or_internal_err!(emit_to == EmitTo::All, "a batch aggregate emits all its groups at once");
        let (groups, group_count) = (std::mem::take(&mut self.groups), std::mem::take(&mut self.group_count));
        if i32::try_from(groups.len()).is_err() {
            return resources_err!(
                "an aggregate has collected more than {} values; raise the parallelism",
                i32::MAX
            );
        }
        let (offsets, order) = by_group(&groups, group_count);
        drop(groups);
        let values = take(&self.take_values()?, &UInt32Array::from(order), None)?;
        let has_values =
            BooleanBuffer::collect_bool(group_count, |group| offsets[group] < offsets[group + 1]);
        let nulls = Some(NullBuffer::new(has_values)).filter(|nulls| nulls.null_count() > 0);
        Ok(Arc::new(ListArray::try_new(Arc::clone(&self.item), offsets, values, nulls)?))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(vec![self.evaluate(emit_to)?])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let (item, values) = (Arc::clone(&self.item), &values[0]);
        let offsets = OffsetBuffer::from_repeated_length(1, values.len());
        Ok(vec![Arc::new(ListArray::try_new(
            item,
            offsets,
            Arc::clone(values),
            self.counted(values, condition),
        )?)])
    }

    fn size(&self) -> usize {
        // Ordering the values takes another number for each.
        self.piece_bytes + (self.groups.capacity() + self.groups.len()) * size_of::<u32>()
    }
}
