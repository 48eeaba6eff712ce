//! Removes the keys that DataFusion derives wrongly. It trusts them to drop a `DISTINCT`, a join, or the
//! grouping and sort keys that follow them.
//!
//! - `Unnest` repeats rows, but keeps the keys of its input.
//! - A key of one side of a join becomes a key of any aggregation that groups by it, whatever else that
//!   groups by.
//! - A cast has the name of its column, and so passes for a key even if it merges values.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::DataType,
    common::{
        Column, DFSchemaRef, Dependency, FunctionalDependence, FunctionalDependencies, Result,
        get_target_functional_dependencies,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{
        Aggregate, Cast, Expr, LogicalPlan, Projection, TryCast, utils::grouping_set_to_exprlist,
    },
    optimizer::{OptimizerConfig, OptimizerRule},
};

use crate::{
    bare_expr::unaliased,
    tree::{LogicalTree as _, Tree as _},
};

/// Runs before each rule that reads keys, because any rule that rebuilds a node restores the false ones.
#[derive(Debug)]
pub struct RemoveFalseKeys;

impl OptimizerRule for RemoveFalseKeys {
    fn name(&self) -> &str {
        "remove_false_keys"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        remove_false_keys(plan)
    }
}

/// Corrects the functional dependencies in the schemas of the whole plan.
pub fn remove_false_keys(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    // Rewriting copies the nodes that other plans share.
    let search = plan.visit_plans(|node| {
        let has_keys = !node.schema().functional_dependencies().is_empty();
        Ok(if has_keys { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    if search != TreeNodeRecursion::Stop {
        return Ok(Transformed::no(plan));
    }
    let mut is_changed = false;
    plan.rewrite_plans_up(|node| {
        let mut node = if is_changed { node.recompute_schema()? } else { node };
        if merges_values_of_a_key(&node) {
            node = node
                .map_children(|input| without_keys(input).map(Transformed::yes))?
                .data
                .recompute_schema()?;
            is_changed = true;
        }
        match &mut node {
            LogicalPlan::Unnest(unnest) if !unnest.input.schema().functional_dependencies().is_empty() => {
                unnest.schema = with_keys(&unnest.schema, Vec::new())?;
                is_changed = true;
            }
            LogicalPlan::Aggregate(aggregate) => {
                let groups = grouping_set_to_exprlist(&aggregate.group_expr)?;
                let claims = aggregate.schema.functional_dependencies();
                if !claims.iter().all(|claim| determines(&claim.source_indices, &groups, &aggregate.input)) {
                    aggregate.schema =
                        with_keys(&aggregate.schema, vec![whole_key(aggregate, groups.len())])?;
                    is_changed = true;
                }
            }
            _ => {}
        }
        Ok(Transformed::new_transformed(node, is_changed))
    })
}

/// Returns whether the node groups or sorts by an expression that only has the name of a key column.
fn merges_values_of_a_key(node: &LogicalPlan) -> bool {
    let (keys, input): (Vec<&Expr>, _) = match node {
        LogicalPlan::Aggregate(aggregate) => {
            (aggregate.group_expr.iter().collect(), aggregate.input.schema())
        }
        LogicalPlan::Sort(sort) => (sort.expr.iter().map(|key| &key.expr).collect(), sort.input.schema()),
        _ => return false,
    };
    let may_merge = |key: &&Expr| match unaliased(key) {
        Expr::Column(_) => false,
        // The other casts that merge values are function calls by now.
        Expr::Cast(Cast { field, .. }) | Expr::TryCast(TryCast { field, .. }) => {
            field.data_type().is_floating()
                || matches!(field.data_type(), DataType::Date32 | DataType::Boolean)
        }
        _ => true,
    };
    let mut sources = input.functional_dependencies().iter().flat_map(|key| &key.source_indices);
    sources.any(|&source| {
        let name = Column::from(input.qualified_field(source)).flat_name();
        keys.iter().copied().filter(may_merge).any(|key| key.schema_name().to_string() == name)
    })
}

fn without_keys(input: LogicalPlan) -> Result<LogicalPlan> {
    let schema = with_keys(input.schema(), Vec::new())?;
    Ok(LogicalPlan::Projection(Projection::new_from_schema(Arc::new(input), schema)))
}

/// Returns whether the grouping expressions at the positions `key` determine all the others.
fn determines(key: &[usize], groups: &[&Expr], input: &LogicalPlan) -> bool {
    if key.len() >= groups.len() {
        return true;
    }
    let names: Vec<String> =
        key.iter().filter_map(|at| groups.get(*at)).map(|group| group.schema_name().to_string()).collect();
    let determined = get_target_functional_dependencies(input.schema(), &names).unwrap_or_default();
    let is_determined = |column: &Column| {
        input.schema().maybe_index_of_column(column).is_some_and(|at| determined.contains(&at))
    };
    groups.iter().all(|group| group.column_refs().into_iter().all(is_determined))
}

/// Returns the key that consists of all `width` grouping expressions.
fn whole_key(aggregate: &Aggregate, width: usize) -> FunctionalDependence {
    let fields = aggregate.schema.fields();
    let is_nullable = fields.iter().take(width).any(|field| field.is_nullable());
    FunctionalDependence::new((0..width).collect(), (0..fields.len()).collect(), is_nullable)
        .with_mode(Dependency::Single)
}

fn with_keys(schema: &DFSchemaRef, keys: Vec<FunctionalDependence>) -> Result<DFSchemaRef> {
    schema.as_ref().clone().with_functional_dependencies(FunctionalDependencies::new(keys)).map(Arc::new)
}
