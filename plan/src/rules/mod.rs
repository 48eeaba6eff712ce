//! The optimizer rules that this crate adds to DataFusion's, and the order in which they run.

mod filter_constants;
mod join_hints;
mod join_order;
mod partitionwise_union;
mod runtime_filters;
mod spillable_joins;
mod build_sides;
mod unmatched_build_rows;

use std::sync::Arc;

use datafusion::{
    optimizer::{Optimizer, OptimizerRule},
    physical_optimizer::{PhysicalOptimizerRule, optimizer::PhysicalOptimizer},
};

pub use build_sides::{holds_build_sides, without_build_sides};
pub use filter_constants::FilterConstants;
pub use join_hints::JoinHints;
pub use join_order::JoinOrder;
pub use partitionwise_union::PartitionwiseUnions;
pub use runtime_filters::{RuntimeFilters, add_runtime_filters};
pub use spillable_joins::SpillableJoins;
pub use unmatched_build_rows::{UnmatchedBuildRows, emits_unmatched_build_rows};

type Rule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

/// The logical and physical rules that still run if `table.optimizer.enabled` is false. Without them, a plan
/// has nodes that cannot be executed, stale schemas or inputs that are not partitioned as required.
pub(crate) const REQUIRED: &[&str] = &[
    "rewrite_set_comparison",
    "simplify_expressions",
    "replace_distinct_aggregate",
    "decorrelate_predicate_subquery",
    "scalar_subquery_to_join",
    "decorrelate_lateral_join",
    "extract_equijoin_predicate",
    "optimize_projections",
    "OutputRequirements",
    "join_selection",
    "join_hints",
    "spillable_joins",
    "partitionwise_unions",
    "unmatched_build_rows",
    "EnsureRequirements",
    "EnsureCooperative",
    "SanityCheckPlan",
];

/// Returns DataFusion's logical rules together with this crate's.
pub fn logical_rules() -> Vec<Arc<dyn OptimizerRule + Send + Sync>> {
    let mut rules = Optimizer::new().rules;
    rules.insert(0, Arc::new(FilterConstants));
    rules
}

/// Returns the physical rules for a plan that runs in one process.
pub fn physical_rules(spillable_joins: SpillableJoins) -> Vec<Rule> {
    let mut rules = PhysicalOptimizer::new().rules;
    let join_selection =
        rules.iter().position(|rule| rule.name() == "join_selection").unwrap_or(rules.len() - 1);
    let ours: [Rule; 3] = [Arc::new(JoinOrder), Arc::new(JoinHints), Arc::new(spillable_joins)];
    rules.splice(join_selection + 1..join_selection + 1, ours);
    rules.push(Arc::new(RuntimeFilters));
    rules
}

/// Returns [`physical_rules`] plus the rules that prepare a plan for splitting into distributed fragments.
pub fn physical_rules_for_cutting(spillable_joins: SpillableJoins) -> Vec<Rule> {
    let mut rules = physical_rules(spillable_joins);
    let before_requirements =
        rules.iter().position(|rule| rule.name() == "EnsureRequirements").unwrap_or(rules.len());
    let ours: [Rule; 2] = [Arc::new(PartitionwiseUnions), Arc::new(UnmatchedBuildRows)];
    rules.splice(before_requirements..before_requirements, ours);
    rules
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_required_rules_exist() {
        let logical = logical_rules();
        let physical =
            physical_rules_for_cutting(SpillableJoins { memory_bytes: 1 << 30, partitions_each: 1 });
        let names: Vec<&str> =
            logical.iter().map(|rule| rule.name()).chain(physical.iter().map(|rule| rule.name())).collect();
        for name in REQUIRED {
            assert!(names.contains(name), "there is no rule {name}");
        }
    }

    #[test]
    fn ours_run_before_distribution_is_decided() {
        let rules = physical_rules_for_cutting(SpillableJoins { memory_bytes: 1 << 30, partitions_each: 1 });
        let at = |name| rules.iter().position(|rule| rule.name() == name);
        assert!(at("EnsureRequirements").is_some());
        assert!(at("partitionwise_unions") < at("EnsureRequirements"));
        assert!(at("join_selection") < at("join_order"));
        assert!(at("join_order") < at("spillable_joins"));
        assert!(at("spillable_joins") < at("unmatched_build_rows"));
        assert_eq!(at("runtime_filters"), Some(rules.len() - 1));
    }
}
