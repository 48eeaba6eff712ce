//! Replaces a union by its only input that has rows. DataFusion would match their columns by name.

use std::sync::Arc;

use datafusion::{
    common::{Result, tree_node::Transformed},
    logical_expr::{Expr, LogicalPlan, Projection},
    optimizer::{
        ApplyOrder, OptimizerConfig, OptimizerRule, propagate_empty_relation::PropagateEmptyRelation,
    },
};

/// Takes the place of DataFusion's `propagate_empty_relation`.
#[derive(Debug, Default)]
pub struct GuardedEmptyRelations(PropagateEmptyRelation);

impl OptimizerRule for GuardedEmptyRelations {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::Union(union) = &plan else { return self.0.rewrite(plan, config) };
        let is_empty = |input: &LogicalPlan| matches!(input, LogicalPlan::EmptyRelation(empty) if !empty.produce_one_row);
        let inputs: Vec<_> = union.inputs.iter().filter(|input| !is_empty(input)).collect();
        match inputs[..] {
            [only] if only.schema().columns() != union.schema.columns() => {
                let pairs = only.schema().columns().into_iter().zip(union.schema.columns());
                let columns =
                    pairs.map(|(from, to)| Expr::Column(from).alias_qualified(to.relation, to.name));
                let renamed = Projection::try_new_with_schema(
                    columns.collect(),
                    Arc::clone(only),
                    Arc::clone(&union.schema),
                )?;
                Ok(Transformed::yes(LogicalPlan::Projection(renamed)))
            }
            _ => self.0.rewrite(plan, config),
        }
    }
}
