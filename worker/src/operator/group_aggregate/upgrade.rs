//! Reads the state of checkpoints of version 5 and lower, and the partial aggregates of plans from that time.

use std::sync::Arc;

use arrow::{
    array::RecordBatch,
    datatypes::{Field, Schema},
};
use datafusion::{common::ScalarValue, error::Result};

use super::operator::GroupAggregate;
use crate::state::check_schema;

impl GroupAggregate {
    /// Adds the state columns that `rows` lack because of their age. Fails if the rows do not fit the state.
    pub(super) fn upgraded(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let added: usize = self.aggregates.iter().map(|aggregate| aggregate.added_state_columns()).sum();
        if added == 0 || rows.num_columns() + added != self.state_schema.fields().len() {
            return check_schema(rows, &self.state_schema).cloned();
        }
        let mut columns = rows.columns().to_vec();
        // The keys and the weight come first.
        let mut end = self.kernel.key_schema().fields().len() + 1;
        for aggregate in &self.aggregates {
            end += aggregate.state_types().len();
            for index in end - aggregate.added_state_columns()..end {
                let zero = ScalarValue::new_zero(self.state_schema.field(index).data_type())?;
                columns.insert(index, zero.to_array_of_size(rows.num_rows())?);
            }
        }
        let fields = columns.iter().map(|column| Field::new("", column.data_type().clone(), true));
        let rows = RecordBatch::try_new(Arc::new(Schema::new(fields.collect::<Vec<_>>())), columns)?;
        check_schema(&rows, &self.state_schema).cloned()
    }
}
