//! A Parquet scan that decides at run time whether to apply a join's runtime filters to individual rows.
//!
//! With row filtering, the reader decodes the key first and the other columns only for matching rows. That is
//! faster if few rows match and slower if many do. The number of keys is known once the join's build side is
//! complete, which is before the probe side is scanned. Without row filtering, the filters still prune row
//! groups and pages.

use std::{
    collections::HashSet,
    fmt,
    sync::{Arc, OnceLock},
};

use datafusion::{
    common::{Result, ScalarValue, Statistics, tree_node::TreeNodeRecursion},
    datasource::{
        physical_plan::{FileScanConfig, FileScanConfigBuilder, FileSource, ParquetSource},
        source::DataSourceExec,
    },
    execution::{SendableRecordBatchStream, TaskContext},
    logical_expr::Operator,
    physical_expr::{
        PhysicalExpr, conjunction,
        expressions::{BinaryExpr, CaseExpr, Column, DynamicFilterPhysicalExpr, InListExpr, Literal},
        split_conjunction,
    },
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties,
        statistics::{ChildStats, StatisticsArgs},
        stream::RecordBatchStreamAdapter,
    },
};
use futures::{TryStreamExt, stream};

use super::splits::Scan;
use crate::{estimate::value_range, fallible::may_fail};

/// Rows are filtered in the reader if a filter keeps at most this fraction of the key's value range. On
/// TPC-H, 0.1% (q17) or less (q18) halves the scan time, and 4% (q21) slows the scan down.
const SELECTIVITY_MAX: f64 = 0.02;

/// Wraps a Parquet scan and enables row filtering if a runtime filter turns out to be selective.
#[derive(Debug, Clone)]
pub struct RuntimeFilteredScanExec {
    scan: Arc<dyn ExecutionPlan>,
    /// The scan that actually runs. The first partition to start chooses for all, because they share the
    /// files.
    chosen: Arc<OnceLock<Arc<dyn ExecutionPlan>>>,
}

impl RuntimeFilteredScanExec {
    /// Wraps a scan that [`Self::fits`] accepts.
    pub fn new(scan: Arc<dyn ExecutionPlan>) -> Self {
        Self { scan, chosen: Arc::default() }
    }

    /// Returns whether the plan is a Parquet scan with a runtime filter.
    pub fn fits(plan: &Arc<dyn ExecutionPlan>) -> bool {
        let Some((_, source)) = parquet(plan) else { return false };
        source.filter().is_some_and(|predicate| {
            split_conjunction(&predicate)
                .into_iter()
                .any(|filter| filter.downcast_ref::<DynamicFilterPhysicalExpr>().is_some())
        })
    }
}

fn parquet(plan: &Arc<dyn ExecutionPlan>) -> Option<(&FileScanConfig, &ParquetSource)> {
    let Some(Scan::Files(config)) = Scan::of(plan) else { return None };
    Some((config, config.file_source().downcast_ref::<ParquetSource>()?))
}

/// Returns the scan with row filtering enabled, or `None` if no runtime filter is selective.
fn with_row_filters(scan: &Arc<dyn ExecutionPlan>) -> Option<Arc<dyn ExecutionPlan>> {
    let (config, source) = parquet(scan)?;
    let statistics = config.statistics();
    let (selective, others): (Vec<_>, Vec<_>) = split_conjunction(&source.filter()?)
        .into_iter()
        // These are left to the filter above, which has the conditions that guard them.
        .filter(|filter| !may_fail(filter, source.table_schema().table_schema()))
        .cloned()
        .partition(|filter| is_selective(filter, &statistics));
    if selective.is_empty() {
        return None;
    }
    // The reader evaluates predicates in order, so the selective ones go first.
    let source =
        source.with_predicate(conjunction(selective.into_iter().chain(others))).with_pushdown_filters(true);
    let config = FileScanConfigBuilder::from(config.clone()).with_source(Arc::new(source)).build();
    Some(DataSourceExec::from_data_source(config))
}

fn is_selective(filter: &Arc<dyn PhysicalExpr>, statistics: &Statistics) -> bool {
    let Some(filter) = filter.downcast_ref::<DynamicFilterPhysicalExpr>() else { return false };
    let Some((column, values)) = filter.current().ok().and_then(|filter| in_list_values(&filter)) else {
        return false;
    };
    let share = || {
        let known = statistics.column_statistics.get(column)?;
        Some(values.len() as f64 / value_range(known.min_value.get_value()?, known.max_value.get_value()?)?)
    };
    share().is_some_and(|share| share <= SELECTIVITY_MAX)
}

