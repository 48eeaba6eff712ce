//! The leaf node through which a fragment reads one input edge.

use std::{fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::SchemaRef,
    common::{Result, Statistics, internal_err, stats::Precision, tree_node::TreeNodeRecursion},
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr},
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties,
        execution_plan::{Boundedness, EmissionType, SchedulingType},
        statistics::StatisticsArgs,
    },
};
use thalweg_graph::EdgeId;

/// Selects which producers of an edge to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Channel {
    /// All producers, interleaved in arrival order.
    All,
    /// Only the producer subtask with this index, in its output order.
    Producer(usize),
}

/// Opens a task's input edges. The worker implements this.
pub trait OpenExchange: Send + Sync {
    /// Returns the batches that this subtask receives on a channel of `edge`. Each channel is opened at most
    /// once.
    fn open(&self, edge: EdgeId, channel: Channel, schema: SchemaRef) -> Result<SendableRecordBatchStream>;
}

/// The session config extension through which [`ExchangeSourceExec`] reaches the task's inputs.
pub struct ExchangeReader(pub Arc<dyn OpenExchange>);

/// Reads an edge of the job graph.
///
/// Normally partition `i` is the input of consumer subtask `i`, so each task opens one channel. Below a
/// sort-preserving merge (`per_producer`) there is only one consumer, and partition `i` is the output of
/// producer `i`.
#[derive(Debug, Clone)]
pub struct ExchangeSourceExec {
    pub edge: EdgeId,
    /// Whether partitions correspond to producer subtasks instead of consumer subtasks.
    pub per_producer: bool,
    /// The estimated rows of all partitions. Only the planner has them.
    pub rows: Option<usize>,
    properties: Arc<PlanProperties>,
}

impl ExchangeSourceExec {
    /// Creates a reader of `edge`. `equivalences` supplies the schema and the ordering.
    pub fn new(
        edge: EdgeId,
        per_producer: bool,
        equivalences: EquivalenceProperties,
        partitioning: Partitioning,
    ) -> Self {
        let properties =
            PlanProperties::new(equivalences, partitioning, EmissionType::Incremental, Boundedness::Bounded)
                .with_scheduling_type(SchedulingType::Cooperative);
        Self { edge, per_producer, rows: None, properties: Arc::new(properties) }
    }

    /// Returns a single-partition copy for use inside one subtask.
    pub(super) fn for_one_subtask(&self) -> Self {
        let partitioning = match &self.properties.partitioning {
            Partitioning::Hash(keys, _) => Partitioning::Hash(keys.clone(), 1),
            _ => Partitioning::UnknownPartitioning(1),
        };
        Self::new(self.edge, false, self.properties.eq_properties.clone(), partitioning)
    }

    /// Returns a copy that reads another edge.
    pub fn with_edge(&self, edge: EdgeId) -> Self {
        Self { edge, ..self.clone() }
    }
}

impl DisplayAs for ExchangeSourceExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ExchangeSourceExec: edge={}, partitioning={}", self.edge, self.properties.partitioning)?;
        if self.per_producer { f.write_str(", per_producer") } else { Ok(()) }
    }
}

impl ExecutionPlan for ExchangeSourceExec {
    fn name(&self) -> &str {
        "ExchangeSourceExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Arc<dyn ExecutionPlan>>) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn statistics_from_inputs(
        &self,
        _: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        let shares = args.partition().map_or(1, |_| self.properties.partitioning.partition_count().max(1));
        let rows = self.rows.map_or(Precision::Absent, |rows| Precision::Inexact(rows.div_ceil(shares)));
        Ok(Arc::new(Statistics::new_unknown(&self.schema()).with_num_rows(rows)))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let Some(reader) = context.session_config().get_extension::<ExchangeReader>() else {
            return internal_err!("{} is read outside of a task", self.edge);
        };
        let channel = if self.per_producer { Channel::Producer(partition) } else { Channel::All };
        reader.0.open(self.edge, channel, self.schema())
    }
}
