//! Analyzes the right side of a lookup or temporal join: an `AsOf` table with the filters and projections
//! that the optimizer placed above it.

use std::sync::Arc;

use datafusion::{
    common::{
        Column, Result,
        tree_node::{Transformed, TreeNode as _},
    },
    logical_expr::{Expr, Extension, LogicalPlan, TableScan, utils::conjunction},
};

use super::{translate::internal, within_windows::placeholder};
use crate::{bare_expr::unaliased, error::PlanError, stream::WatermarkNode, versions::AsOf};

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
        let side = match plan {
            LogicalPlan::Extension(Extension { node }) => {
                let Some(as_of) = node.as_any().downcast_ref::<AsOf>() else { return Ok(None) };
                let projection = (0..as_of.input.schema().fields().len()).collect();
                Self { as_of, predicates: Vec::new(), projection }
            }
            LogicalPlan::SubqueryAlias(alias) => return Self::of(&alias.input),
            LogicalPlan::Filter(filter) => {
                let Some(mut side) = Self::of(&filter.input)? else { return Ok(None) };
                side.predicates.push(side.to_table_columns(&filter.predicate, &filter.input)?);
                side
            }
            LogicalPlan::Projection(projection) => {
                let Some(mut side) = Self::of(&projection.input)? else { return Ok(None) };
                let schema = projection.input.schema();
                let pick = |expr: &Expr| match unaliased(expr) {
                    Expr::Column(column) => {
                        schema.maybe_index_of_column(column).map(|at| side.projection[at])
                    }
                    _ => None,
                };
                let indices: Option<Vec<usize>> = projection.expr.iter().map(pick).collect();
                side.projection =
                    indices.ok_or_else(|| internal("unexpected computed column above a versioned table"))?;
                side
            }
            _ => return Ok(None),
        };
        Ok(Some(side))
    }

    /// Rewrites an expression over the output of `seen` to use the table's columns.
    pub fn to_table_columns(&self, expr: &Expr, seen: &LogicalPlan) -> Result<Expr, PlanError> {
        let table = self.as_of.input.schema();
        let moved = |expr: Expr| -> Result<Transformed<Expr>> {
            let Expr::Column(column) = &expr else { return Ok(Transformed::no(expr)) };
            let at = self.projection[seen.schema().index_of_column(column)?];
            Ok(Transformed::yes(Expr::Column(Column::from(table.qualified_field(at)))))
        };
        expr.clone().transform_up(moved).map(|moved| moved.data).map_err(PlanError::from)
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
