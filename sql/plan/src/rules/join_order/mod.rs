//! Cost-based ordering of inner equi-joins.
//!
//! DataFusion joins tables in query order and only swaps sides. This rule flattens a tree of inner hash joins
//! into a [`JoinGraph`], finds the cheapest tree ([`order`]) and rebuilds the plan. Row counts come from
//! the [`Estimator`].

mod build;
mod join_graph;
mod order;
mod read_columns;
mod sides;

use std::sync::Arc;

use datafusion::{
    common::Result,
    config::ConfigOptions,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{ExecutionPlan, execution_plan::replace_children_if_necessary},
};

use self::join_graph::JoinGraph;
use super::cardinality::Estimator;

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
        ordered(&plan, &mut Estimator::default(), config)
    }

    fn name(&self) -> &str {
        "join_order"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn ordered(
    plan: &Arc<dyn ExecutionPlan>,
    estimator: &mut Estimator,
    config: &ConfigOptions,
) -> Result<Arc<dyn ExecutionPlan>> {
    let plan = &read_columns::narrowed(plan)?;
    // Ordering changes no row count, so it is known beforehand whether the relations will have one.
    if let Some(mut graph) = JoinGraph::of(plan)
        && graph.relations.iter().all(|relation| estimator.of(relation).is_some())
    {
        for relation in &mut graph.relations {
            *relation = ordered(relation, estimator, config)?;
        }
        if let Some(tree) = order::cheapest(&graph, estimator) {
            return build::plan(&graph, &tree, &plan.schema(), config);
        }
    }
    let inputs =
        plan.children().into_iter().map(|input| ordered(input, estimator, config)).collect::<Result<_>>()?;
    sides::on_smaller_side(replace_children_if_necessary(Arc::clone(plan), inputs)?, estimator, config)
}

#[cfg(test)]
mod tests;
