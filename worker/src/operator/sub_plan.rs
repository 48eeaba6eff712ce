//! Runs a DataFusion plan to completion over in-memory rows, from inside a streaming operator.
//!
//! The call is synchronous, so the plan must never spawn a task and wait for it. To ensure that, it has one
//! partition, sorts in place, and cannot spill.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, UInt64Array},
    compute::{concat_batches, take_record_batch},
    datatypes::SchemaRef,
};
use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _},
    datasource::memory::MemorySourceConfig,
    error::{DataFusionError, Result},
    execution::{
        TaskContext,
        disk_manager::{DiskManagerBuilder, DiskManagerMode},
        runtime_env::RuntimeEnvBuilder,
    },
    physical_plan::{
        ExecutionPlan, empty::EmptyExec, execute_stream, execution_plan::reset_plan_states,
        joins::HashJoinExec, sorts::sort::SortExec,
    },
};
use futures::StreamExt as _;
use thalweg_plan::tree::Tree as _;

use crate::{own_bytes::compacted, with_schema::with_schema};

/// The output of a plan, which is computed as it is read.
pub type PlanOutput = Box<dyn Iterator<Item = Result<RecordBatch>> + Send>;

/// A reusable plan whose `EmptyExec` leaves are placeholders for input rows.
pub struct SubPlan {
    plan: Arc<dyn ExecutionPlan>,
    /// Whether inputs can be passed without concatenating them. This is true for a hash join, which does not
    /// sort.
    accepts_multiple_batches: bool,
    context: Arc<TaskContext>,
    /// The schema of the output.
    schema: SchemaRef,
}

impl SubPlan {
    /// Prepares `plan` to run with the settings and memory pool of `context`, producing rows of `schema`.
    pub fn new(plan: Arc<dyn ExecutionPlan>, context: &TaskContext, schema: SchemaRef) -> Result<Self> {
        let mut config = context.session_config().clone().with_target_partitions(1);
        // Above this threshold, a sort would spawn tasks.
        config.options_mut().execution.sort_in_place_threshold_bytes = usize::MAX;
        let no_disk = DiskManagerBuilder::default().with_mode(DiskManagerMode::Disabled);
        let runtime = RuntimeEnvBuilder::from_runtime_env(&context.runtime_env())
            .with_disk_manager_builder(no_disk)
            .build_arc()?;
        let context = TaskContext::default().with_session_config(config).with_runtime(runtime);
        Ok(Self {
            accepts_multiple_batches: plan.is::<HashJoinExec>(),
            plan,
            context: Arc::new(context),
            schema,
        })
    }

    /// Returns the plan with its placeholders.
    pub fn plan(&self) -> &Arc<dyn ExecutionPlan> {
        &self.plan
    }

    /// Runs `plan`, which is [`Self::plan`] or a variant of it. `rows` has the input for each placeholder,
    /// from left to right.
    pub fn run(
        &self,
        plan: &Arc<dyn ExecutionPlan>,
        rows: Vec<Vec<RecordBatch>>,
    ) -> Result<Vec<RecordBatch>> {
        self.start(plan, rows)?.collect()
    }

