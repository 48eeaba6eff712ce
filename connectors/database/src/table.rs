//! The table provider of a database's table, and the stream of its splits. A connector only says which splits
//! a scan has, and how to read one.

use std::{fmt::Debug, sync::Arc};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use async_trait::async_trait;
use bytes::Bytes;
use datafusion::{
    catalog::{Session, TableProvider},
    common::{Statistics, project_schema, stats::Precision},
    error::DataFusionError,
    execution::SendableRecordBatchStream,
    logical_expr::{Expr, TableProviderFilterPushDown},
    physical_plan::{ExecutionPlan, stream::RecordBatchStreamAdapter},
};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use thalweg_connector_core::{
    error::Result,
    provider::{PlanScan, Provider},
    source::{OpenScan, SplitPosition, Subtask},
};
use thalweg_graph::{source::Split, table::TableDescriptor};
use thalweg_plan::{
    exec::{ConnectorScan, ConnectorSourceExec},
    locality,
};

use crate::predicate::Predicate;

/// What a query wants from a table.
#[derive(Debug)]
#[non_exhaustive]
pub struct ScanRequest<'a> {
    /// The table, with its secrets still encrypted.
    pub table: &'a TableDescriptor,
    /// All readable columns. The filter may name one that is not in `columns`.
    pub schema: &'a SchemaRef,
    /// The columns to read.
    pub columns: &'a SchemaRef,
    /// An `And` of the filters, which may be empty. The engine applies each filter again, unless
    /// [`ScanPlanner::is_exact`] says otherwise.
    pub filter: &'a Predicate,
    /// The number of rows after which each split may stop. A scan with a filter has none.
    pub limit: Option<usize>,
    /// The number of splits that can be read at once.
    pub parallelism: usize,
    /// Whether the job may be restored, and must then find the same splits with the same rows.
    pub is_streaming: bool,
}

/// How a scan is run.
#[derive(Debug, Default)]
pub struct ScanPlan {
    pub splits: Vec<Split>,
    /// The translated filter, which each reader finds in `ConnectorScan::taken`.
    pub filter: Bytes,
    /// An estimate of the table's rows.
    pub rows: Option<usize>,
}

/// Plans the scans of one table.
#[async_trait]
pub trait ScanPlanner: Debug + Send + Sync + 'static {
    /// Returns whether only the database may evaluate this filter on a table of `schema`. The plan must then
    /// return exactly the matching rows.
    fn is_exact(&self, _filter: &Predicate, _schema: &SchemaRef) -> bool {
        false
    }

    /// Returns how many partitions should process the rows of a scan's only split. See `RebalancedScans`.
    #[doc(hidden)]
    fn rebalanced_partitions(&self, _split: &Split) -> usize {
        1
    }

    /// Divides a scan into splits.
    async fn plan(&self, request: ScanRequest<'_>) -> Result<ScanPlan>;
}

/// Creates the provider of a table whose readable columns are `schema`.
pub fn provider(
    table: &TableDescriptor,
    schema: SchemaRef,
    planner: impl ScanPlanner,
) -> Arc<dyn TableProvider> {
    Arc::new(Provider(DatabaseTable { table: table.clone(), schema, planner: Box::new(planner) }))
}

/// Reads a request's splits one after another. `read` is called when a split's turn comes.
pub fn read_splits<S>(
    request: &OpenScan<'_>,
    read: impl FnMut(Split) -> S + Send + 'static,
) -> SendableRecordBatchStream
where
    S: Stream<Item = Result<RecordBatch>> + Send + 'static,
{
    let batches = stream::iter(request.splits.to_vec()).flat_map(read).map_err(DataFusionError::from);
    Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&request.schema), batches))
}

/// Returns the restored positions that a subtask reads: round-robin in the order of their names.
pub fn positions_of(subtask: Subtask, restored: &[SplitPosition]) -> Vec<&SplitPosition> {
    let mut sorted = Vec::from_iter(restored);
    sorted.sort_by(|a, b| a.split.cmp(&b.split));
    sorted.into_iter().skip(subtask.index as usize).step_by(subtask.parallelism as usize).collect()
}

#[derive(Debug)]
struct DatabaseTable {
    table: TableDescriptor,
    schema: SchemaRef,
    planner: Box<dyn ScanPlanner>,
}

