//! Cost-based ordering of inner equi-joins.
//!
//! DataFusion joins tables in query order and only swaps sides. This rule flattens a tree of inner hash joins
//! into a [`JoinGraph`], finds the cheapest tree ([`order`]) and rebuilds the plan. Row counts come from
//! statistics. A key without a distinct count is estimated by its value range.

mod build;
mod join_graph;
mod order;

use std::sync::Arc;

use datafusion::{
    common::Result,
    config::ConfigOptions,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{ExecutionPlan, execution_plan::replace_children_if_necessary},
};

use self::join_graph::JoinGraph;

/// Fewer relations leave nothing to reorder, and more make the search too slow.
const RELATIONS: std::ops::RangeInclusive<usize> = 3..=10;

/// Reorders inner joins. It runs after DataFusion's join selection, so it chooses build sides and partition
/// modes itself.
#[derive(Debug)]
pub struct JoinOrder;

impl PhysicalOptimizerRule for JoinOrder {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        ordered(&plan, config)
    }

    fn name(&self) -> &str {
        "join_order"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn ordered(plan: &Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
    if let Some(mut graph) = JoinGraph::of(plan).filter(|graph| RELATIONS.contains(&graph.relations.len())) {
        for relation in &mut graph.relations {
            *relation = ordered(relation, config)?;
        }
        if let Some(tree) = order::cheapest(&graph) {
            return build::plan(&graph, &tree, &plan.schema(), config);
        }
    }
    let children = plan.children().into_iter().map(|child| ordered(child, config));
    replace_children_if_necessary(Arc::clone(plan), children.collect::<Result<_>>()?)
}

#[cfg(test)]
mod tests;
