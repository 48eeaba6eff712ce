//! Drops the rows that cannot be among the first ones of a sort with a limit.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, BooleanArray, RecordBatch, make_comparator},
    buffer::BooleanBuffer,
    compute::filter_record_batch,
};
use datafusion::{
    common::ScalarValue,
    error::Result,
    logical_expr::Operator,
    physical_expr::{
        LexOrdering, PhysicalExprRef,
        expressions::{BinaryExpr, DynamicFilterPhysicalExpr, is_null, lit},
    },
};

/// The sort key of a row that, with the rows before it, fills the limit.
pub struct Cutoff {
    ordering: LexOrdering,
    key: Vec<ArrayRef>,
}

impl Cutoff {
    /// Returns the cutoff at the last row of a batch.
    pub fn at_end_of(batch: &RecordBatch, ordering: &LexOrdering) -> Result<Self> {
        let row = batch.slice(batch.num_rows() - 1, 1);
        let key = ordering.iter().map(|key| key.expr.evaluate(&row)?.into_array(1)).collect::<Result<_>>()?;
        Ok(Self { ordering: ordering.clone(), key })
    }

    /// Returns the rows that sort before the cutoff. A row that ties has come later, and so sorts after it.
    pub fn apply(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let comparators = self.ordering.iter().zip(&self.key).map(|(key, cutoff)| {
            Ok(make_comparator(
                &key.expr.evaluate(batch)?.into_array(batch.num_rows())?,
                cutoff,
                key.options,
            )?)
        });
        let comparators = comparators.collect::<Result<Vec<_>>>()?;
        let stays = BooleanBuffer::collect_bool(batch.num_rows(), |row| {
            let mut orders = comparators.iter().map(|compare| compare(row, 0));
            orders.find(|order| order.is_ne()).is_some_and(|order| order.is_lt())
        });
        Ok(filter_record_batch(batch, &BooleanArray::from(stays))?)
    }

    /// Tells the scans below the sort which values of the first key they may skip.
    pub fn publish(&self, filter: &PhysicalExprRef) -> Result<()> {
        let Some(filter) = filter.downcast_ref::<DynamicFilterPhysicalExpr>() else { return Ok(()) };
        let (key, value) = (self.ordering.first(), ScalarValue::try_from_array(&self.key[0], 0)?);
        // The statistics of files leave out NaN.
        if value.is_null() || value.data_type().is_nested() || value.data_type().is_floating() {
            return Ok(());
        }
        let operator = if key.options.descending { Operator::GtEq } else { Operator::LtEq };
        let mut stays: PhysicalExprRef =
            Arc::new(BinaryExpr::new(Arc::clone(&key.expr), operator, lit(value)));
        if key.options.nulls_first {
            stays = Arc::new(BinaryExpr::new(is_null(Arc::clone(&key.expr))?, Operator::Or, stays));
        }
        filter.update(stays)
    }
}
