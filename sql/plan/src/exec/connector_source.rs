//! The scan node for sources that do not use DataFusion's file scan, such as generators and ORC files.

use std::{borrow::Cow, fmt, sync::Arc};

use bytes::Bytes;
use datafusion::{
    arrow::datatypes::SchemaRef,
    common::{Result, Statistics, internal_err, tree_node::TreeNodeRecursion},
    config::ConfigOptions,
    datasource::physical_plan::FileScanConfig,
    execution::{SendableRecordBatchStream, TaskContext, runtime_env::RuntimeEnv},
    physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr},
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties,
        coop::make_cooperative,
        execution_plan::{Boundedness, EmissionType, SchedulingType},
        metrics::{BaselineMetrics, Count, ExecutionPlanMetricsSet, MetricBuilder, MetricsSet},
        statistics::StatisticsArgs,
        stream::RecordBatchStreamAdapter,
    },
};
use futures::TryStreamExt as _;
use serde::{Deserialize, Serialize};
use thalweg_graph::{source::Split, table::TableDescriptor};

use super::scan_filter::ScanFilter;

/// The table to scan and everything that was pushed down into the scan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectorScan {
    pub table: TableDescriptor,
    /// Indices of the table columns to read, in output order. `None` reads all columns.
    pub projection: Option<Vec<usize>>,
    /// Each partition may stop after this many rows.
    pub limit: Option<usize>,
    /// For each projected ROW column, the nested fields that the query reads. The connector may fill the
    /// other fields with any value of their type. `None` or a missing entry means all fields.
    pub read_fields: Vec<Option<Vec<String>>>,
    /// The pushed-down filters, in a connector-specific encoding.
    pub taken: Bytes,
    /// Set if the connector applies a `filter`: the columns that its conditions may read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filterable: Option<Vec<String>>,
    /// Set by the task that runs the scan.
    #[serde(skip)]
    pub filter: Option<ScanFilter>,
}

impl ConnectorScan {
    /// Creates a scan that reads all nested fields and has no filters.
    pub fn new(table: TableDescriptor, projection: Option<Vec<usize>>, limit: Option<usize>) -> Self {
        Self {
            table,
            projection,
            limit,
            read_fields: Vec::new(),
            taken: Bytes::new(),
            filterable: None,
            filter: None,
        }
    }
}

/// Opens sources inside a task. The connectors crate implements this.
pub trait OpenSource: Send + Sync {
    /// Reads `splits` as batches with exactly the columns of `schema`. Unreadable rows that are skipped are
    /// counted in `skipped`.
    fn open(
        &self,
        scan: &ConnectorScan,
        splits: &[Split],
        schema: SchemaRef,
        context: Arc<TaskContext>,
        skipped: Count,
    ) -> Result<SendableRecordBatchStream>;

    /// Gives a decoded file scan the parts that cannot be encoded, such as the connector's file readers.
    fn file_scan(&self, scan: FileScanConfig, _runtime: &RuntimeEnv) -> Result<FileScanConfig> {
        Ok(scan)
    }
}

/// Name of the scan metric that counts skipped unreadable rows.
pub const SKIPPED_ROWS: &str = "skipped_rows";

/// The session config extension through which [`ConnectorSourceExec`] reaches the connectors.
pub struct ConnectorReader(pub Arc<dyn OpenSource>);

