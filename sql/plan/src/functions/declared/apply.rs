//! Rewrites the expressions whose value depends on the declared type of their operand: casts and `TYPEOF`.

use std::cell::LazyCell;

use arrow::datatypes::DataType;
use datafusion::{
    common::{Column, Result, ScalarValue, tree_node::Transformed},
    logical_expr::{Expr, LogicalPlan, cast, expr_rewriter::NamePreserver, lit},
};

use super::{calls::TypedCall, infer::DeclaredTypes, legacy_casts, uuids};
use crate::{
    functions::conversion::{cast_call, cast_parts},
    sql_type::SqlType,
    tree::{LogicalTree as _, Tree as _},
};

impl DeclaredTypes {
    /// Rewrites an analyzed plan. Its columns keep their names and Arrow types.
    pub fn apply(&self, plan: LogicalPlan, has_legacy_casts: bool) -> Result<LogicalPlan> {
        Ok(self.apply_within(plan, &[], has_legacy_casts)?.data)
    }

    /// `outer` holds the columns of the enclosing queries, the innermost first.
    fn apply_within(
        &self,
        plan: LogicalPlan,
        outer: &[(Column, SqlType)],
        has_legacy_casts: bool,
    ) -> Result<Transformed<LogicalPlan>> {
        let (names, original) = (NamePreserver::new(&plan), plan.clone());
        let scope = LazyCell::new(|| self.scope(&original).within(outer));
        let plan = plan.map_children(|input| match is_lateral(&input) {
            true => self.apply_within(input, &scope.visible(), has_legacy_casts),
            false => self.apply_within(input, outer, has_legacy_casts),
        })?;
        let plan = plan.transform_data(|plan| {
            plan.rewrite_subqueries(|query| self.apply_within(query, &scope.visible(), has_legacy_casts))
        })?;
        plan.transform_data(|plan| {
            plan.rewrite_expressions(|expr| {
                let name = names.save(&expr);
                let expr = expr.transform_up(|expr| {
                    let type_of = |operand: &Expr| scope.type_of(operand);
                    let compared = self.uuids.get().and_then(|()| uuids::rewrite(&expr, &type_of));
                    let legacy = if has_legacy_casts { legacy_casts::rewrite(&expr, &type_of) } else { None };
                    let rewritten = compared.or(legacy).or_else(|| rewrite(&expr, type_of));
                    Ok(rewritten.map_or(Transformed::no(expr), Transformed::yes))
                })?;
                Ok(expr.update_data(|expr| name.restore(expr)))
            })
        })
    }
}

fn is_lateral(input: &LogicalPlan) -> bool {
    match input {
        LogicalPlan::SubqueryAlias(alias) => is_lateral(&alias.input),
        _ => matches!(input, LogicalPlan::Subquery(_)),
    }
}

fn rewrite(expr: &Expr, type_of: impl Fn(&Expr) -> SqlType) -> Option<Expr> {
    if let Some((TypedCall::Fit, value, target)) = TypedCall::parts(expr) {
        let source = cast_parts(value).map_or(value, |(source, ..)| source);
        // A call without limits is there for the optimizer to see.
        let is_implied = target.has_limits() && target.admits(&type_of(source));
        return is_implied.then(|| TypedCall::Declare.on(value.clone(), &target));
    }
    if let Some((value, target, _)) = cast_parts(expr).filter(|(_, target, _)| target.is_string()) {
        let text = TypedCall::Format.on(value.clone(), &Some(type_of(value)).filter(SqlType::limits_digits)?);
        return Some(if target == DataType::Utf8View { text } else { cast(text, target) });
    }
    if let Some((value, target, is_try)) = cast_parts(expr).filter(|(_, target, _)| target.is_nested()) {
        let formatted = format_children(value, &type_of(value), &SqlType::from_arrow(&target).ok()?)?;
        return cast_call(&formatted, &target, is_try).ok()?;
    }
    match expr {
        Expr::ScalarFunction(call) if call.name() == "typeof" => {
            let declared = type_of(call.args.first()?);
            declared.has_limits().then(|| lit(ScalarValue::Utf8View(Some(declared.to_string()))))
        }
        _ => None,
    }
}

/// Formats the children that a cast to `target` would show with more digits than they declare, if any.
fn format_children(value: &Expr, source: &SqlType, target: &SqlType) -> Option<Expr> {
    let formatted = Some(with_times_as_strings(source, target)).filter(|formatted| formatted != source)?;
    let model = lit(ScalarValue::try_from(formatted.to_arrow()).ok()?);
    Some(TypedCall::Format.into_udf().call(vec![value.clone(), lit(source.to_string()), model]))
}

fn with_times_as_strings(source: &SqlType, target: &SqlType) -> SqlType {
    match target {
        SqlType::String if source.limits_digits() => SqlType::String,
        _ => source.map_children(|at, child| with_times_as_strings(child, target.child(at).unwrap_or(child))),
    }
}
