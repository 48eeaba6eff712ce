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
        joins::HashJoinExec,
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
                in_own_batches(
                    concat_batches(&schema, &batches)?,
                    self.context.session_config().batch_size(),
                )?
            };
            let source = MemorySourceConfig::try_new_exec(&[batches], schema, None)?;
            Ok(Transformed::yes(source as Arc<dyn ExecutionPlan>))
        });
        // A hash join would otherwise reuse its hash table from the previous run.
        let fresh = reset_plan_states(ready.data()?)?;
        let mut stream = execute_stream(fresh, Arc::clone(&self.context))?;
        // Disable tokio's cooperative budget. Once exhausted, it would make the plan yield to a runtime that
        // is blocked here.
        let computed = std::iter::from_fn(move || {
            futures::executor::block_on(tokio::task::unconstrained(stream.next()))
        });
        let computed = computed.filter(|batch| !batch.as_ref().is_ok_and(|batch| batch.num_rows() == 0));
        let schema = Arc::clone(&self.schema);
        Ok(Box::new(computed.map(move |batch| Ok(with_schema(&batch?, &schema)?))))
    }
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
