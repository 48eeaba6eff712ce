//! A stable sort. It sorts as many rows as fit in memory at once, and merges such runs from disk if there is
//! more than one. Under a limit, it drops the rows beyond that whenever it holds twice as many.

mod integers;
mod order;
mod chunks;
mod runs;
mod cutoff;
mod limited_scan;

use std::sync::Arc;

use arrow::{datatypes::SchemaRef, row::RowConverter};
use datafusion::{
    error::Result,
    execution::async_try_stream,
    physical_expr::{LexOrdering, PhysicalExprRef},
    physical_plan::{
        ExecutionPlan as _, ExecutionPlanProperties as _,
        aggregates::AggregateExec,
        execution_plan::replace_children_if_necessary,
        joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec},
        sorts::sort::SortExec,
    },
};
use futures::{StreamExt as _, TryStreamExt as _};

use self::{chunks::Chunks, cutoff::Cutoff, limited_scan::LimitedScan, runs::Runs};
use super::{
    node::{BatchOperator, OperatorExec, Plan, open},
    run::{Batches, Output, Run},
};

/// A sort with a limit of up to this many rows stays DataFusion's heap, which cannot spill. Each row in the heap
/// may also hold on to a whole page of strings.
const HEAP_ROWS_MAX: usize = 100;

/// Returns a node that sorts faster or can spill, if there is one.
pub fn lower_sort(sort: &SortExec, node: &Plan) -> Result<Option<Plan>> {
    let scan = LimitedScan::below(sort)?;
    match Sort::of(sort)? {
        Some(ours) => {
            Ok(Some(OperatorExec::plan(ours, vec![scan.unwrap_or_else(|| Arc::clone(sort.input()))], node)))
        }
        None => scan.map(|scan| replace_children_if_necessary(Arc::clone(node), vec![scan])).transpose(),
    }
}

/// A joined batch shares the strings of the whole build side, and the heap reserves them again for each batch.
fn has_joined_rows(node: &Plan) -> bool {
    node.is::<HashJoinExec>()
        || node.is::<NestedLoopJoinExec>()
        || node.is::<CrossJoinExec>()
        || !node.is::<AggregateExec>() && node.children().into_iter().any(has_joined_rows)
}

/// Sorts each partition.
#[derive(Clone)]
struct Sort {
    ordering: LexOrdering,
    limit: usize,
    /// The condition by which the scans below a limit skip files and row groups.
    scan_filter: Option<PhysicalExprRef>,
}

impl Sort {
    /// Returns `None` for a sort that holds few rows: one with a small limit, or of input that is already sorted.
    fn of(sort: &SortExec) -> Result<Option<Self>> {
        let (ordering, input) = (sort.expr().clone(), sort.input());
        let limit = sort.fetch().unwrap_or(usize::MAX);
        let applies = (limit > HEAP_ROWS_MAX || has_joined_rows(input))
            && !input.schema().fields().is_empty()
            && RowConverter::supports_fields(&order::sort_fields(&ordering, &input.schema())?)
            && !input.equivalence_properties().ordering_satisfy(ordering.clone())?;
        Ok(applies.then_some(Self {
            ordering,
            limit,
            scan_filter: sort.dynamic_expressions_produced().pop(),
        }))
    }

    fn into_stream(self, input: Batches, schema: SchemaRef, run: Run) -> Batches {
        async_try_stream(|mut output| async move { self.sort(input, &schema, &run, &mut output).await })
            .boxed()
    }

    async fn sort(
        &self,
        mut input: Batches,
        schema: &SchemaRef,
        run: &Run,
        output: &mut Output,
    ) -> Result<()> {
        let empty = || Chunks::new(schema, &self.ordering, run);
        let (mut chunks, mut spilled, mut cutoff) = (empty(), None::<Runs>, None::<Cutoff>);
        while let Some(batch) = input.try_next().await? {
            match &cutoff {
                Some(cutoff) => chunks.push(&cutoff.apply(&batch)?)?,
                None => chunks.push(&batch)?,
            }
            if chunks.rows() / 2 >= self.limit {
                let mut first_rows = std::mem::replace(&mut chunks, empty()).into_sorted(self.limit);
                while let Some(batch) = first_rows.try_next().await? {
                    chunks.push(&batch)?;
                    cutoff = Some(Cutoff::at_end_of(&batch, &self.ordering)?);
                }
                cutoff
                    .iter()
                    .zip(&self.scan_filter)
                    .try_for_each(|(cutoff, filter)| cutoff.publish(filter))?;
            }
            if chunks.is_full() {
                let runs = match &mut spilled {
                    Some(runs) => runs,
                    none => none.insert(Runs::new(schema, run)?),
                };
                runs.add(std::mem::replace(&mut chunks, empty()).into_sorted(self.limit)).await?;
            }
        }
        drop(input);
        let mut last = chunks.into_sorted(self.limit);
        if let Some(mut runs) = spilled {
            runs.add(last).await?;
            return runs.merge(&self.ordering, self.limit, run, output).await;
        }
        while let Some(batch) = last.try_next().await? {
            output.emit(batch).await;
        }
        Ok(())
    }
}

impl BatchOperator for Sort {
    fn name(&self) -> &'static str {
        "Sort"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        Ok(self.clone().into_stream(open(&inputs[0], &run)?, inputs[0].schema(), run))
    }
}

/// Sorts a stream.
pub fn sorted(input: Batches, schema: SchemaRef, ordering: LexOrdering, run: Run) -> Batches {
    Sort { ordering, limit: usize::MAX, scan_filter: None }.into_stream(input, schema, run)
}
