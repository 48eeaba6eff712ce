//! Settles the type of `ROUND` and `TRUNCATE` of a decimal before type coercion. It depends on whether the digits
//! are a literal, so it would change when the optimizer folds them.

use datafusion::{
    common::{DFSchema, Result, config::ConfigOptions, tree_node::Transformed},
    logical_expr::{Expr, ExprSchemable as _, expr_rewriter::FunctionRewrite, simplify::SimplifyContext},
    optimizer::simplify_expressions::ExprSimplifier,
};

use crate::functions::builtin::Builtin;

/// Folds constant digits. With other digits, the result keeps the number's type.
#[derive(Debug)]
pub struct RoundingDigits;

impl FunctionRewrite for RoundingDigits {
    fn name(&self) -> &str {
        "rounding_digits"
    }

    fn rewrite(&self, mut expr: Expr, schema: &DFSchema, _: &ConfigOptions) -> Result<Transformed<Expr>> {
        if let Expr::ScalarFunction(call) = &mut expr
            && matches!(call.name(), "round" | "truncate")
            && let Some(function) = call.func.inner().downcast_ref::<Builtin>().cloned()
            && let [number, digits] = call.args.as_mut_slice()
            && digits.as_literal().is_none()
            && number.get_type(schema)?.is_decimal()
        {
            match folded(digits) {
                Some(literal) => *digits = literal,
                None => call.func = function.returns_by(|types| Ok(types[0].clone())).into_udf(),
            }
            return Ok(Transformed::yes(expr));
        }
        Ok(Transformed::no(expr))
    }
}

fn folded(expr: &Expr) -> Option<Expr> {
    let simplifier = ExprSimplifier::new(SimplifyContext::default());
    let coerced = simplifier.coerce(expr.clone(), &DFSchema::empty()).ok()?;
    simplifier.simplify(coerced).ok().filter(|simple| simple.as_literal().is_some())
}
