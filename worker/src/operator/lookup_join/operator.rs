//! The lookup join for a table that is fully cached in memory.

use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use tokio::sync::watch;

use super::{plan::LookupPlan, table::LookupTable};
use crate::{
    evaluate::keys::evaluated,
    operator::traits::{Next, Operator},
};

/// Joins each batch with the most recently loaded copy of the table.
pub struct LookupJoin {
    plan: LookupPlan,
    table: watch::Receiver<Arc<LookupTable>>,
    memory: MemoryReservation,
}

impl LookupJoin {
    /// Creates a join that receives reloaded copies through `table`.
    pub fn new(
        plan: LookupPlan,
        table: watch::Receiver<Arc<LookupTable>>,
        memory: MemoryReservation,
    ) -> Self {
        Self { plan, table, memory }
    }
}

impl Operator for LookupJoin {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let table = Arc::clone(&self.table.borrow_and_update());
        self.memory.try_resize(table.bytes())?;
        let keys = evaluated(&self.plan.keys, &batch)?;
        let pairs = table.find(&keys, batch.num_rows())?;
        match self.plan.join(&batch, pairs, &table.rows)? {
            Some(joined) => next.rows(joined),
            None => Ok(()),
        }
    }
}
