//! The physical node for a library's table function in a batch job. A task replaces it with its own operator.

use std::{fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::SchemaRef,
    common::{Result, internal_err, tree_node::TreeNodeRecursion},
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr},
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, PlanProperties,
        execution_plan::{Boundedness, EmissionType},
    },
};

use super::spec::{Execution, TableFunctionCall};

type Plan = Arc<dyn ExecutionPlan>;

/// Runs a table function over its input.
#[derive(Debug)]
pub struct TableFunctionExec {
    pub call: Arc<TableFunctionCall>,
    pub input: Plan,
    /// The number of an iteration's subtasks. `None` is one for each partition of the input.
    pub parallelism: Option<usize>,
    properties: Arc<PlanProperties>,
}

impl TableFunctionExec {
    /// Creates the node, whose output has `schema`.
    pub fn new(
        call: Arc<TableFunctionCall>,
        input: Plan,
        parallelism: Option<usize>,
        schema: SchemaRef,
    ) -> Self {
        let partitions = parallelism.unwrap_or(input.output_partitioning().partition_count());
        let (columns, partitioning) =
            (EquivalenceProperties::new(schema), Partitioning::UnknownPartitioning(partitions));
        let properties = PlanProperties::new(columns, partitioning, EmissionType::Both, Boundedness::Bounded);
        Self { call, input, parallelism, properties: Arc::new(properties) }
    }

    /// Returns the node that `plan` is, if it is an iteration.
    pub fn iteration(plan: &Plan) -> Option<&Self> {
        plan.downcast_ref::<Self>().filter(|node| node.call.spec.execution == Execution::Iteration)
    }
}

impl DisplayAs for TableFunctionExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TableFunctionExec: {}", self.call.spec)
    }
}

impl ExecutionPlan for TableFunctionExec {
    fn name(&self) -> &str {
        &self.call.spec.name
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, inputs: Vec<Plan>) -> Result<Plan> {
        let Ok([input]) = <[Plan; 1]>::try_from(inputs) else {
            return internal_err!("`{}` has one input", self.name());
        };
        Ok(Arc::new(Self::new(Arc::clone(&self.call), input, self.parallelism, self.schema())))
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("`{}` is run outside of a task", self.name())
    }
}
