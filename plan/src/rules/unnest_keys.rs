//! Stops DataFusion from treating a key of the input of `Unnest` as a key of its output.
//!
//! `Unnest` repeats rows but copies the functional dependencies of its input. After `GROUP BY k` and `UNNEST`,
//! the optimizer would drop a `DISTINCT k`, or every grouping and sort key that follows `k`.

use std::sync::Arc;

use datafusion::{
    common::{FunctionalDependencies, Result, tree_node::Transformed},
    logical_expr::LogicalPlan,
    optimizer::{OptimizerConfig, OptimizerRule},
};

use super::LogicalRule;

/// The DataFusion rules that rely on functional dependencies.
const READERS: [&str; 4] =
    ["replace_distinct_aggregate", "eliminate_join", "eliminate_duplicated_expr", "optimize_projections"];

/// Clears the false dependencies before each rule that reads them. Once is not enough, because any rule that
/// rebuilds the node restores them.
pub fn guard(rules: Vec<LogicalRule>) -> Vec<LogicalRule> {
    let guarded = rules.into_iter().flat_map(|rule| {
        let guard = READERS.contains(&rule.name()).then(|| Arc::new(UnnestKeys) as LogicalRule);
        guard.into_iter().chain([rule])
    });
    guarded.collect()
}

#[derive(Debug)]
struct UnnestKeys;

impl OptimizerRule for UnnestKeys {
    fn name(&self) -> &str {
        "unnest_keys"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let mut is_changed = false;
        plan.transform_up_with_subqueries(|node| match node {
            LogicalPlan::Unnest(mut unnest) => {
                is_changed |= !unnest.input.schema().functional_dependencies().is_empty();
                let schema = Arc::unwrap_or_clone(unnest.schema);
                unnest.schema =
                    Arc::new(schema.with_functional_dependencies(FunctionalDependencies::empty())?);
                Ok(Transformed::new_transformed(LogicalPlan::Unnest(unnest), is_changed))
            }
            node if is_changed => node.recompute_schema().map(Transformed::yes),
            node => Ok(Transformed::no(node)),
        })
    }
}
