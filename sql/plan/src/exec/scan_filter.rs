//! What a batch task moves into a scan just before it runs. None of it is in an encoded plan.

use std::collections::BTreeMap;

use arrow::{
    array::{Array as _, AsArray as _, RecordBatch},
    buffer::BooleanBuffer,
};
use datafusion::{
    common::Result,
    physical_expr::PhysicalExprRef,
    physical_plan::metrics::{Count, ExecutionPlanMetricsSet, MetricBuilder},
};

/// The name of the metric that counts the rows which a scan has read and not returned.
pub const DROPPED_ROWS: &str = "dropped_rows";
/// The names of the metrics that count what statistics have ruled out. They are those of DataFusion's scan.
pub const SKIPPED_SPLITS: &str = "files_ranges_pruned_statistics";
pub const SKIPPED_GROUPS: &str = "row_groups_pruned_statistics";

/// A condition that a scan applies, in any order and also to values of rows that another one has dropped.
#[derive(Clone, Debug)]
pub struct Condition {
    pub expression: PhysicalExprRef,
    /// Whether the condition only saves later work, so that rows which fail it may be kept.
    pub is_optional: bool,
}

impl Condition {
    /// Returns for each row whether the condition is true.
    pub fn evaluate(&self, batch: &RecordBatch) -> Result<BooleanBuffer> {
        let outcome = self.expression.evaluate(batch)?.into_array(batch.num_rows())?;
        let Some(outcome) = outcome.as_boolean_opt() else {
            return Ok(BooleanBuffer::new_unset(batch.num_rows()));
        };
        Ok(outcome.nulls().map_or_else(|| outcome.values().clone(), |nulls| nulls.inner() & outcome.values()))
    }
}

impl PartialEq for Condition {
    fn eq(&self, other: &Self) -> bool {
        self.expression.eq(&other.expression) && self.is_optional == other.is_optional
    }
}

/// The rows and fields that a connector's scan leaves out, and its metrics.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ScanFilter {
    /// They find the table's columns by name, also those that the scan does not return.
    pub conditions: Vec<Condition>,
    /// The ROW columns of which only some fields are read, with those fields.
    pub read_fields: BTreeMap<String, Vec<String>>,
    pub dropped_rows: Count,
    pub skipped_splits: Count,
    pub skipped_groups: Count,
    pub fetched_bytes: Count,
}

impl Eq for ScanFilter {}

impl ScanFilter {
    /// Replaces the counters with new ones among a node's metrics.
    pub fn count_in(&mut self, metrics: &ExecutionPlanMetricsSet, partition: usize) {
        let counter = |name: &'static str| MetricBuilder::new(metrics).counter(name, partition);
        self.dropped_rows = counter(DROPPED_ROWS);
        self.skipped_splits = counter(SKIPPED_SPLITS);
        self.skipped_groups = counter(SKIPPED_GROUPS);
        self.fetched_bytes = counter("bytes_scanned");
    }
}
