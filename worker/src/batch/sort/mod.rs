//! A stable sort. It sorts as many rows as fit in memory at once, and merges such runs from disk if there is
//! more than one.

mod order;
mod runs;

use std::sync::Arc;

use arrow::{
    compute::take_record_batch,
    datatypes::SchemaRef,
    row::{RowConverter, SortField},
};
use datafusion::{
    error::Result,
    execution::async_try_stream,
    physical_expr::LexOrdering,
    physical_plan::{ExecutionPlanProperties as _, sorts::sort::SortExec},
};
use futures::{StreamExt as _, TryStreamExt as _};

use self::runs::Runs;
use super::{
    held::Held,
    node::{BatchOperator, Plan, open},
    run::{Batches, Run},
};
use crate::own_bytes::compacted;

/// The memory for a row's encoded key, its offset and its entry in the sort.
const INDEX_BYTES_PER_ROW: usize = 48;

/// Sorts each partition.
pub struct Sort {
    ordering: LexOrdering,
}

impl Sort {
    /// Returns `None` for a sort that holds few rows: one with a limit, or of input that is already sorted.
    pub fn of(sort: &SortExec) -> Result<Option<Self>> {
        let (ordering, input) = (sort.expr().clone(), sort.input());
        let types = ordering.iter().map(|key| key.expr.data_type(&input.schema()).map(SortField::new));
        let applies = sort.fetch().is_none()
            && RowConverter::supports_fields(&types.collect::<Result<Vec<_>>>()?)
            && !input.equivalence_properties().ordering_satisfy(ordering.clone())?;
        Ok(applies.then_some(Self { ordering }))
    }
}

impl BatchOperator for Sort {
    fn name(&self) -> &'static str {
        "Sort"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        Ok(sorted(open(&inputs[0], &run)?, inputs[0].schema(), self.ordering.clone(), run))
    }
}

/// Sorts a stream.
pub fn sorted(mut input: Batches, schema: SchemaRef, ordering: LexOrdering, run: Run) -> Batches {
    async_try_stream(|mut output| async move {
        let mut held = Held::new(Arc::clone(&schema), INDEX_BYTES_PER_ROW, &run);
        let mut spilled: Option<Runs> = None;
        while let Some(batch) = input.try_next().await? {
            held.push(&batch)?;
            if held.is_full(&run) {
                let runs = match &mut spilled {
                    Some(runs) => runs,
                    none => none.insert(Runs::new(&schema, &run)?),
                };
                runs.add(in_memory(held.take(), &ordering, &run)).await?;
            }
        }
        drop(input);
        let mut last = in_memory(held, &ordering, &run);
        if let Some(mut runs) = spilled {
            runs.add(last).await?;
            return runs.merge(&ordering, &run, &mut output).await;
        }
        while let Some(batch) = last.try_next().await? {
            output.emit(batch).await;
        }
        Ok(())
    })
    .boxed()
}

fn in_memory(held: Held, ordering: &LexOrdering, run: &Run) -> Batches {
    let (ordering, run) = (ordering.clone(), run.clone());
    async_try_stream(|mut output| async move {
        if held.rows() == 0 {
            return Ok(());
        }
        let busy = run.busy();
        let (batch, _reservation) = held.concat()?;
        let rows = order::sorted_rows(&batch, &ordering)?;
        drop(busy);
        for start in (0..rows.len()).step_by(run.batch_rows()) {
            tokio::task::consume_budget().await;
            let busy = run.busy();
            let rows = rows.slice(start, run.batch_rows().min(rows.len() - start));
            // Uncompacted, each batch would keep the strings of all rows alive.
            let next = compacted(&take_record_batch(&batch, &rows)?)?;
            drop(busy);
            output.emit(next).await;
        }
        Ok(())
    })
    .boxed()
}
