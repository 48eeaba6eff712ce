//! Wraps each operator of a plan for `EXPLAIN ANALYZE`. The wrapper counts the operator's rows and CPU time, and
//! gives it a memory pool that notes its peak. Other plans have no wrappers.
//!
//! An operator's inputs may thus be wrappers. It must not look at their type when it starts, or keep an input
//! of its own.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::Poll,
};

use datafusion::{
    common::tree_node::TreeNodeRecursion,
    error::Result,
    execution::{
        SendableRecordBatchStream, TaskContext,
        memory_pool::{MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation},
        runtime_env::RuntimeEnv,
    },
    physical_expr::PhysicalExprRef,
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties,
        coop::CooperativeExec,
        metrics::{MetricValue, MetricsSet},
        replace_children_if_necessary,
        stream::RecordBatchStreamAdapter,
    },
};
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use thalweg_files::filtered_scan::{DROPPED_ROWS, SKIPPED_GROUPS, SKIPPED_SPLITS};
use thalweg_graph::profile::{Count, OperatorProfile};
use thalweg_plan::exec::SKIPPED_ROWS;

use super::{details::source_below, node::Plan};
use crate::{counters::Counter, cpu_time};

/// The metrics of scans that are shown: each with its name in `EXPLAIN ANALYZE`, and whether it counts bytes.
const SCAN_METRICS: [(&str, &str, bool); 5] = [
    ("bytes_scanned", "read", true),
    (SKIPPED_SPLITS, "splits skipped", false),
    (SKIPPED_GROUPS, "row groups skipped", false),
    (DROPPED_ROWS, "rows filtered out", false),
    (SKIPPED_ROWS, "malformed rows skipped", false),
];

/// Returns the plan with a wrapper around each operator.
pub fn measure(mut node: Plan) -> Result<Plan> {
    cpu_time::follow_spawned_tasks();
    if source_below(&node).is_none() {
        let inputs = node.children().into_iter().cloned().map(measure).collect::<Result<_>>()?;
        node = replace_children_if_necessary(node, inputs)?;
    }
    Ok(if is_hidden(&node) { node } else { Arc::new(Measured { operator: node, meters: Arc::default() }) })
}

/// Returns whether the node only passes batches on, and is not shown.
pub fn is_hidden(node: &Plan) -> bool {
    node.is::<CooperativeExec>()
}

/// Returns the node without its wrapper.
pub fn unwrapped(node: &Plan) -> &Plan {
    node.downcast_ref::<Measured>().map_or(node, |measured| &measured.operator)
}

/// Returns what a wrapper has measured so far, with an empty line.
pub fn figures(node: &Plan) -> OperatorProfile {
    let Some(Measured { operator, meters }) = node.downcast_ref() else { return OperatorProfile::default() };
    let metrics = source_below(operator).unwrap_or(operator).metrics().unwrap_or_default();
    let count = |(metric, name, is_bytes): (&str, &str, bool)| {
        Some(Count { name: name.to_owned(), value: sum(&metrics, metric)? as u64, is_bytes })
    };
    OperatorProfile {
        line: String::new(),
        rows: meters.rows.lock().values().copied().collect(),
        cpu_ns: meters.cpu_ns.get(),
        memory_bytes: meters.peak_bytes.get(),
        spilled_bytes: metrics.spilled_bytes().unwrap_or(0) as u64,
        counts: SCAN_METRICS.into_iter().filter_map(count).collect(),
    }
}

fn sum(metrics: &MetricsSet, name: &str) -> Option<usize> {
    let values = metrics.iter().map(|metric| metric.value()).filter(|value| value.name() == name);
    let number = |value: &MetricValue| match value {
        MetricValue::PruningMetrics { pruning_metrics, .. } => pruning_metrics.pruned(),
        other => other.as_usize(),
    };
    values.map(number).reduce(usize::saturating_add)
}

#[derive(Debug)]
struct Measured {
    operator: Plan,
    meters: Arc<Meters>,
}

#[derive(Debug, Default)]
struct Meters {
    /// By partition.
    rows: Mutex<BTreeMap<usize, u64>>,
    cpu_ns: Arc<Counter>,
    reserved_bytes: AtomicUsize,
    peak_bytes: Counter,
}

impl Measured {
    /// Returns the context with this operator's pool, in place of the pool of the operator above.
    fn own_context(&self, context: &TaskContext) -> Arc<TaskContext> {
        let pool = context.memory_pool();
        let pool = Arc::clone(pool.downcast_ref::<MeteredPool>().map_or(pool, |above| &above.pool));
        let mut runtime = RuntimeEnv::clone(&context.runtime_env());
        runtime.memory_pool = Arc::new(MeteredPool { pool, meters: Arc::clone(&self.meters) });
        Arc::new(TaskContext::new(
            context.task_id(),
            context.session_id(),
            context.session_config().clone(),
            context.scalar_functions().clone(),
            context.higher_order_functions().clone(),
            context.aggregate_functions().clone(),
            context.window_functions().clone(),
            Arc::new(runtime),
        ))
    }
}

impl DisplayAs for Measured {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for Measured {
    fn name(&self) -> &str {
        "Measured"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.operator.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.operator]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&PhysicalExprRef) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        Ok(Arc::new(Self { operator: children.swap_remove(0), meters: Arc::clone(&self.meters) }))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let meters = Arc::clone(&self.meters);
        meters.rows.lock().entry(partition).or_default();
        // No operator pays for being measured.
        let context = cpu_time::charge(Some(&Arc::default()), || self.own_context(&context));
        let open = || self.operator.execute(partition, context);
        let mut batches = cpu_time::charge(Some(&meters.cpu_ns), open)?;
        let counted = stream::poll_fn(move |context| {
            let polled = cpu_time::charge(Some(&meters.cpu_ns), || batches.poll_next_unpin(context));
            if let Poll::Ready(Some(Ok(batch))) = &polled {
                *meters.rows.lock().entry(partition).or_default() += batch.num_rows() as u64;
            }
            polled
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), counted)))
    }
}

/// The worker's pool, as one operator uses it.
#[derive(Debug)]
struct MeteredPool {
    pool: Arc<dyn MemoryPool>,
    meters: Arc<Meters>,
}

impl MeteredPool {
    fn note_growth(&self, bytes: usize) {
        self.meters
            .peak_bytes
            .raise_to((self.meters.reserved_bytes.fetch_add(bytes, Relaxed) + bytes) as u64);
    }
}

impl MemoryPool for MeteredPool {
    fn name(&self) -> &str {
        self.pool.name()
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.pool.register(consumer);
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.pool.unregister(consumer);
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        self.pool.grow(reservation, additional);
        self.note_growth(additional);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        self.meters.reserved_bytes.fetch_sub(shrink, Relaxed);
        self.pool.shrink(reservation, shrink);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> Result<()> {
        self.pool.try_grow(reservation, additional).inspect(|()| self.note_growth(additional))
    }

    fn reserved(&self) -> usize {
        self.pool.reserved()
    }

    fn memory_limit(&self) -> MemoryLimit {
        self.pool.memory_limit()
    }
}

impl fmt::Display for MeteredPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.pool, f)
    }
}