    /// Like [`Self::run`], for output that need not fit into memory.
    pub fn start(&self, plan: &Arc<dyn ExecutionPlan>, rows: Vec<Vec<RecordBatch>>) -> Result<PlanOutput> {
        let batch_rows = self.context.session_config().batch_size();
        let input_rows: usize = rows.iter().flatten().map(RecordBatch::num_rows).sum();
        // A sort reserves the strings of all rows again for each of its output batches, so it must have only one.
        let is_large_sort = input_rows > batch_rows && plan.exists(|node| Ok(node.is::<SortExec>()))?;
        let context =
            if is_large_sort { self.context_with_batch_rows(input_rows) } else { Arc::clone(&self.context) };
        let mut rows = rows.into_iter();
        let ready = Arc::clone(plan).transform_up(|node| {
            if !node.is::<EmptyExec>() {
                return Ok(Transformed::no(node));
            }
            let schema = node.schema();
            let batches = rows.next().ok_or_else(|| {
                DataFusionError::Internal("a sub-plan has more placeholders than inputs".to_owned())
            })?;
            let batches: Vec<RecordBatch> =
                batches.iter().map(|batch| Ok(with_schema(batch, &schema)?)).collect::<Result<_>>()?;
            let batches = if self.accepts_multiple_batches {
                batches
            } else {
                in_own_batches(concat_batches(&schema, &batches)?, batch_rows)?
            };
            let source = MemorySourceConfig::try_new_exec(&[batches], schema, None)?;
            Ok(Transformed::yes(source as Arc<dyn ExecutionPlan>))
        });
        // A hash join would otherwise reuse its hash table from the previous run.
        let fresh = reset_plan_states(ready.data()?)?;
        let mut stream = execute_stream(fresh, context)?;
        // Disable tokio's cooperative budget. Once exhausted, it would make the plan yield to a runtime that
        // is blocked here.
        let computed = std::iter::from_fn(move || {
            futures::executor::block_on(tokio::task::unconstrained(stream.next()))
        });
        let computed = computed.filter(|batch| !batch.as_ref().is_ok_and(|batch| batch.num_rows() == 0));
        let schema = Arc::clone(&self.schema);
        let computed =
            computed.map(move |batch| -> Result<RecordBatch> { Ok(with_schema(&batch?, &schema)?) });
        if !is_large_sort {
            return Ok(Box::new(computed));
        }
        Ok(Box::new(computed.flat_map(move |batch| match batch {
            Ok(batch) => Vec::from_iter(slices(&batch, batch_rows).map(Ok)),
            Err(error) => vec![Err(error)],
        })))
    }

    fn context_with_batch_rows(&self, rows: usize) -> Arc<TaskContext> {
        let config = self.context.session_config().clone().with_batch_size(rows);
        Arc::new(TaskContext::default().with_session_config(config).with_runtime(self.context.runtime_env()))
    }
}

fn slices(batch: &RecordBatch, batch_rows: usize) -> impl Iterator<Item = RecordBatch> {
    let count = batch.num_rows();
    (0..count).step_by(batch_rows).map(move |first| batch.slice(first, batch_rows.min(count - first)))
}

/// Divides `rows` into batches with buffers of their own. DataFusion would cut them into slices, and a sort
/// would reserve the memory of all rows for each slice.
fn in_own_batches(rows: RecordBatch, batch_rows: usize) -> Result<Vec<RecordBatch>> {
    let count = rows.num_rows();
    if count <= batch_rows || rows.num_columns() == 0 {
        return Ok(vec![rows]);
    }
    let copy = |first: usize| {
        let own = UInt64Array::from_iter_values(first as u64..count.min(first + batch_rows) as u64);
        Ok(compacted(&take_record_batch(&rows, &own)?)?)
    };
    (0..count).step_by(batch_rows).map(copy).collect()
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, StringViewArray};
    use datafusion::{
        physical_expr::{PhysicalSortExpr, expressions::col},
        prelude::SessionConfig,
    };

    use super::*;

    fn strings(numbers: impl Iterator<Item = u32>) -> RecordBatch {
        let column = StringViewArray::from_iter_values(numbers.map(|number| format!("{number:0100}")));
        RecordBatch::try_from_iter([("s", Arc::new(column) as ArrayRef)]).unwrap()
    }

    #[test]
    fn a_sort_of_many_batches_reserves_their_strings_once() {
        // One megabyte in 20 batches.
        let rows = strings((0..10_000).rev());
        let schema = rows.schema();
        let runtime = RuntimeEnvBuilder::new().with_memory_limit(5 << 20, 1.0).build_arc().unwrap();
        let config = SessionConfig::new().with_batch_size(500);
        let context = TaskContext::default().with_session_config(config).with_runtime(runtime);
        let key = PhysicalSortExpr::new_default(col("s", &schema).unwrap());
        let sort = SortExec::new([key].into(), Arc::new(EmptyExec::new(Arc::clone(&schema))));
        let plan = SubPlan::new(Arc::new(sort), &context, Arc::clone(&schema)).unwrap();

        let sorted = plan.run(plan.plan(), vec![vec![rows]]).unwrap();

        assert_eq!(sorted.len(), 20);
        assert_eq!(concat_batches(&schema, &sorted).unwrap(), strings(0..10_000));
    }
}
