//! Sorts the maps by which a plan groups, partitions or removes duplicates, so that equal maps are one key.

use std::sync::Arc;

use datafusion::{
    common::{
        Column, DFSchema, NullEquality, Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        Distinct, Expr, ExprSchemable as _, LogicalPlan, Projection,
        expr::{InSubquery, SetComparison},
        expr_rewriter::NamePreserver,
        utils::{grouping_set_to_exprlist, merge_schema},
    },
};

use super::{
    map_order::{has_map, sort_maps},
    rewrite::wrap,
};
use crate::tree::{LogicalTree as _, Tree as _};

/// Rewrites a plan that is not analyzed yet. The analyzer then updates its schemas.
pub fn sort_map_keys(plan: LogicalPlan) -> Result<LogicalPlan> {
    let sorted = plan.rewrite_plans_up(|mut node| {
        let schema = merge_schema(&node.inputs());
        let is_changed = sort_operator_keys(&mut node, &schema)?;
        let names = NamePreserver::new(&node);
        let mut node = node.rewrite_expressions(|expr| {
            let name = names.save(&expr);
            let expr = expr.transform_up(|mut part| {
                let is_changed = sort_operands(&mut part, &schema)?;
                Ok(Transformed::new_transformed(part, is_changed))
            })?;
            Ok(expr.update_data(|expr| name.restore(expr)))
        })?;
        node.transformed |= is_changed;
        Ok(node)
    });
    sorted.data()
}

fn sort_operator_keys(node: &mut LogicalPlan, schema: &DFSchema) -> Result<bool> {
    match node {
        LogicalPlan::Distinct(Distinct::All(input)) => sort_columns(input, &|_| true),
        // Before optimization, only `EXCEPT` and `INTERSECT` match NULL with NULL.
        LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull => {
            Ok(sort_columns(&mut join.left, &|_| true)? | sort_columns(&mut join.right, &|_| true)?)
        }
        LogicalPlan::Join(join) => {
            Ok(sort_map_values(join.on.iter_mut().flat_map(|(left, right)| [left, right]), schema))
        }
        LogicalPlan::RecursiveQuery(query) if query.is_distinct => {
            Ok(sort_columns(&mut query.static_term, &|_| true)?
                | sort_columns(&mut query.recursive_term, &|_| true)?)
        }
        LogicalPlan::Aggregate(aggregate) => {
            // Columns are sorted in the input, because `GROUPING` finds its key by the expression.
            let keys = grouping_set_to_exprlist(&aggregate.group_expr)?;
            let is_key = |column: &Column| keys.iter().any(|key| key.try_as_col() == Some(column));
            let mut is_changed = sort_columns(&mut aggregate.input, &is_key)?;
            for key in &mut aggregate.group_expr {
                if key.try_as_col().is_none() && is_map(key, schema) {
                    let (relation, name) = key.qualified_name();
                    let mut value = std::mem::take(key).unalias();
                    wrap(&mut value, sort_maps());
                    *key = value.alias_qualified(relation, name);
                    is_changed = true;
                }
            }
            Ok(is_changed)
        }
        _ => Ok(false),
    }
}

fn sort_operands(expr: &mut Expr, schema: &DFSchema) -> Result<bool> {
    Ok(match expr {
        Expr::AggregateFunction(call) => {
            call.params.distinct && sort_map_values(&mut call.params.args, schema)
        }
        Expr::WindowFunction(call) => {
            let is_changed = call.params.distinct && sort_map_values(&mut call.params.args, schema);
            sort_map_values(&mut call.params.partition_by, schema) || is_changed
        }
        Expr::InSubquery(InSubquery { expr, subquery, .. })
        | Expr::SetComparison(SetComparison { expr, subquery, .. }) => {
            sort_map_values([&mut **expr], schema) | sort_columns(&mut subquery.subquery, &|_| true)?
        }
        _ => false,
    })
}

/// Sorts the maps within these values. Returns whether there are any.
pub fn sort_map_values<'a>(values: impl IntoIterator<Item = &'a mut Expr>, schema: &DFSchema) -> bool {
    let mut is_changed = false;
    for value in values.into_iter().filter(|value| is_map(value, schema)) {
        wrap(value, sort_maps());
        is_changed = true;
    }
    is_changed
}

fn sort_columns(input: &mut Arc<LogicalPlan>, is_key: &dyn Fn(&Column) -> bool) -> Result<bool> {
    // The maps of a `DISTINCT` are sorted already.
    if matches!(**input, LogicalPlan::Distinct(Distinct::All(_))) {
        return Ok(false);
    }
    let mut is_changed = false;
    let mut values = Vec::new();
    for (column, field) in input.schema().columns().into_iter().zip(input.schema().fields()) {
        let mut value = Expr::Column(column.clone());
        if has_map(field.data_type()) && is_key(&column) {
            wrap(&mut value, sort_maps());
            value = value.alias_qualified(column.relation, column.name);
            is_changed = true;
        }
        values.push(value);
    }
    if is_changed {
        *input = Arc::new(LogicalPlan::Projection(Projection::try_new(values, Arc::clone(input))?));
    }
    Ok(is_changed)
}

fn is_map(value: &Expr, schema: &DFSchema) -> bool {
    value.get_type(schema).is_ok_and(|found| has_map(&found))
}
