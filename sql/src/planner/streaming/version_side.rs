//! Analyzes the right side of a lookup or temporal join: an `AsOf` table with the filters and projections
//! that the optimizer placed above it.

use std::sync::Arc;

use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _},
    logical_expr::{Expr, Extension, LogicalPlan, TableScan, utils::conjunction},
};
use thalweg_plan::{bare_expr::unaliased, stream::WatermarkNode, tree::Tree as _, versions::AsOf};

use super::{translate::internal, within_windows::placeholder};
use crate::error::PlanError;

/// The right side of a `FOR SYSTEM_TIME AS OF` join.
pub(super) struct VersionSide<'a> {
    pub as_of: &'a AsOf,
    /// Filters on the matched row, over the table's columns.
    pub predicates: Vec<Expr>,
    /// Indices of the table columns that the join sees.
    pub projection: Vec<usize>,
}

impl<'a> VersionSide<'a> {
    /// Returns `None` unless `plan` is an `AsOf` node below only filters, projections and aliases.
    pub fn of(plan: &'a LogicalPlan) -> Result<Option<Self>, PlanError> {
        let Some(as_of) = as_of_below(plan) else { return Ok(None) };
        let mut side = Self { as_of, predicates: Vec::new(), projection: Vec::new() };
        for column in plan.schema().columns() {
            let Expr::Column(column) = side.to_table_columns(&Expr::Column(column), plan)? else {
                return Err(internal("unexpected computed column above a versioned table"));
            };
            side.projection.push(as_of.input.schema().index_of_column(&column)?);
        }
        for node in down_to_table(plan) {
            if let LogicalPlan::Filter(filter) = node {
                side.predicates.insert(0, side.to_table_columns(&filter.predicate, node)?);
            }
        }
        Ok(Some(side))
    }

    /// Rewrites an expression over the output of `seen` to use the table's columns. That includes the common
    /// subexpressions that the optimizer has taken out of a filter.
    pub fn to_table_columns(&self, expr: &Expr, seen: &LogicalPlan) -> Result<Expr, PlanError> {
        let moved = down_to_table(seen).try_fold(expr.clone(), |expr, node| {
            expr.transform_up(|part| {
                let Expr::Column(column) = &part else { return Ok(Transformed::no(part)) };
                let at = node.schema().index_of_column(column)?;
                let input = input_of(node).unwrap_or(&self.as_of.input);
                Ok(Transformed::yes(match node {
                    LogicalPlan::Projection(projection) => unaliased(&projection.expr[at]).clone(),
                    _ => Expr::Column(input.schema().qualified_field(at).into()),
                }))
            })
            .data()
        });
        Ok(moved?)
    }

    /// Returns the conjunction of all filters.
    pub fn predicate(&self) -> Option<Expr> {
        conjunction(self.predicates.iter().cloned())
    }

    /// Splits the plan into its table scan and the filters and projections above it, which get a placeholder
    /// input. Returns `None` for any other shape.
    pub fn scan(plan: &LogicalPlan) -> Option<(&TableScan, Arc<LogicalPlan>)> {
        let with = |plan: &LogicalPlan, input: Arc<LogicalPlan>| {
            plan.with_new_exprs(plan.expressions(), vec![input.as_ref().clone()]).ok().map(Arc::new)
        };
        match plan {
            LogicalPlan::TableScan(scan) => Some((scan, placeholder(&scan.projected_schema))),
            LogicalPlan::Extension(Extension { node }) => {
                let below = match node.as_any().downcast_ref::<WatermarkNode>() {
                    Some(watermark) => &watermark.input,
                    None => &node.as_any().downcast_ref::<AsOf>()?.input,
                };
                Self::scan(below)
            }
            LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => {
                let (scan, below) = Self::scan(plan.inputs().first()?)?;
                Some((scan, with(plan, below)?))
            }
            _ => None,
        }
    }
}

fn as_of_below(plan: &LogicalPlan) -> Option<&AsOf> {
    let LogicalPlan::Extension(Extension { node }) = down_to_table(plan).last()? else { return None };
    node.as_any().downcast_ref()
}

/// Yields the filters, projections and aliases at the top of the plan, and then the node below them.
fn down_to_table(plan: &LogicalPlan) -> impl Iterator<Item = &LogicalPlan> {
    std::iter::successors(Some(plan), |node| input_of(node))
}

fn input_of(node: &LogicalPlan) -> Option<&LogicalPlan> {
    match node {
        LogicalPlan::Filter(_) | LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) => {
            node.inputs().pop()
        }
        _ => None,
    }
}