/// Scans a table through its connector. As with file scans, the job graph stores the splits outside the
/// encoded fragment.
#[derive(Debug, Clone)]
pub struct ConnectorSourceExec {
    pub scan: ConnectorScan,
    /// The splits of each partition.
    pub splits: Vec<Vec<Split>>,
    statistics: Arc<Statistics>,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl ConnectorSourceExec {
    /// Creates a scan with one partition per entry of `splits`. `schema` is the schema after projection.
    pub fn new(scan: ConnectorScan, schema: SchemaRef, splits: Vec<Vec<Split>>) -> Self {
        let statistics = Arc::new(Statistics::new_unknown(&schema));
        let properties = Arc::new(
            PlanProperties::new(
                EquivalenceProperties::new(schema),
                Partitioning::UnknownPartitioning(splits.len()),
                EmissionType::Incremental,
                Boundedness::Bounded,
            )
            .with_scheduling_type(SchedulingType::Cooperative),
        );
        Self { scan, splits, statistics, properties, metrics: ExecutionPlanMetricsSet::new() }
    }

    /// Sets the statistics that the optimizer sees.
    pub fn with_statistics(self, statistics: Statistics) -> Self {
        Self { statistics: Arc::new(statistics), ..self }
    }

    /// Returns a copy that reads only these nested fields.
    pub fn with_read_fields(&self, read_fields: Vec<Option<Vec<String>>>) -> Self {
        let scan = ConnectorScan { read_fields, ..self.scan.clone() };
        Self::new(scan, self.schema(), self.splits.clone()).with_statistics(self.statistics.as_ref().clone())
    }

    /// Returns a copy that reads these splits.
    pub fn with_splits(&self, splits: Vec<Vec<Split>>) -> Self {
        Self::new(self.scan.clone(), self.schema(), splits).with_statistics(self.statistics.as_ref().clone())
    }
}

impl DisplayAs for ConnectorSourceExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schema = self.properties.eq_properties.schema();
        let read = self.scan.read_fields.iter().map(Option::as_ref).chain(std::iter::repeat(None));
        let columns = schema.fields().iter().zip(read).map(|(field, read)| match read {
            Some(read) => format!("{}({})", field.name(), read.join(", ")),
            None => field.name().clone(),
        });
        let columns: Vec<_> = columns.collect();
        let table = &self.scan.table;
        write!(
            f,
            "ConnectorSourceExec: table={}, connector={}, columns=[{}]",
            table.path,
            table.connector(),
            columns.join(", ")
        )?;
        match self.scan.limit {
            Some(limit) => write!(f, ", limit={limit}"),
            None => Ok(()),
        }
    }
}

impl ExecutionPlan for ConnectorSourceExec {
    fn name(&self) -> &str {
        "ConnectorSourceExec"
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

    /// Spreads the splits round-robin over up to `target` partitions, leaving none empty.
    fn repartitioned(&self, target: usize, _: &ConfigOptions) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        let count = self.splits.iter().map(Vec::len).sum::<usize>().min(target);
        if count <= self.splits.len() {
            return Ok(None);
        }
        let mut assigned = vec![Vec::new(); count];
        for (position, split) in self.splits.iter().flatten().enumerate() {
            assigned[position % count].push(split.clone());
        }
        Ok(Some(Arc::new(self.with_splits(assigned))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let Some(reader) = context.session_config().get_extension::<ConnectorReader>() else {
            return internal_err!("table {} is read outside of a task", self.scan.table.path);
        };
        let Some(splits) = self.splits.get(partition) else {
            return internal_err!("table {} has no partition {partition}", self.scan.table.path);
        };
        let skipped = MetricBuilder::new(&self.metrics).counter(SKIPPED_ROWS, partition);
        let mut scan = Cow::Borrowed(&self.scan);
        if scan.filter.is_some() {
            scan.to_mut().filter.iter_mut().for_each(|filter| filter.count_in(&self.metrics, partition));
        }
        let rows = reader.0.open(&scan, splits, self.schema(), context, skipped)?;
        // Otherwise a source that is always ready would never yield, and could not be cancelled.
        let rows = make_cooperative(rows);
        let counted = BaselineMetrics::new(&self.metrics, partition);
        let rows = rows.inspect_ok(move |batch| counted.record_output(batch.num_rows()));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }

    fn statistics_from_inputs(
        &self,
        _: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        Ok(match args.partition() {
            None => Arc::clone(&self.statistics),
            Some(_) => Arc::new(Statistics::new_unknown(&self.schema())),
        })
    }
}
