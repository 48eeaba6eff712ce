//! Cost-based ordering of inner equi-joins.
//!
//! DataFusion joins tables in query order and only swaps sides. This rule flattens a tree of inner hash joins
//! into a [`JoinGraph`], finds the cheapest tree ([`order`]) and rebuilds the plan. Row counts come from
//! statistics. A key without a distinct count is estimated by its value range.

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

use self::{join_graph::JoinGraph, sides::Estimated};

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
        Ok(ordered(&plan, config)?.plan)
    }

    fn name(&self) -> &str {
        "join_order"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn ordered(plan: &Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> Result<Estimated> {
    let plan = &read_columns::narrowed(plan)?;
    if let Some(mut graph) = JoinGraph::of(plan) {
        for relation in &mut graph.relations {
            *relation = ordered(relation, config)?.plan;
        }
        if let Some((tree, rows)) = order::cheapest(&graph) {
            return Ok(Estimated {
                plan: build::plan(&graph, &tree, &plan.schema(), config)?,
                rows: Some(rows),
            });
        }
    }
    let inputs =
        plan.children().into_iter().map(|child| ordered(child, config)).collect::<Result<Vec<_>>>()?;
    let children = inputs.iter().map(|input| Arc::clone(&input.plan)).collect();
    sides::on_smaller_side(replace_children_if_necessary(Arc::clone(plan), children)?, &inputs, config)
}

#[cfg(test)]
mod tests;
