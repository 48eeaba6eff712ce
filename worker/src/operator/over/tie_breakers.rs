//! The sort keys after the event time, as in `ORDER BY ts, id`.

use std::sync::Arc;

use arrow::{
    array::{Array as _, RecordBatch, UInt32Array},
    compute::take_record_batch,
    datatypes::Schema,
    row::{RowConverter, Rows},
};
use datafusion::{error::Result, physical_expr::PhysicalSortExpr};

use crate::evaluate::{
    sort_order::SortOrder,
    times::{sorted_by_time, times},
};

/// Orders the rows that have the same time.
pub struct TieBreakers {
    order: SortOrder,
    converter: Option<RowConverter>,
}

impl TieBreakers {
    /// Creates the order of `keys`, which may be empty.
    pub fn new(keys: &[PhysicalSortExpr], input: &Schema) -> Result<Self> {
        let order = SortOrder::new(keys.iter().map(|key| (Arc::clone(&key.expr), key.options)).collect());
        Ok(Self { converter: order.converter(input)?, order })
    }

    /// Returns the encoded keys of `rows`, if there are any.
    pub fn keys(&mut self, rows: &RecordBatch) -> Result<Option<Rows>> {
        self.order.keys(&mut self.converter, rows)
    }

    /// Sorts rows by the column `time`, the keys and arrival. Rows with a NULL time are dropped.
    pub fn sort(&mut self, rows: &RecordBatch, time: usize) -> Result<RecordBatch> {
        let Some(keys) = self.keys(rows)? else { return sorted_by_time(rows, time) };
        let times = times(rows.column(time))?;
        let mut order: Vec<u32> =
            (0..times.len() as u32).filter(|row| times.is_valid(*row as usize)).collect();
        order.sort_by_key(|row| (times.value(*row as usize), keys.row(*row as usize)));
        Ok(take_record_batch(rows, &UInt32Array::from(order))?)
    }
}
