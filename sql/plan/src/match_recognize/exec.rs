//! The physical node for `MATCH_RECOGNIZE` in a batch job. A task replaces it with its own operator.

use std::{fmt, sync::Arc};

use datafusion::{
    arrow::{compute::SortOptions, datatypes::SchemaRef},
    common::{Result, internal_err, tree_node::TreeNodeRecursion},
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::{
        Distribution, EquivalenceProperties, LexOrdering, OrderingRequirements, Partitioning, PhysicalExpr,
        PhysicalSortExpr, expressions::Column,
    },
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _,
        InputDistributionRequirements, PlanProperties,
        execution_plan::{Boundedness, EmissionType},
    },
};

use super::spec::MatchRecognizeSpec;

type Plan = Arc<dyn ExecutionPlan>;

/// Finds the matches in an input that is partitioned and sorted by key, and then sorted by the clause's order.
#[derive(Debug)]
pub struct MatchRecognizeExec {
    pub spec: Arc<MatchRecognizeSpec>,
    pub input: Plan,
    properties: Arc<PlanProperties>,
}

impl MatchRecognizeExec {
    /// Creates the node, whose output has `schema`.
    pub fn new(spec: Arc<MatchRecognizeSpec>, input: Plan, schema: SchemaRef) -> Self {
        let partitioning = Partitioning::UnknownPartitioning(input.output_partitioning().partition_count());
        let columns = EquivalenceProperties::new(schema);
        let properties =
            PlanProperties::new(columns, partitioning, EmissionType::Incremental, Boundedness::Bounded);
        Self { spec, input, properties: Arc::new(properties) }
    }

    fn column(&self, index: usize) -> Arc<dyn PhysicalExpr> {
        Arc::new(Column::new(self.input.schema().field(index).name(), index))
    }
}

impl DisplayAs for MatchRecognizeExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MatchRecognizeExec: {}", self.spec.clause)
    }
}

impl ExecutionPlan for MatchRecognizeExec {
    fn name(&self) -> &str {
        "MatchRecognizeExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        InputDistributionRequirements::new(vec![match self.spec.clause.keys {
            0 => Distribution::SinglePartition,
            _ => Distribution::KeyPartitioned(vec![self.column(0)]),
        }])
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        let clause = &self.spec.clause;
        let order =
            [&(true, true)].into_iter().chain(&clause.order).enumerate().skip(usize::from(clause.keys == 0));
        let order = order.map(|(index, (is_ascending, nulls_first))| {
            PhysicalSortExpr::new(self.column(index), SortOptions::new(!is_ascending, *nulls_first))
        });
        vec![LexOrdering::new(order).map(OrderingRequirements::from)]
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
        Ok(Arc::new(Self::new(Arc::clone(&self.spec), input, self.schema())))
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("`{}` is run outside of a task", self.name())
    }
}
