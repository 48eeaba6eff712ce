//! The lookup join for a table that is fully cached in memory.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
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
    /// The input rows that are not joined yet, and their keys.
    pending: Option<(RecordBatch, Vec<ArrayRef>)>,
    memory: MemoryReservation,
}

impl LookupJoin {
    /// Creates a join that receives reloaded copies through `table`.
    pub fn new(
        plan: LookupPlan,
        table: watch::Receiver<Arc<LookupTable>>,
        memory: MemoryReservation,
    ) -> Self {
        Self { plan, table, pending: None, memory }
    }
}

impl Operator for LookupJoin {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let keys = evaluated(&self.plan.keys, &batch)?;
        self.pending = Some((batch, keys));
        self.emit_more(next)
    }

    fn has_more(&self) -> bool {
        self.pending.is_some()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        let Some((batch, keys)) = self.pending.take() else { return Ok(()) };
        let table = Arc::clone(&self.table.borrow_and_update());
        self.memory.try_resize(table.bytes())?;
        let (pairs, rows) = table.find(&keys, batch.num_rows())?;
        let rest = batch.num_rows() - rows;
        if rest > 0 {
            self.pending =
                Some((batch.slice(rows, rest), keys.iter().map(|key| key.slice(rows, rest)).collect()));
        }
        self.plan.join(&batch.slice(0, rows), pairs, &table.rows)?.map_or(Ok(()), |joined| next.rows(joined))
    }
}
