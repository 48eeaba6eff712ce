//! Builds the metrics that a task reports to the leader, from its own counters and DataFusion's operator
//! metrics.

use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use thalweg_files::filtered_scan::DROPPED_ROWS;
use thalweg_graph::TaskMetrics;
use thalweg_plan::exec::{ExchangeSourceExec, SKIPPED_ROWS};

use crate::counters::TaskCounters;

/// Returns the task's current totals.
pub fn sample(counters: &TaskCounters, plan: Option<&Arc<dyn ExecutionPlan>>) -> TaskMetrics {
    let (input_watermark_ms, watermark_ms, is_idle) = counters.event_time.get();
    let mut metrics = TaskMetrics {
        records_in: counters.records_in.get(),
        records_skipped: counters.records_skipped.get(),
        records_out: counters.records_out.get(),
        bytes_in: counters.bytes_in.get(),
        bytes_out: counters.bytes_out.get(),
        bytes_spilled: counters.bytes_spilled.get(),
        busy_ms: 0,
        backpressured_ms: counters.backpressured.get().as_millis() as u64,
        idle_ms: 0,
        records_late: counters.records_late.get(),
        records_ahead: counters.event_time.records_ahead.get(),
        input_watermark_ms,
        watermark_ms,
        is_idle,
        lookup_cache: counters.lookup_cache.get(),
        written: counters.written.get().copied(),
        iteration: *counters.iteration.lock(),
        backlog_rows: *counters.backlog_rows.lock(),
        change_log: counters.change_log.get().map(|metrics| *metrics.borrow()),
    };
    let mut operators_ns = 0;
    if let Some(plan) = plan {
        add_operators(plan, &mut metrics, &mut operators_ns);
    }
    // Both measures undercount. Timing the root's polls misses operators that spawn tasks, and DataFusion
    // misses operators without metrics.
    let computing_ms = counters.busy_ns.get().max(operators_ns) / 1_000_000;
    metrics.busy_ms = computing_ms + counters.sink_wait.get().as_millis() as u64;
    let alive_ms = counters.alive.get().as_millis() as u64;
    metrics.idle_ms = alive_ms.saturating_sub(metrics.busy_ms + metrics.backpressured_ms);
    metrics
}

fn add_operators(plan: &Arc<dyn ExecutionPlan>, metrics: &mut TaskMetrics, operators_ns: &mut u64) {
    let children = plan.children();
    if let Some(counted) = plan.metrics() {
        metrics.bytes_spilled += counted.spilled_bytes().unwrap_or(0) as u64;
        *operators_ns += counted.elapsed_compute().unwrap_or(0) as u64;
        if children.is_empty() && !plan.is::<ExchangeSourceExec>() {
            let sum = |name| counted.sum_by_name(name).map_or(0, |count| count.as_usize() as u64);
            metrics.records_in += counted.output_rows().unwrap_or(0) as u64 + sum(DROPPED_ROWS);
            metrics.records_skipped += sum(SKIPPED_ROWS);
            metrics.bytes_in += sum("bytes_scanned");
        }
    }
    for child in children {
        add_operators(child, metrics, operators_ns);
    }
}
