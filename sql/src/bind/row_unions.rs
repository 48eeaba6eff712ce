//! Makes set operations pair the fields of rows by position. DataFusion would pair those of `ROW<a, b>` and
//! `ROW<b, a>` by name.

use std::sync::Arc;

use datafusion::{
    common::{
        DFSchema, NullEquality, Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder},
};
use thalweg_plan::{
    functions::collection::with_names_of,
    tree::{LogicalTree as _, Tree as _},
};

use crate::error::PlanError;

/// Gives the rows of each input of a set operation the field names of its first input.
pub fn align(plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
    let aligned = plan.rewrite_plans_up(|node| {
        let first = match &node {
            LogicalPlan::Union(union) => Arc::clone(&union.schema),
            LogicalPlan::RecursiveQuery(query) => Arc::clone(query.static_term.schema()),
            // At this stage, only the joins of `INTERSECT` and `EXCEPT` match NULLs.
            LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull => {
                Arc::clone(join.left.schema())
            }
            _ => return Ok(Transformed::no(node)),
        };
        node.map_children(|input| renamed(input, &first))
    });
    Ok(aligned.data()?)
}

fn renamed(input: LogicalPlan, model: &DFSchema) -> Result<Transformed<LogicalPlan>> {
    let mut columns = Vec::new();
    for ((qualifier, field), model) in input.schema().iter().zip(model.fields()) {
        let column = Expr::Column((qualifier, field).into());
        columns.push(match with_names_of(column, field.data_type(), model.data_type())? {
            same @ Expr::Column(_) => same,
            renamed => renamed.alias_qualified(qualifier.cloned(), field.name()),
        });
    }
    if columns.iter().all(|column| matches!(column, Expr::Column(_))) {
        return Ok(Transformed::no(input));
    }
    LogicalPlanBuilder::from(input).project(columns)?.build().map(Transformed::yes)
}
