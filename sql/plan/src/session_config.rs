//! The DataFusion configuration. The planner and the workers both use it, so that they have the same
//! functions and a worker can decode every plan.

use std::{
    any::Any,
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

use datafusion::{
    config::ConfigOptions,
    execution::{
        FunctionRegistry as _, SessionState, SessionStateBuilder, config::SessionConfig,
        memory_pool::MemoryLimit, runtime_env::RuntimeEnv,
    },
    optimizer::Analyzer,
};
use thalweg_graph::{
    Options,
    job_graph::has_legacy_plan,
    options::{self, MemorySize},
};

use crate::{
    functions::{self, declared::DeclaredTypes, zone::Zone},
    memory::{batch_rows, pool_bytes},
    rules,
    target::Target,
};

/// In embedded mode, a join shares its build side if that is smaller than this divided by the number of
/// threads. Sharing copies nothing and is cheaper than partitioning both sides, but the other threads wait
/// while one builds the table.
const EMBEDDED_COLLECT_BYTES: usize = 256 << 20;
/// A shared build side must also be expected to fit in this fraction of the memory. If it spills, each thread
/// reads all of it again.
const COLLECT_MEMORY_DIVISOR: u64 = 3;

/// Up to this many join keys reach the probe side's scan as an `IN` list. The scan estimates the filter's
/// selectivity from the list's length.
const RUNTIME_FILTER_VALUES_MAX: usize = 10_000;

/// The number of concurrent sorts assumed when sizing their reservations.
const CONCURRENT_SORTS: u64 = 8;

/// The extension through which the scans of one statement agree on a snapshot of an external system.
#[derive(Debug, Default)]
pub struct StatementSnapshots(Mutex<HashMap<String, Box<dyn Any + Send>>>);

impl StatementSnapshots {
    /// Returns the first snapshot that was offered under `key`.
    pub fn first<T: Any + Clone + Send>(&self, key: &str, offered: T) -> T {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let first = all.entry(key.to_owned()).or_insert_with(|| Box::new(offered.clone()));
        first.downcast_ref::<T>().cloned().unwrap_or(offered)
    }
}

/// Creates the session state in which a worker decodes and runs fragments.
pub fn session_state(options: &Options, runtime: Arc<RuntimeEnv>, threads: u32) -> SessionState {
    planning_state(options, runtime, Target::Embedded { threads })
}

/// Creates the session state in which a statement is planned for `target`.
pub fn planning_state(options: &Options, runtime: Arc<RuntimeEnv>, target: Target) -> SessionState {
    let memory_bytes = memory_bytes(options, &runtime, target);
    let is_legacy = has_legacy_plan(options);
    // A batch plan skips rules by name. If you extend one, update `PlanContents::needs` in `thalweg-sql`.
    let mut analyzer_rules = Analyzer::new().rules;
    analyzer_rules.insert(0, Arc::new(functions::window::RangeFrames { is_legacy }));
    analyzer_rules.insert(0, Arc::new(functions::operators::IntervalOrder));
    analyzer_rules.push(Arc::new(functions::operators::CheckedComparisons { is_legacy }));
    analyzer_rules.push(Arc::new(functions::conversion::CommonDecimals));
    analyzer_rules.push(Arc::new(functions::operators::CheckedProducts));
    analyzer_rules.push(Arc::new(functions::user::UserCalls { is_legacy }));
    analyzer_rules.push(Arc::new(functions::aggregate::LowerAggregates { is_legacy }));
    if functions::operators::OverflowChecks::apply_to(options) {
        analyzer_rules.push(Arc::new(functions::operators::OverflowChecks));
    }
    if !is_legacy {
        analyzer_rules.push(Arc::new(rules::FallibleOperands));
    }
    let builder = SessionStateBuilder::new()
        .with_config(session_config(options, target, memory_bytes))
        .with_runtime_env(runtime)
        .with_default_features()
        .with_expr_planners(functions::expr_planners())
        .with_analyzer_rules(analyzer_rules);
    let mut logical = rules::logical_rules();
    let mut physical = match target {
        Target::Embedded { .. } => rules::physical_rules(),
        Target::Cluster { .. } => rules::physical_rules_for_cutting(),
    };
    if !options.get(&options::OPTIMIZER_ENABLED).unwrap_or(true) {
        logical.retain(|rule| rules::REQUIRED.contains(&rule.name()));
        physical.retain(|rule| rules::REQUIRED.contains(&rule.name()));
    }
    let mut state = builder.with_optimizer_rules(logical).with_physical_optimizer_rules(physical).build();
    functions::register(&mut state).expect("registering the built-in functions cannot fail");
    if !is_legacy {
        let digits = Arc::new(functions::math::RoundingDigits);
        state.register_function_rewrite(digits).expect("a session state takes any rewrite");
    }
    // Fixes the value of `CURRENT_TIMESTAMP` and similar functions for this statement.
    let options = Arc::clone(state.config_options());
    state.execution_props_mut().mark_start_execution(options);
    state
}

fn session_config(options: &Options, target: Target, memory_bytes: u64) -> SessionConfig {
    let partitions = target.partitions();
    let mut config = SessionConfig::new()
        .with_extension(Arc::new(options.clone()))
        .with_extension(Arc::new(DeclaredTypes::default()))
        .with_target_partitions(partitions)
        .with_batch_size(batch_rows(memory_bytes, partitions as u64));
    let settings = config.options_mut();
    settings.sql_parser.enable_ident_normalization = false;
    settings.sql_parser.parse_float_as_decimal = true;
    settings.catalog.information_schema = false;
    settings.execution.time_zone = local_time_zone(options);
    // This rule moves `m['k']` below the projection that computes `m`, which causes a name clash.
    settings.optimizer.enable_leaf_expression_pushdown = false;
    // The filter of a query with only MIN and MAX ignores the calls that have no bound yet or take an
    // expression or a FILTER, and skips the row groups that those calls need.
    settings.optimizer.enable_aggregate_dynamic_filter_pushdown = false;
    // This reorders an aggregation's keys to match those of a join above, and then finds them by name. Of
    // `GROUP BY a.id, b.id`, it would return one key twice.
    settings.optimizer.top_down_join_key_reordering = false;
    // Simplification can make an expression look nullable, such as `COALESCE(b, TRUE)`. The check would then
    // refuse the plan wherever a schema above is not derived again.
    settings.execution.skip_physical_aggregate_schema_check = true;
    if let Ok(MemorySize(bytes)) = options.get(&options::BROADCAST_THRESHOLD) {
        settings.optimizer.hash_join_single_partition_threshold = bytes as usize;
    }
    settings.optimizer.hash_join_inlist_pushdown_max_distinct_values = RUNTIME_FILTER_VALUES_MAX;
    // Each partition of each sort reserves this amount up front.
    let sort_share = memory_bytes / (CONCURRENT_SORTS * target.partitions() as u64);
    let reserved = &mut settings.execution.sort_spill_reservation_bytes;
    *reserved = (*reserved).min(sort_share as usize);
    match target {
        Target::Cluster { .. } => disable_single_process_optimizations(settings),
        Target::Embedded { .. } => {
            let threshold = &mut settings.optimizer.hash_join_single_partition_threshold;
            let fits = usize::try_from(memory_bytes / COLLECT_MEMORY_DIVISOR).unwrap_or(usize::MAX);
            *threshold = (*threshold).max(fits.min(EMBEDDED_COLLECT_BYTES / target.partitions()));
        }
    }
    config
}

/// Returns the session time zone, in which `TIMESTAMP_LTZ` values are displayed.
pub fn session_zone(options: &Options) -> Zone {
    local_time_zone(options).as_deref().and_then(Zone::named).unwrap_or(Zone::UTC)
}

/// Returns the pool size of the process that will run the plan: this one, or a cluster worker.
fn memory_bytes(options: &Options, runtime: &RuntimeEnv, target: Target) -> u64 {
    match (target, runtime.memory_pool.memory_limit()) {
        (Target::Embedded { .. }, MemoryLimit::Finite(bytes)) => bytes as u64,
        (Target::Embedded { .. }, _) => u64::MAX,
        (Target::Cluster { .. }, _) => {
            options.get(&options::PROCESS_MEMORY).map_or(u64::MAX, |MemorySize(bytes)| pool_bytes(bytes))
        }
    }
}

/// Returns the configured time zone, falling back to the `TZ` environment variable.
fn local_time_zone(options: &Options) -> Option<String> {
    let named = options.get(&options::LOCAL_TIME_ZONE).ok().filter(|zone| zone != "default");
    named.or_else(|| std::env::var("TZ").ok()).filter(|zone| Zone::named(zone).is_some())
}

/// Disables optimizations that assume a single process: dynamic filters, scalar subqueries that all
/// partitions wait for, and round-robin repartitioning.
fn disable_single_process_optimizations(settings: &mut ConfigOptions) {
    settings.optimizer.enable_round_robin_repartition = false;
    settings.optimizer.enable_dynamic_filter_pushdown = false;
    settings.optimizer.enable_join_dynamic_filter_pushdown = false;
    settings.optimizer.enable_topk_dynamic_filter_pushdown = false;
    settings.optimizer.enable_physical_uncorrelated_scalar_subquery = false;
}
