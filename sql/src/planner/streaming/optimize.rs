//! Optimizes the logical plans of a streaming job. It uses the batch rules, except those that need bounded
//! input.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    execution::SessionState,
    logical_expr::{Expr, LogicalPlan, expr_rewriter::NamePreserver},
    optimizer::Optimizer,
};
use thalweg_graph::{Options, RuntimeMode, job_graph::has_legacy_plan, options};
use thalweg_plan::{
    functions::{operators::exact_comparisons, temporal::for_each_batch},
    rules,
    tree::{LogicalTree as _, Tree as _},
};

use super::source_reuse::SharedSources;
use crate::planner::{
    read_fields,
    shared_queries::{SharedQueries, SharedViews},
};

/// The optimizer rules that streaming skips. The first relies on ordered or bounded input. The second would
/// hide the keys by which Top-N and windows are recognized. The next two would change what stored state means.
/// The last needs an index on a join's filter.
const BATCH_ONLY: &[&str] = &[
    "push_down_limit",
    "canonical_floats",
    "sound_batch_simplifications",
    "exact_comparisons",
    "fallible_keys_into_filter",
];

/// The rules that streaming needs even if the optimizer is disabled. They move conditions to where interval
/// joins, window joins and Top-N are recognized.
const STREAMING_REQUIRED: &[&str] = &[
    "release_null_safe_keys",
    "eliminate_cross_join",
    "push_down_filter",
    "restore_null_safe_keys",
    "called_columns",
];

/// The rules that change the keys of a join or an aggregation from those that legacy state has.
const NEWER_THAN_LEGACY_STATE: &[&str] =
    &["remove_false_keys", "release_null_safe_keys", "restore_null_safe_keys"];

/// The rule that removes unused columns.
const PRUNING: &str = "optimize_projections";

/// The settings for optimizing one job's plans.
pub(super) struct Optimization<'a> {
    pub state: &'a SessionState,
    /// Disables column pruning, so that late rows can be reported with all their columns.
    pub whole_rows: bool,
    /// Whether consumers of a table share one scan even if their projections and filters differ.
    pub reuse_sources: bool,
    pub shared_views: SharedViews,
}

/// The optimized plans of one job.
pub(super) struct Optimized {
    pub plans: Vec<LogicalPlan>,
    /// The shared scans whose consumers have different filters.
    pub widened_scans: Vec<LogicalPlan>,
}

impl Optimization<'_> {
    /// Optimizes all plans of the job together, so that they can share scans.
    pub async fn optimize(&self, plans: Vec<LogicalPlan>) -> Result<Optimized> {
        let (mut plans, mut shared) =
            SharedQueries::extract(plans, RuntimeMode::Streaming, self.shared_views)?;
        if !self.reuse_sources {
            let plans = self.apply_to_all(plans, shared)?.into_iter().map(read_fields::push_into_scans);
            return Ok(Optimized { plans: plans.collect::<Result<_>>()?, widened_scans: Vec::new() });
        }
        let readers = plans.len();
        plans.append(&mut shared.plans);
        let (mut plans, mut tables) = SharedSources::mark(plans, self.state).await?;
        shared.plans = plans.split_off(readers);
        let plans = self.apply_to_all(plans, shared)?;
        let plans = tables.merge_scans(plans, |table| self.apply_rules(table))?;
        let plans = plans.into_iter().map(read_fields::push_into_scans).collect::<Result<_>>()?;
        let (plans, widened_scans) = tables.finish(plans)?;
        Ok(Optimized { plans, widened_scans })
    }

    fn apply_to_all(&self, plans: Vec<LogicalPlan>, mut shared: SharedQueries) -> Result<Vec<LogicalPlan>> {
        let plans = plans.into_iter().map(|plan| self.apply_rules(plan)).collect::<Result<Vec<_>>>()?;
        shared.optimize(&plans, self.state, &|plan| self.apply_rules(plan))?;
        plans.into_iter().map(|plan| shared.inline(plan)).collect()
    }

    fn applies(&self, rule: &str) -> bool {
        let given = self.state.config().get_extension::<Options>().unwrap_or_default();
        if NEWER_THAN_LEGACY_STATE.contains(&rule) && given.get(&options::LEGACY_STATE).unwrap_or_default() {
            return false;
        }
        if matches!(rule, "guard_fallible_keys" | "called_columns") && has_legacy_plan(&given) {
            return false;
        }
        let is_enabled = self.state.optimizers().iter().any(|enabled| enabled.name() == rule);
        let is_excluded = BATCH_ONLY.contains(&rule) || self.whole_rows && rule == PRUNING;
        STREAMING_REQUIRED.contains(&rule) || is_enabled && !is_excluded
    }

    fn apply_rules(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        // Plan scalar subqueries as joins, because their value can change.
        let mut state = self.state.clone();
        state.config_mut().options_mut().optimizer.enable_physical_uncorrelated_scalar_subquery = false;
        let analyzed = state.analyzer().execute_and_check(plan, state.config_options(), |_, _| {});
        let analyzed = analyzed.and_then(read_clock_for_each_batch)?;
        let mut rules = rules::logical_rules();
        rules.retain(|rule| self.applies(rule.name()));
        if has_legacy_plan(&state.config().get_extension::<Options>().unwrap_or_default())
            && let Some(rule) = rules.iter_mut().find(|rule| rule.name() == "push_down_filter")
        {
            *rule = Arc::new(rules::GuardedPushDownFilter::default());
        }
        let optimized = Optimizer::with_rules(rules).optimize(analyzed, &state, |_, _| {})?;
        let optimized = rules::canonical_operands(exact_comparisons(optimized)?.data)?;
        if !self.whole_rows {
            return Ok(optimized);
        }
        // A scalar subquery that became a join column is nullable. The pruning rule would normally refresh
        // the schemas above it.
        optimized.transform_up(|node| node.recompute_schema().map(Transformed::yes)).data()
    }
}

/// Makes `CURRENT_TIMESTAMP` and similar functions read the clock for each batch, instead of once at the
/// start of the query.
fn read_clock_for_each_batch(plan: LogicalPlan) -> Result<LogicalPlan> {
    let replace = |expr: Expr| {
        Ok(match for_each_batch(&expr) {
            Some(call) => Transformed::yes(call),
            None => Transformed::no(expr),
        })
    };
    let made = plan.rewrite_plans_up(|node| {
        let names = NamePreserver::new(&node);
        node.rewrite_expressions(|expr| {
            let name = names.save(&expr);
            Ok(expr.transform_up(replace)?.update_data(|expr| name.restore(expr)))
        })
    });
    made.data()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_named_rules_exist() {
        let rules = rules::logical_rules();
        for name in
            BATCH_ONLY.iter().chain(STREAMING_REQUIRED).chain(NEWER_THAN_LEGACY_STATE).chain([&PRUNING])
        {
            assert!(rules.iter().any(|rule| rule.name() == *name), "there is no rule {name}");
        }
    }
}
