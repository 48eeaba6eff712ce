//! Makes each filter copy only the columns, and the fields of rows, that are read afterwards.

use std::sync::Arc;

use datafusion::{
    error::Result,
    physical_expr::{PhysicalExprRef, expressions::Column},
};

use super::step::{Projection, Step};
use crate::expressions::is_path;

/// Returns steps with the same result. Projections that only pick columns and fields become part of the next.
pub fn narrow(steps: Vec<Step>) -> Result<Vec<Step>> {
    let mut reversed = Vec::with_capacity(steps.len());
    for mut step in steps.into_iter().rev() {
        match (&mut step, reversed.last_mut()) {
            (Step::Project(picks), Some(Step::Project(next)))
                if picks.exprs.iter().all(|expr| is_path(expr, &picks.input)) =>
            {
                next.rebase(|expr: &PhysicalExprRef| {
                    Ok(expr.downcast_ref::<Column>().map(|column| Arc::clone(&picks.exprs[column.index()])))
                })?;
                next.input = Arc::clone(&picks.input);
                continue;
            }
            (Step::Filter { kept, .. }, Some(Step::Project(next))) => {
                let input = Arc::clone(&kept.input);
                *kept = Projection::empty(Arc::clone(&input));
                next.rebase(|expr: &PhysicalExprRef| {
                    is_path(expr, &input).then(|| kept.find_or_add(expr)).transpose()
                })?;
                next.input = Arc::clone(&kept.schema);
            }
            _ => {}
        }
        reversed.push(step);
    }
    reversed.reverse();
    Ok(reversed)
}
