//! A stable sort. It sorts as many rows as fit in memory at once, and merges such runs from disk if there is
//! more than one.

mod integers;
mod order;
mod chunks;
mod runs;

use arrow::{datatypes::SchemaRef, row::RowConverter};
use datafusion::{
    error::Result,
    execution::async_try_stream,
    physical_expr::LexOrdering,
    physical_plan::{ExecutionPlanProperties as _, sorts::sort::SortExec},
};
use futures::{StreamExt as _, TryStreamExt as _};

use self::{chunks::Chunks, runs::Runs};
use super::{
    node::{BatchOperator, Plan, open},
    run::{Batches, Run},
};

/// Sorts each partition.
pub struct Sort {
    ordering: LexOrdering,
}

impl Sort {
    /// Returns `None` for a sort that holds few rows: one with a limit, or of input that is already sorted.
    pub fn of(sort: &SortExec) -> Result<Option<Self>> {
        let (ordering, input) = (sort.expr().clone(), sort.input());
        let applies = sort.fetch().is_none()
            && !input.schema().fields().is_empty()
            && RowConverter::supports_fields(&order::sort_fields(&ordering, &input.schema())?)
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
        let mut chunks = Chunks::new(&schema, &ordering, &run);
        let mut spilled: Option<Runs> = None;
        while let Some(batch) = input.try_next().await? {
            chunks.push(&batch)?;
            if chunks.is_full() {
                let runs = match &mut spilled {
                    Some(runs) => runs,
                    none => none.insert(Runs::new(&schema, &run)?),
                };
                let full = std::mem::replace(&mut chunks, Chunks::new(&schema, &ordering, &run));
                runs.add(full.into_sorted()).await?;
            }
        }
        drop(input);
        let mut last = chunks.into_sorted();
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
