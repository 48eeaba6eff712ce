//! `FIRST_VALUE` and `LAST_VALUE` over updating input, in logarithmic time for each row. The state columns are
//! those of `ReplayedAggregate`, which wrote the checkpoints of earlier releases.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, Int64Array, ListArray, StructArray, new_null_array},
    buffer::OffsetBuffer,
    datatypes::{DataType, Field, FieldRef, Fields, Int64Type, Schema},
    row::{OwnedRow, RowConverter, SortField},
};
use datafusion::{common::internal_err, error::Result, physical_expr::aggregate::AggregateFunctionExpr};
use thalweg_plan::stream::changelog::with_weight;

use super::accumulators::{Accumulators, Rows};
use crate::state::{heap::heap_bytes, key_group::hashes};

/// A group, whether a change can be its result, and the change's number in the order of arrival.
type ChangeKey = (u32, bool, u64);

/// An insertion, or a retraction whose insertion has not arrived.
struct ValueChange {
    /// In Arrow's row format.
    value: Box<[u8]>,
    hash: u64,
    weight: i64,
}

/// The changes of each group that have not cancelled each other.
pub struct RetractableFirstLast {
    is_last: bool,
    ignores_nulls: bool,
    /// The value, then the weight.
    fields: Fields,
    converter: RowConverter,
    null: OwnedRow,
    changes: BTreeMap<ChangeKey, ValueChange>,
    /// By a change's group, hash and number: whether it can be the result.
    by_value: BTreeMap<(u32, u64, u64), bool>,
    next_number: u64,
    value_bytes: usize,
}

impl RetractableFirstLast {
    /// Creates empty state for `function`, whose only argument has `data_type`.
    pub fn new(function: &AggregateFunctionExpr, data_type: &DataType) -> Result<Self> {
        let converter = RowConverter::new(vec![SortField::new(data_type.clone())])?;
        let null = converter.convert_columns(&[new_null_array(data_type, 1)])?.row(0).owned();
        let schema = with_weight(&Schema::new(vec![Field::new("value0", data_type.clone(), true)]));
        Ok(Self {
            is_last: function.fun().name() == "last_value",
            ignores_nulls: function.ignore_nulls(),
            fields: schema.fields().clone(),
            converter,
            null,
            changes: BTreeMap::new(),
            by_value: BTreeMap::new(),
            next_number: 0,
            value_bytes: 0,
        })
    }

    /// Cancels a change against the oldest opposite changes of its value, and keeps what is left of it.
    fn apply(&mut self, group: u32, value: &[u8], hash: u64, mut weight: i64) {
        while weight != 0
            && let Some(position) = self.oldest(group, hash)
            && let Some(oldest) = self.changes.get_mut(&position)
            && oldest.weight.signum() != weight.signum()
        {
            if oldest.weight.abs() > weight.abs() {
                oldest.weight += weight;
                return;
            }
            weight += oldest.weight;
            self.remove(position);
        }
        if weight != 0 {
            let is_ignored = self.ignores_nulls && value == self.null.row().data();
            self.next_number += 1;
            self.insert(
                (group, weight > 0 && !is_ignored, self.next_number),
                ValueChange { value: value.into(), hash, weight },
            );
        }
    }

    fn oldest(&self, group: u32, hash: u64) -> Option<ChangeKey> {
        let ((.., number), is_candidate) =
            self.by_value.range((group, hash, 0)..=(group, hash, u64::MAX)).next()?;
        Some((group, *is_candidate, *number))
    }

    fn insert(&mut self, position @ (group, is_candidate, number): ChangeKey, change: ValueChange) {
        self.value_bytes += heap_bytes(change.value.len());
        self.by_value.insert((group, change.hash, number), is_candidate);
        self.changes.insert(position, change);
    }

    fn remove(&mut self, position @ (group, _, number): ChangeKey) {
        if let Some(change) = self.changes.remove(&position) {
            self.value_bytes -= heap_bytes(change.value.len());
            self.by_value.remove(&(group, change.hash, number));
        }
    }

    fn clear(&mut self, group: u32) {
        while let Some((&position, _)) = self.changes.range(positions_of(group)).next() {
            self.remove(position);
        }
    }

    fn column(&self, values: &[&[u8]]) -> Result<ArrayRef> {
        let parser = self.converter.parser();
        Ok(self.converter.convert_rows(values.iter().map(|value| parser.parse(value)))?.swap_remove(0))
    }

    fn state_item(&self) -> FieldRef {
        Arc::new(Field::new_list_field(DataType::Struct(self.fields.clone()), true))
    }
}

fn positions_of(group: u32) -> RangeInclusive<ChangeKey> {
    (group, false, 0)..=(group, true, u64::MAX)
}

impl Accumulators for RetractableFirstLast {
    fn resize(&mut self, _: usize) {}

    fn update(&mut self, rows: &Rows<'_>) -> Result<()> {
        let values = self.converter.convert_columns(rows.columns)?;
        let hashes = hashes(rows.columns, rows.groups.len())?;
        let with_nulls = Rows { columns: &[], filter: rows.filter.clone(), ..*rows };
        with_nulls
            .each(|row, group, weight| self.apply(group as u32, values.row(row).data(), hashes[row], weight));
        Ok(())
    }

