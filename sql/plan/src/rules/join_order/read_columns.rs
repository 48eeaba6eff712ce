//! Tells a join tree which of its columns a computation above it reads. The logical optimizer leaves the last
//! join's keys in its output, and a new order would carry them through every join.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    physical_expr::{PhysicalExprRef, expressions::Column, utils::collect_columns},
    physical_plan::{ExecutionPlan, projection::ProjectionExec},
};

use super::join_graph::JoinGraph;
use crate::tree::Tree as _;

/// If `plan` computes columns from some of a join tree's, puts a selection of those below it.
pub fn narrowed(plan: &Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let computes = |projection: &&ProjectionExec| {
        projection.expr().iter().any(|column| !column.expr.is::<Column>())
            && JoinGraph::of(projection.input()).is_some()
    };
    let Some(projection) = plan.downcast_ref().filter(computes) else { return Ok(Arc::clone(plan)) };
    let mut read: Vec<Column> =
        projection.expr().iter().flat_map(|column| collect_columns(&column.expr)).collect();
    read.sort_by_key(Column::index);
    read.dedup_by_key(|column| column.index());
    let selected =
        read.iter().map(|column| (Arc::new(column.clone()) as PhysicalExprRef, column.name().to_owned()));
    let selection = Arc::new(ProjectionExec::try_new(selected, Arc::clone(projection.input()))?);
    let columns = projection.projection_expr().clone().try_map_exprs(|expr| rebased(expr, &read))?;
    let narrowed = ProjectionExec::try_new(columns.iter().cloned(), selection)?;
    // A projection can have metadata that its expressions do not give.
    Ok(if narrowed.schema() == plan.schema() { Arc::new(narrowed) } else { Arc::clone(plan) })
}

fn rebased(expr: PhysicalExprRef, read: &[Column]) -> Result<PhysicalExprRef> {
    expr.transform_up(|part| {
        let Some(column) = part.downcast_ref::<Column>() else { return Ok(Transformed::no(part)) };
        let index = read.partition_point(|known| known.index() < column.index());
        Ok(Transformed::yes(Arc::new(Column::new(column.name(), index)) as _))
    })
    .data()
}
