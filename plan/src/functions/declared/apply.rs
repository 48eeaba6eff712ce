//! Rewrites the expressions whose value depends on the declared type of their operand: casts and `TYPEOF`.

use std::cell::LazyCell;

use arrow::datatypes::DataType;
use datafusion::{
    common::{
        Result, ScalarValue,
        tree_node::{Transformed, TreeNode},
    },
    logical_expr::{Expr, LogicalPlan, cast, expr_rewriter::NamePreserver, lit},
};

use super::{calls::TypedCall, infer::DeclaredTypes};
use crate::{functions::conversion::cast_parts, sql_type::SqlType};

impl DeclaredTypes {
    /// Rewrites an analyzed plan. Its columns keep their names and Arrow types.
    pub fn apply(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let applied = plan.transform_up_with_subqueries(|plan| {
            let (names, original) = (NamePreserver::new(&plan), plan.clone());
            let scope = LazyCell::new(|| self.scope(&original));
            plan.map_expressions(|expr| {
                let name = names.save(&expr);
                let expr = expr.transform_up(|expr| {
                    let rewritten = rewrite(&expr, |operand| scope.type_of(operand));
                    Ok(rewritten.map_or(Transformed::no(expr), Transformed::yes))
                })?;
                Ok(expr.update_data(|expr| name.restore(expr)))
            })
        })?;
        Ok(applied.data)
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
    match expr {
        Expr::ScalarFunction(call) if call.name() == "typeof" => {
            let declared = type_of(call.args.first()?);
            declared.has_limits().then(|| lit(ScalarValue::Utf8View(Some(declared.to_string()))))
        }
        _ => None,
    }
}