    fn results(&mut self, groups: &[u32]) -> Result<ArrayRef> {
        let mut values = Vec::with_capacity(groups.len());
        for group in groups {
            let mut candidates = self.changes.range((*group, true, 0)..=(*group, true, u64::MAX));
            let result = if self.is_last { candidates.next_back() } else { candidates.next() };
            values.push(result.map_or(self.null.row().data(), |(_, change)| &change.value[..]));
        }
        self.column(&values)
    }

    fn state_types(&self) -> Vec<DataType> {
        vec![DataType::List(self.state_item())]
    }

    fn states(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>> {
        let lists = groups.iter().map(|group| self.changes.range(positions_of(*group)));
        let offsets = OffsetBuffer::from_lengths(lists.clone().map(Iterator::count));
        let (values, weights): (Vec<&[u8]>, Vec<i64>) =
            lists.flatten().map(|(_, change)| (&change.value[..], change.weight)).unzip();
        let columns = vec![self.column(&values)?, Arc::new(Int64Array::from(weights))];
        let items = StructArray::try_new(self.fields.clone(), columns, None)?;
        Ok(vec![Arc::new(ListArray::try_new(self.state_item(), offsets, Arc::new(items), None)?)])
    }

    fn merge(&mut self, _: &[usize], _: &[ArrayRef]) -> Result<()> {
        internal_err!("an aggregate that keeps individual values cannot merge partial states")
    }

    fn set(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        let lists = states[0].as_list::<i32>();
        let items = lists.values().as_struct();
        let values = self.converter.convert_columns(&items.columns()[..1])?;
        let hashes = hashes(&items.columns()[..1], items.len())?;
        let weights = items.column(1).as_primitive::<Int64Type>();
        for (group, ends) in groups.iter().zip(lists.value_offsets().windows(2)) {
            self.clear(*group as u32);
            for row in (ends[0]..ends[1]).map(|row| row as usize) {
                self.apply(*group as u32, values.row(row).data(), hashes[row], weights.value(row));
            }
        }
        Ok(())
    }

    fn clear_groups(&mut self, groups: &[u32]) -> Result<()> {
        groups.iter().for_each(|group| self.clear(*group));
        Ok(())
    }

    fn keep(&mut self, groups: &[u32]) -> Result<()> {
        let new_ids: BTreeMap<u32, u32> = groups.iter().copied().zip(0..).collect();
        self.by_value.clear();
        self.value_bytes = 0;
        for ((group, is_candidate, number), change) in std::mem::take(&mut self.changes) {
            if let Some(group) = new_ids.get(&group) {
                self.insert((*group, is_candidate, number), change);
            }
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        // A B-tree node uses about twice the size of its elements.
        self.changes.len() * 2 * size_of::<(ChangeKey, ValueChange, (u32, u64, u64))>() + self.value_bytes
    }
}

#[cfg(test)]
mod tests {
    use datafusion::{
        functions_aggregate::first_last::{first_value_udaf, last_value_udaf},
        physical_expr::{aggregate::AggregateExprBuilder, expressions::col},
    };
    use proptest::prelude::*;

    use super::{super::replayed::ReplayedAggregate, *};

    proptest! {
        #[test]
        fn results_and_states_are_those_of_replaying(
            batches in prop::collection::vec(
                prop::collection::vec((0usize..2, (prop::option::of(0i64..3), -2i64..4)), 1..6), 1..8
            ),
            is_last: bool,
            ignores_nulls: bool
        ) {
            let schema = Arc::new(Schema::new(vec![Field::new("v", DataType::Int64, true)]));
            let function = if is_last { last_value_udaf() } else { first_value_udaf() };
            let call = AggregateExprBuilder::new(function, vec![col("v", &schema)?]).schema(schema);
            let call = call.alias("f").with_ignore_nulls(ignores_nulls).build()?;
            let mut own = RetractableFirstLast::new(&call, &DataType::Int64)?;
            let mut model = ReplayedAggregate::new(Arc::new(call), &[DataType::Int64]);
            model.resize(2);
            prop_assert_eq!(own.state_types(), model.state_types());
            for (at, rows) in batches.into_iter().enumerate() {
                let (groups, (values, weights)): (Vec<_>, (Vec<_>, Vec<_>)) = rows.into_iter().unzip();
                let columns: [ArrayRef; 1] = [Arc::new(Int64Array::from(values))];
                let weights = Int64Array::from(weights);
                let rows = Rows { groups: &groups, columns: &columns, filter: None, weights: Some(&weights) };
                for accumulators in [&mut own as &mut dyn Accumulators, &mut model] {
                    accumulators.update(&rows)?;
                    accumulators.keep(&[1, 0])?;
                }
                prop_assert_eq!(&own.results(&[0, 1])?, &model.results(&[0, 1])?);
                let states = if at % 3 == 0 { model.states(&[0, 1])? } else { own.states(&[0, 1])? };
                own.set(&[0, 1], &states)?;
            }
        }
    }
}
