//! `UNNEST`: repeats each row for every element of an array or map column.

use arrow::array::RecordBatch;
use datafusion::error::Result;

use super::{
    sub_plan::SubPlan,
    traits::{Next, Operator},
};

/// Runs a DataFusion unnest plan on each batch.
pub struct Unnest(pub SubPlan);

impl Operator for Unnest {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let computed = self.0.run(self.0.plan(), vec![vec![batch]])?;
        computed.into_iter().try_for_each(|rows| next.rows(rows))
    }
}
