//! The physical node that runs a program's operator in a batch job.

use std::{fmt, sync::Arc};

use datafusion::{
    arrow::{array::RecordBatch, compute::SortOptions, datatypes::SchemaRef},
    common::{DataFusionError, Result, internal_err, tree_node::TreeNodeRecursion},
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::{
        Distribution as Required, EquivalenceProperties, OrderingRequirements, Partitioning, PhysicalExpr,
        PhysicalSortExpr, expressions::Column,
    },
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _,
        InputDistributionRequirements, PlanProperties, collect,
        execution_plan::{Boundedness, EmissionType},
    },
};
use futures::{
    FutureExt as _, StreamExt as _, TryStreamExt as _,
    future::{BoxFuture, Shared},
    stream::{self, BoxStream},
};

use super::definition::{Distribution, KEY_COLUMN, OperatorInput, ProgramSpec};

type Plan = Arc<dyn ExecutionPlan>;
type BroadcastRows = Shared<BoxFuture<'static, Result<Vec<RecordBatch>, Arc<DataFusionError>>>>;

/// Runs operators inside a task. The worker implements this.
pub trait RunOperator: Send + Sync {
    /// Passes all of `input` through one instance of the operator, whose output has `schema`.
    fn run(
        &self,
        spec: Arc<ProgramSpec>,
        input: BoxStream<'static, Result<RecordBatch>>,
        schema: SchemaRef,
        context: Arc<TaskContext>,
    ) -> SendableRecordBatchStream;
}

/// The session config extension through which [`ProgramExec`] reaches the worker.
pub struct ProgramRunner(pub Arc<dyn RunOperator>);

/// Runs one instance of an operator for each partition of its main input.
#[derive(Debug)]
pub struct ProgramExec {
    pub spec: Arc<ProgramSpec>,
    /// The broadcast input, if there is one, and the main input.
    inputs: Vec<Plan>,
    broadcast_rows: std::sync::OnceLock<BroadcastRows>,
    properties: Arc<PlanProperties>,
}

impl ProgramExec {
    /// Creates the node. `inputs` are the broadcast input, if there is one, and the main input.
    pub fn try_new(spec: Arc<ProgramSpec>, inputs: Vec<Plan>, schema: SchemaRef) -> Result<Self> {
        let Some(main) = inputs.last() else { return internal_err!("a program's operator has no input") };
        let partitioning = Partitioning::UnknownPartitioning(main.output_partitioning().partition_count());
        let columns = EquivalenceProperties::new(schema);
        let properties = PlanProperties::new(columns, partitioning, EmissionType::Both, Boundedness::Bounded);
        Ok(Self { spec, inputs, broadcast_rows: Default::default(), properties: Arc::new(properties) })
    }

    /// Returns the input that every partition reads, if there is one.
    pub fn broadcast(&self) -> Option<&Plan> {
        self.inputs.first().filter(|_| self.inputs.len() > 1)
    }

    fn main(&self) -> &Plan {
        &self.inputs[self.inputs.len() - 1]
    }

    fn column(&self, index: usize) -> Arc<dyn PhysicalExpr> {
        Arc::new(Column::new(self.main().schema().field(index).name(), index))
    }

    /// Returns one value for each input.
    fn per_input<T>(&self, broadcast: T, main: impl FnOnce(&OperatorInput) -> T) -> Vec<T> {
        let main = self.spec.definition.input().map(main);
        self.broadcast().map(|_| broadcast).into_iter().chain(main).collect()
    }
}

impl DisplayAs for ProgramExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProgramExec: {}", self.spec.definition.name)
    }
}

impl ExecutionPlan for ProgramExec {
    fn name(&self) -> &str {
        &self.spec.definition.name
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        self.inputs.iter().collect()
    }

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        InputDistributionRequirements::new(self.per_input(Required::SinglePartition, |input| {
            match self.main().schema().index_of(KEY_COLUMN) {
                Ok(key) if input.distribution == Distribution::ByKey => {
                    Required::KeyPartitioned(vec![self.column(key)])
                }
                _ => Required::UnspecifiedDistribution,
            }
        }))
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        self.per_input(None, |input| {
            let time = self.column(input.time.filter(|_| input.is_sorted)? as usize);
            let by_time = PhysicalSortExpr::new(time, SortOptions::default());
            Some(OrderingRequirements::new([by_time.into()].into()))
        })
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        self.per_input(false, |input| input.distribution == Distribution::Rebalance)
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, inputs: Vec<Plan>) -> Result<Plan> {
        Ok(Arc::new(Self::try_new(Arc::clone(&self.spec), inputs, self.schema())?))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let Some(runner) = context.session_config().get_extension::<ProgramRunner>() else {
            return internal_err!("{} is run outside of a task", self.spec.definition);
        };
        let broadcast = self.broadcast().map(|plan| {
            let collected =
                || collect(Arc::clone(plan), Arc::clone(&context)).map(|rows| rows.map_err(Arc::new));
            self.broadcast_rows.get_or_init(|| collected().boxed().shared()).clone()
        });
        // As in Flink, a batch job has all broadcast rows before any other.
        let broadcast = stream::iter(broadcast).then(|rows| rows).map_err(DataFusionError::Shared);
        let broadcast = broadcast.map_ok(|rows| stream::iter(rows).map(Ok)).try_flatten();
        let input = broadcast.chain(self.main().execute(partition, Arc::clone(&context))?).boxed();
        Ok(runner.0.run(Arc::clone(&self.spec), input, self.schema(), context))
    }
}
