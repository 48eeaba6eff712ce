//! Aggregates that cannot undo a row, such as `LISTAGG` and `ARRAY_AGG`, over updating input. Each group
//! keeps its arguments in order of arrival, and is aggregated again when they change.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, ListArray, RecordBatch, StructArray, UInt32Array},
    buffer::OffsetBuffer,
    compute::{concat_batches, take_record_batch},
    datatypes::{DataType, Field, FieldRef, Schema, SchemaRef},
};
use datafusion::{
    common::{ScalarValue, internal_err},
    error::Result,
    physical_expr::aggregate::AggregateFunctionExpr,
};
use thalweg_plan::stream::changelog::with_weight;

use super::{
    accumulators::{Accumulators, Rows},
    by_group::column,
};
use crate::{operator::changelog, own_bytes::compacted};

/// The arguments of one aggregate function, for each group.
pub struct ReplayedAggregate {
    function: Arc<AggregateFunctionExpr>,
    /// The arguments, then the weight.
    schema: SchemaRef,
    groups: Vec<Option<Group>>,
    bytes: usize,
}

struct Group {
    changes: RecordBatch,
    result: ScalarValue,
}

impl Group {
    fn bytes(&self) -> usize {
        self.changes.get_array_memory_size() + self.result.size()
    }
}

impl ReplayedAggregate {
    /// Creates empty state for `function`, whose arguments have the given types.
    pub fn new(function: Arc<AggregateFunctionExpr>, types: &[DataType]) -> Self {
        let fields = types
            .iter()
            .enumerate()
            .map(|(at, data_type)| Field::new(format!("value{at}"), data_type.clone(), true));
        let schema = with_weight(&Schema::new(fields.collect::<Vec<_>>()));
        Self { function, schema, groups: Vec::new(), bytes: 0 }
    }

    fn changes(&self, group: usize) -> Option<&RecordBatch> {
        self.groups[group].as_ref().map(|group| &group.changes)
    }

    fn replay(&mut self, group: usize, changes: &RecordBatch) -> Result<()> {
        self.clear(group);
        if changes.num_rows() == 0 {
            return Ok(());
        }
        let changes = compacted(changes)?;
        let mut accumulator = self.function.create_accumulator()?;
        accumulator.update_batch(changelog::insertions(&changes)?.columns())?;
        self.bytes += self.groups[group].insert(Group { changes, result: accumulator.evaluate()? }).bytes();
        Ok(())
    }

    fn clear(&mut self, group: usize) {
        self.bytes -= self.groups[group].take().map_or(0, |group| group.bytes());
    }

    fn state_item(&self) -> FieldRef {
        Arc::new(Field::new_list_field(DataType::Struct(self.schema.fields().clone()), true))
    }
}

impl Accumulators for ReplayedAggregate {
    fn resize(&mut self, groups: usize) {
        self.groups.resize_with(groups, || None);
    }

    fn update(&mut self, rows: &Rows<'_>) -> Result<()> {
        let weights =
            rows.weights.map_or_else(|| vec![1; rows.groups.len()], |weights| weights.values().to_vec());
        let changes = changelog::batch(&self.schema, rows.columns.to_vec(), weights)?;
        let arguments: Vec<usize> = (0..rows.columns.len()).collect();
        rows.each_group(|group, own| {
            let new = take_record_batch(&changes, own)?;
            let all = concat_batches(&self.schema, self.changes(group).into_iter().chain([&new]))?;
            self.replay(group, &changelog::net(&all, &arguments)?)
        })
    }

    fn results(&mut self, groups: &[u32]) -> Result<ArrayRef> {
        let empty = self.function.create_accumulator()?.evaluate()?;
        let result =
            |group: &u32| self.groups[*group as usize].as_ref().map_or(&empty, |group| &group.result);
        column(groups.iter().map(result).cloned().collect(), self.function.field().data_type())
    }

    fn state_types(&self) -> Vec<DataType> {
        vec![DataType::List(self.state_item())]
    }

    fn states(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>> {
        let changes = groups.iter().map(|group| self.changes(*group as usize));
        let offsets = OffsetBuffer::from_lengths(
            changes.clone().map(|changes| changes.map_or(0, RecordBatch::num_rows)),
        );
        let items = StructArray::from(concat_batches(&self.schema, changes.flatten())?);
        Ok(vec![Arc::new(ListArray::try_new(self.state_item(), offsets, Arc::new(items), None)?)])
    }

    fn merge(&mut self, _: &[usize], _: &[ArrayRef]) -> Result<()> {
        internal_err!("an aggregate that keeps individual values cannot merge partial states")
    }

    fn set(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        let lists = states[0].as_list::<i32>();
        let all =
            RecordBatch::try_new(Arc::clone(&self.schema), lists.values().as_struct().columns().to_vec())?;
        for (group, ends) in groups.iter().zip(lists.value_offsets().windows(2)) {
            // Copy the rows, because a slice would keep those of all groups allocated.
            let own = UInt32Array::from_iter_values(ends[0] as u32..ends[1] as u32);
            self.replay(*group, &take_record_batch(&all, &own)?)?;
        }
        Ok(())
    }

    fn clear_groups(&mut self, groups: &[u32]) -> Result<()> {
        groups.iter().for_each(|group| self.clear(*group as usize));
        Ok(())
    }

    fn keep(&mut self, groups: &[u32]) -> Result<()> {
        self.groups = groups.iter().map(|group| self.groups[*group as usize].take()).collect();
        self.bytes = self.groups.iter().flatten().map(Group::bytes).sum();
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.groups.capacity() * size_of::<Option<Group>>() + self.bytes
    }
}
