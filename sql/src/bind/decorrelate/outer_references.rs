//! Finds and renames the outer references that lead out of a plan, including those in its subqueries.

use std::sync::Arc;

use datafusion::{
    common::{
        Column, DFSchema, DFSchemaRef, ExprSchema as _, Result, Spans,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    logical_expr::{Expr, LogicalPlan, Subquery, expr_rewriter::NamePreserver},
};
use thalweg_plan::tree::{LogicalTree as _, Tree as _};

type Rename<'a> = dyn FnMut(&Column) -> Option<Column> + 'a;

/// Returns the outer columns that the plan reads.
pub fn of(plan: &LogicalPlan) -> Result<Vec<Column>> {
    let mut found = Vec::new();
    // Renaming copies the plan, and most plans have no outer reference.
    let search = plan.visit_plans(|node| {
        node.visit_expressions(|expr| {
            Ok(if expr.contains_outer() { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
        })
    })?;
    if search != TreeNodeRecursion::Stop {
        return Ok(found);
    }
    rename(plan.clone(), &mut |column| {
        if !found.contains(column) {
            found.push(column.clone());
        }
        None
    })?;
    Ok(found)
}

/// Replaces the outer columns for which `rename` returns another.
pub fn rename(plan: LogicalPlan, rename: &mut Rename<'_>) -> Result<LogicalPlan> {
    Ok(rename_unbound(plan, &[], rename)?.data)
}

/// `bound` has the columns that nested subqueries read from within the plan.
fn rename_unbound(
    plan: LogicalPlan,
    bound: &[DFSchemaRef],
    rename: &mut Rename<'_>,
) -> Result<Transformed<LogicalPlan>> {
    let plan = map_expressions(plan, |expr| {
        if let Expr::OuterReferenceColumn(field, column) = &expr
            && !bound.iter().any(|schema| schema.has_column(column))
            && let Some(renamed) = rename(column)
        {
            return Ok(Transformed::yes(Expr::OuterReferenceColumn(Arc::clone(field), renamed)));
        }
        Ok(Transformed::no(expr))
    })?;
    // A lateral input sees the inputs before it, and a subquery in an expression sees all of them.
    let mut visible = bound.to_vec();
    let plan = plan.data.map_children(|input| {
        let schema = Arc::clone(input.schema());
        let bound = if is_lateral(&input) { &visible } else { bound };
        let input = rename_unbound(input, bound, rename);
        visible.push(schema);
        input
    })?;
    let mut plan = plan.data.rewrite_subqueries(|subquery| rename_unbound(subquery, &visible, rename))?.data;
    if let LogicalPlan::Subquery(subquery) = &mut plan {
        subquery.outer_ref_columns = subquery.subquery.all_out_ref_exprs();
    }
    Ok(Transformed::yes(plan))
}

/// Returns whether an input of a join is a `LATERAL` subquery.
pub fn is_lateral(input: &LogicalPlan) -> bool {
    match input {
        LogicalPlan::SubqueryAlias(alias) => matches!(*alias.input, LogicalPlan::Subquery(_)),
        other => matches!(other, LogicalPlan::Subquery(_)),
    }
}

/// Marks a `LATERAL` subquery that has outer references only in its own subqueries, which DataFusion misses.
pub fn mark_lateral(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_missed = matches!(plan, LogicalPlan::SubqueryAlias(_)) && plan.all_out_ref_exprs().is_empty();
    if !is_missed || of(&plan)?.is_empty() {
        return Ok(plan);
    }
    let marked = plan.map_children(|rows| {
        let subquery =
            Subquery { subquery: Arc::new(rows), outer_ref_columns: Vec::new(), spans: Spans::new() };
        Ok(Transformed::yes(LogicalPlan::Subquery(subquery)))
    });
    marked.data()
}

/// Turns the columns of `expr` into references from within a subquery.
pub fn as_outer(expr: Expr, schema: &DFSchema) -> Result<Expr> {
    let outer = expr.transform_up(|expr| match expr {
        Expr::Column(column) => {
            let field = Arc::clone(schema.field_from_column(&column)?);
            Ok(Transformed::yes(Expr::OuterReferenceColumn(field, column)))
        }
        other => Ok(Transformed::no(other)),
    });
    outer.data()
}

/// Applies `rewrite` to every part of the node's expressions, bottom-up, and keeps their output names.
pub fn map_expressions(
    node: LogicalPlan,
    mut rewrite: impl FnMut(Expr) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let names = NamePreserver::new(&node);
    let has_names = !matches!(node, LogicalPlan::Sort(_));
    node.rewrite_expressions(|expr| {
        let name = names.save(&expr);
        let expr = expr.transform_up(&mut rewrite)?;
        Ok(if expr.transformed && has_names { expr.update_data(|expr| name.restore(expr)) } else { expr })
    })
}
