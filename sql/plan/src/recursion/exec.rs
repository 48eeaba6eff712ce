//! The physical node for a recursive query. A task replaces it with an iteration.

use std::{fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::Schema,
    common::{Result, internal_err, tree_node::TreeNodeRecursion},
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::{Distribution, EquivalenceProperties, Partitioning, PhysicalExpr},
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _,
        InputDistributionRequirements, PlanProperties,
        execution_plan::{Boundedness, EmissionType},
    },
};
use serde::{Deserialize, Serialize};

use super::work_table::nullable;

type Plan = Arc<dyn ExecutionPlan>;

/// The index of the term's input that is the work table. The node has the anchor at this index.
pub const WORK_TABLE: usize = 0;

/// What a worker needs to run the rounds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RecursionSpec {
    pub name: String,
    /// Whether it is `UNION` rather than `UNION ALL`.
    pub is_distinct: bool,
    /// The recursive term as an encoded fragment with one partition. Its leaves come from `term_input`.
    pub term: Vec<u8>,
    pub rounds_max: u64,
    pub rows_max: u64,
}

/// Computes a recursive query.
#[derive(Debug)]
pub struct RecursionExec {
    pub spec: Arc<RecursionSpec>,
    /// The anchor, and then the static inputs of the term.
    pub inputs: Vec<Plan>,
    /// The number of subtasks. `None` is one for each partition of the anchor.
    pub parallelism: Option<usize>,
    properties: Arc<PlanProperties>,
}

impl RecursionExec {
    /// Creates the node, whose output has the columns of `schema`.
    pub fn try_new(
        spec: Arc<RecursionSpec>,
        inputs: Vec<Plan>,
        parallelism: Option<usize>,
        schema: &Schema,
    ) -> Result<Self> {
        let Some(anchor) = inputs.first() else { return internal_err!("`{}` has no anchor", spec.name) };
        let partitions = parallelism.unwrap_or(anchor.output_partitioning().partition_count());
        let (columns, partitioning) =
            (EquivalenceProperties::new(nullable(schema)), Partitioning::UnknownPartitioning(partitions));
        let properties =
            PlanProperties::new(columns, partitioning, EmissionType::Final, Boundedness::Bounded);
        Ok(Self { spec, inputs, parallelism, properties: Arc::new(properties) })
    }
}

impl DisplayAs for RecursionExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RecursionExec: name={}, is_distinct={}", self.spec.name, self.spec.is_distinct)
    }
}

impl ExecutionPlan for RecursionExec {
    fn name(&self) -> &str {
        "RecursionExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        self.inputs.iter().collect()
    }

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        let mut required = vec![Distribution::UnspecifiedDistribution];
        required.resize(self.inputs.len(), Distribution::SinglePartition);
        InputDistributionRequirements::new(required)
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, inputs: Vec<Plan>) -> Result<Plan> {
        Ok(Arc::new(Self::try_new(Arc::clone(&self.spec), inputs, self.parallelism, &self.schema())?))
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("`{}` is run outside of a task", self.spec.name)
    }
}