/// Finds an `IN` list in a runtime filter and returns its column index and distinct values. The list itself
/// has one entry per build row.
fn in_list_values(filter: &Arc<dyn PhysicalExpr>) -> Option<(usize, HashSet<ScalarValue>)> {
    if let Some(list) = filter.downcast_ref::<InListExpr>().filter(|list| !list.negated()) {
        let values = list.list().iter().map(|value| Some(value.downcast_ref::<Literal>()?.value().clone()));
        return Some((list.expr().downcast_ref::<Column>()?.index(), values.collect::<Option<_>>()?));
    }
    if let Some(both) = filter.downcast_ref::<BinaryExpr>().filter(|both| *both.op() == Operator::And) {
        let sides = [both.left(), both.right()];
        return sides.into_iter().filter_map(in_list_values).min_by_key(|(_, values)| values.len());
    }
    // A partitioned join's filter is a `CASE` with one branch per build partition.
    let branches =
        filter.downcast_ref::<CaseExpr>()?.when_then_expr().iter().map(|(_, then)| in_list_values(then));
    branches
        .collect::<Option<Vec<_>>>()?
        .into_iter()
        .reduce(|(column, a), (_, b)| (column, a.into_iter().chain(b).collect()))
}

impl DisplayAs for RuntimeFilteredScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RuntimeFilteredScanExec")
    }
}

impl ExecutionPlan for RuntimeFilteredScanExec {
    fn name(&self) -> &str {
        "RuntimeFilteredScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.scan.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.scan]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(Arc::new(Self::new(children.swap_remove(0))))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let Self { scan, chosen } = self.clone();
        // Decide on the first poll. By then the joins above have completed their build sides.
        let open = async move {
            chosen.get_or_init(|| with_row_filters(&scan).unwrap_or(scan)).execute(partition, context)
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), stream::once(open).try_flatten())))
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        _: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        Ok(Arc::clone(&inputs[0]))
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(partition)]
    }
}

#[cfg(test)]
mod tests {
    use datafusion::{
        arrow::datatypes::{DataType, Field, Schema},
        common::{ColumnStatistics, stats::Precision},
        physical_expr::expressions::{case, in_list, lit},
    };

    use super::*;

    /// Builds a join's runtime filter for these build keys, and judges it for a column with values 1 to 1000.
    fn is_selective_for_keys(keys: impl Iterator<Item = i64>) -> bool {
        let schema = Schema::new(vec![Field::new("k", DataType::Int64, false)]);
        let column: Arc<dyn PhysicalExpr> = Arc::new(Column::new("k", 0));
        let list = keys.map(lit).collect();
        let bound = Arc::new(BinaryExpr::new(Arc::clone(&column), Operator::LtEq, lit(1_000_i64)));
        let list = in_list(Arc::clone(&column), list, &false, &schema).unwrap();
        let both: Arc<dyn PhysicalExpr> = Arc::new(BinaryExpr::new(bound, Operator::And, list));
        let branches = vec![(lit(0_i64), Arc::clone(&both)), (lit(1_i64), both)];
        let filter = DynamicFilterPhysicalExpr::new(vec![column], lit(true));
        filter.update(case(Some(lit(0_i64)), branches, Some(lit(false))).unwrap()).unwrap();
        let statistics = Statistics {
            num_rows: Precision::Exact(5_000),
            total_byte_size: Precision::Absent,
            column_statistics: vec![ColumnStatistics {
                min_value: Precision::Exact(ScalarValue::Int64(Some(1))),
                max_value: Precision::Exact(ScalarValue::Int64(Some(1_000))),
                ..ColumnStatistics::new_unknown()
            }],
        };
        is_selective(&(Arc::new(filter) as _), &statistics)
    }

    #[test]
    fn only_a_short_key_list_is_selective() {
        assert!(is_selective_for_keys(1..=5));
        assert!(!is_selective_for_keys(1..=500));
    }

    #[test]
    fn duplicate_keys_count_once() {
        assert!(is_selective_for_keys((0..500).map(|row| row % 5 + 1)));
    }

    #[test]
    fn an_incomplete_filter_is_not_selective() {
        let column: Arc<dyn PhysicalExpr> = Arc::new(Column::new("k", 0));
        let filter: Arc<dyn PhysicalExpr> = Arc::new(DynamicFilterPhysicalExpr::new(vec![column], lit(true)));
        let schema = Schema::new(vec![Field::new("k", DataType::Int64, false)]);
        assert!(!is_selective(&filter, &Statistics::new_unknown(&schema)));
    }
}