impl PlanScan for DatabaseTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn pushdown(&self, filter: &Expr) -> TableProviderFilterPushDown {
        match Predicate::of(filter) {
            Some(filter) if self.planner.is_exact(&filter, &self.schema) => {
                TableProviderFilterPushDown::Exact
            }
            Some(_) => TableProviderFilterPushDown::Inexact,
            None => TableProviderFilterPushDown::Unsupported,
        }
    }

    async fn plan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let columns = project_schema(&self.schema, projection)?;
        let filter = Predicate::And(filters.iter().filter_map(Predicate::of).collect());
        // The database may return rows that the filter drops, so a limit there could leave too few.
        let limit = limit.filter(|_| filters.is_empty());
        let parallelism = session.config().target_partitions();
        let (table, schema) = (&self.table, &self.schema);
        let is_streaming = session.config().get_extension::<locality::BatchJob>().is_none();
        let request = ScanRequest {
            table,
            schema,
            columns: &columns,
            filter: &filter,
            limit,
            parallelism,
            is_streaming,
        };
        let plan = self.planner.plan(request).await?;
        let scan = ConnectorScan::new(table.clone(), projection.cloned(), limit);
        let scan = ConnectorScan { taken: plan.filter, ..scan };
        let num_rows = plan.rows.map_or(Precision::Absent, Precision::Inexact);
        let statistics = Statistics { num_rows, ..Statistics::new_unknown(&columns) };
        let assign = if is_streaming { assign_by_name } else { assign_by_size };
        let partitions_min = match &plan.splits[..] {
            [only] if limit.is_none() => self.planner.rebalanced_partitions(only),
            _ => 1,
        };
        let mut splits = assign(plan.splits, parallelism);
        splits.resize(splits.len().max(partitions_min), Vec::new());
        Ok(Arc::new(ConnectorSourceExec::new(scan, columns, splits).with_statistics(statistics)))
    }
}

/// Assigns a stream's splits as [`positions_of`] does. A subtask may restart alone, and must then get the splits
/// that it had, because the other subtasks go on reading theirs.
fn assign_by_name(splits: Vec<Split>, parallelism: usize) -> Vec<Vec<Split>> {
    let mut names: Vec<String> = splits.iter().map(|split| split.display.clone()).collect();
    names.sort_unstable();
    let count = parallelism.min(splits.len()).max(1);
    let mut partitions = vec![Vec::new(); count];
    for split in splits {
        let rank = names.partition_point(|name| *name < split.display);
        partitions[rank % count].push(split);
    }
    partitions
}

/// Gives each split to the partition with the fewest bytes so far. Splits of one size go round-robin. Splits
/// with hosts are grouped by host.
fn assign_by_size(splits: Vec<Split>, parallelism: usize) -> Vec<Vec<Split>> {
    if splits.iter().any(|split| !split.hosts.is_empty()) {
        let count = parallelism.min(splits.len());
        return locality::group(splits, count);
    }
    let mut partitions = vec![(0u64, Vec::new()); parallelism.min(splits.len()).max(1)];
    for split in splits {
        if let Some((bytes, partition)) = partitions.iter_mut().min_by_key(|(bytes, _)| *bytes) {
            *bytes = bytes.saturating_add(split.size_bytes.max(1));
            partition.push(split);
        }
    }
    partitions.into_iter().map(|(_, splits)| splits).collect()
}

#[cfg(test)]
mod tests {
    use datafusion::prelude::{SessionConfig, SessionContext};
    use thalweg_graph::table::TablePath;

    use super::*;

    /// Not in the order of their text.
    const NAMES: [&str; 5] = ["t[8]", "t[9]", "t[10]", "t[11]", "t[12]"];

    /// Plans a split for each name, on the host `a` or `b`.
    #[derive(Debug)]
    struct Regions;

    #[async_trait]
    impl ScanPlanner for Regions {
        async fn plan(&self, _request: ScanRequest<'_>) -> Result<ScanPlan> {
            let splits = NAMES.into_iter().zip(["a", "a", "b", "b", "b"]).map(|(name, host)| Split {
                display: name.to_owned(),
                descriptor: Bytes::new(),
                size_bytes: 1,
                hosts: vec![host.to_owned()],
            });
            Ok(ScanPlan { splits: splits.collect(), ..ScanPlan::default() })
        }
    }

    #[tokio::test]
    async fn a_subtask_that_restarts_alone_gets_the_splits_that_it_had() {
        let table = TableDescriptor {
            path: TablePath::of_files("t"),
            columns: Vec::new(),
            metadata: Vec::new(),
            partition_keys: Vec::new(),
            primary_key: Vec::new(),
            options: Default::default(),
        };
        let provider = provider(&table, Arc::new(arrow::datatypes::Schema::empty()), Regions);
        let state = SessionContext::new_with_config(SessionConfig::new().with_target_partitions(2)).state();
        let scan = provider.scan(&state, None, &[], None).await.unwrap();
        let planned = &scan.downcast_ref::<ConnectorSourceExec>().unwrap().splits;
        let checkpoint = NAMES.map(|name| SplitPosition { split: name.to_owned(), position: Bytes::new() });
        for (index, expected) in [(0, &["t[10]", "t[12]", "t[9]"][..]), (1, &["t[11]", "t[8]"][..])] {
            let mut names = Vec::from_iter(planned[index].iter().map(|split| split.display.as_str()));
            names.sort_unstable();
            assert_eq!(names, expected);
            let restored = positions_of(Subtask { index: index as u32, parallelism: 2 }, &checkpoint);
            assert_eq!(Vec::from_iter(restored.iter().map(|at| at.split.as_str())), expected);
        }
    }
}
