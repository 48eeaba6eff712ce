//! `ARRAY_AGG`, which `COLLECT`, `LISTAGG` and others are computed from too. It keeps the values as they
//! arrive, and orders them by group at the end. The state is DataFusion's: a list, or NULL for no values.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, BooleanArray, new_empty_array},
    compute::{concat, filter},
    datatypes::FieldRef,
};
use datafusion::{
    common::assert_or_internal_err,
    error::Result,
    logical_expr::{EmitTo, GroupsAccumulator},
};

use super::{lists, rows::counted_rows};
use crate::own_bytes::{column_bytes, compacted_column};

/// Collects the values of all groups.
pub struct ArrayAgg {
    item: FieldRef,
    skips_nulls: bool,
    pieces: Vec<ArrayRef>,
    piece_bytes: usize,
    value_count: usize,
    /// The group of each value in `pieces`. It is empty while there is only one group.
    groups: Vec<u32>,
    group_count: usize,
}

impl ArrayAgg {
    /// Creates an accumulator for lists of `item`.
    pub fn new(item: FieldRef, skips_nulls: bool) -> Self {
        Self {
            item,
            skips_nulls,
            pieces: Vec::new(),
            piece_bytes: 0,
            value_count: 0,
            groups: Vec::new(),
            group_count: 0,
        }
    }

    fn set_group_count(&mut self, group_count: usize) {
        self.group_count = group_count;
        if group_count > 1 {
            self.groups.resize(self.value_count, 0);
        }
    }

    /// Adds values, whose groups have been added.
    fn push(&mut self, values: &ArrayRef) -> Result<()> {
        self.value_count += values.len();
        if self.group_count == 1 {
            self.groups = Vec::new();
        }
        if !values.is_empty() {
            let values = compacted_column(values)?;
            self.piece_bytes += column_bytes(&values);
            self.pieces.push(values);
        }
        Ok(())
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
        self.set_group_count(group_count);
        let Some(counted) = counted_rows(&values[0], self.skips_nulls, condition) else {
            self.groups.extend(groups.iter().map(|group| *group as u32));
            return self.push(&values[0]);
        };
        self.groups.extend(counted.valid_indices().map(|row| groups[row] as u32));
        self.push(&filter(&values[0], &counted.into_inner().into())?)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], group_count: usize) -> Result<()> {
        self.set_group_count(group_count);
        let values = lists::flattened(&states[0], groups, &mut self.groups)?;
        self.push(&values)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        assert_or_internal_err!(emit_to == EmitTo::All, "a batch aggregate emits all its groups at once");
        let empty = Self::new(Arc::clone(&self.item), self.skips_nulls);
        let Self { item, pieces, groups, group_count, .. } = std::mem::replace(self, empty);
        let data_type = item.data_type();
        let values = move || {
            let pieces: Vec<&dyn Array> = pieces.iter().map(AsRef::as_ref).collect();
            Ok(if pieces.is_empty() { new_empty_array(data_type) } else { concat(&pieces)? })
        };
        if group_count == 1 {
            lists::single(&item, values()?)
        } else {
            lists::grouped(&item, groups, group_count, values)
        }
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(vec![self.evaluate(emit_to)?])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let counted = counted_rows(&values[0], self.skips_nulls, condition);
        Ok(vec![lists::of_rows(&self.item, &values[0], counted)?])
    }

    fn size(&self) -> usize {
        // Ordering the values takes another number for each.
        self.piece_bytes + (self.groups.capacity() + self.groups.len()) * size_of::<u32>()
    }
}
