//! Computes a function once if both a filter and the projections after it call it, as in
//! `SELECT f(x) FROM t WHERE f(x) IS NOT NULL`.

use std::sync::Arc;

use datafusion::{
    error::Result,
    physical_expr::{
        PhysicalExprRef, ScalarFunctionExpr,
        expressions::{BinaryExpr, CaseExpr, Column},
        utils::collect_columns,
    },
    physical_expr_common::physical_expr::is_volatile,
};
use thalweg_plan::tree::Tree as _;

use super::step::{Projection, Step, replaced};
use crate::expressions::is_path;

/// Returns steps with the same result, in which such calls are columns of a projection before their filter.
pub fn share(mut steps: Vec<Step>) -> Result<Vec<Step>> {
    for index in (0..steps.len()).rev() {
        let [Step::Filter { predicate, kept }, later @ ..] = &mut steps[index..] else { continue };
        let later = later.iter_mut().map_while(|step| match step {
            Step::Project(projection) => Some(projection),
            Step::Filter { .. } => None,
        });
        let mut later: Vec<&mut Projection> = later.collect();
        let input = Arc::clone(&kept.input);
        let mut shared = Projection::identity(Arc::clone(&input));
        for call in certain_calls(predicate).into_iter().filter(|call| !is_path(call, &input)) {
            let forms = forms(&call, &later)?;
            let has_call = |(projection, form): (&&mut Projection, &PhysicalExprRef)| {
                projection.exprs.iter().any(|expr| expr.exists(|part| Ok(part == form)).unwrap_or(false))
            };
            let uses: Vec<bool> = later.iter().zip(&forms).map(has_call).collect();
            let Some(last) = uses.iter().rposition(|is_used| *is_used) else { continue };
            let column = shared.find_or_add(&call)?;
            *predicate = replaced(predicate, swap(&call, &column))?;
            *kept = Projection::identity(Arc::clone(&shared.schema));
            pass_on(column, kept, &mut later[..=last], &forms)?;
        }
        if shared.exprs.len() > input.fields().len() {
            steps.insert(index, Step::Project(shared));
        }
    }
    Ok(steps)
}

/// Returns the calls that `expr` makes for every row. Making others early could raise errors.
fn certain_calls(expr: &PhysicalExprRef) -> Vec<PhysicalExprRef> {
    if expr.is::<ScalarFunctionExpr>() && !is_volatile(expr) {
        return vec![Arc::clone(expr)];
    }
    match expr.downcast_ref::<BinaryExpr>() {
        Some(binary) if binary.op().is_logic_operator() => certain_calls(binary.left()),
        Some(_) => expr.children().into_iter().flat_map(certain_calls).collect(),
        None if expr.is::<CaseExpr>() || expr.is::<ScalarFunctionExpr>() => Vec::new(),
        // An IN list may stop at its first match.
        None => expr.children().first().map_or_else(Vec::new, |first| certain_calls(first)),
    }
}

/// Writes `call` over the input of each projection, as long as those before it pass its columns on.
fn forms(call: &PhysicalExprRef, projections: &[&mut Projection]) -> Result<Vec<PhysicalExprRef>> {
    let mut forms = vec![Arc::clone(call)];
    for (index, projection) in projections.iter().enumerate() {
        let is_passed = |column: Column| projection.find(&(Arc::new(column) as _)).is_some();
        if !collect_columns(&forms[index]).into_iter().all(is_passed) {
            break;
        }
        let output = |part: &PhysicalExprRef| Ok(projection.find(part).filter(|_| part.is::<Column>()));
        forms.push(replaced(&forms[index], output)?);
    }
    Ok(forms)
}

/// Carries a column that `filter` keeps through the projections, each of which reads it instead of its form
/// of the call.
fn pass_on(
    mut column: PhysicalExprRef,
    filter: &Projection,
    projections: &mut [&mut Projection],
    forms: &[PhysicalExprRef],
) -> Result<()> {
    let (mut input, last) = (Arc::clone(&filter.schema), projections.len() - 1);
    for (index, (projection, form)) in projections.iter_mut().zip(forms).enumerate() {
        projection.input = input;
        projection.rebase(swap(form, &column))?;
        if index < last {
            column = projection.find_or_add(&column)?;
        }
        input = Arc::clone(&projection.schema);
    }
    Ok(())
}

fn swap<'a>(
    old: &'a PhysicalExprRef,
    new: &'a PhysicalExprRef,
) -> impl FnMut(&PhysicalExprRef) -> Result<Option<PhysicalExprRef>> + 'a {
    move |part| Ok((part == old).then(|| Arc::clone(new)))
}
