//! Settles the type of `ROUND` and `TRUNCATE` of a decimal before type coercion. It depends on whether the digits
//! are a literal, so it would change when the optimizer folds them.

use datafusion::{
    arrow::datatypes::DataType,
    common::{DFSchema, Result, ScalarValue, config::ConfigOptions, tree_node::Transformed},
    logical_expr::{
        Expr, ExprSchemable as _, expr_rewriter::FunctionRewrite, lit, simplify::SimplifyContext,
    },
    optimizer::simplify_expressions::ExprSimplifier,
};

use super::rounding;
use crate::functions::{argument::Kind, builtin::Builtin};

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
            && call.func.inner().downcast_ref::<Builtin>().is_some()
            && let [number, digits] = call.args.as_mut_slice()
            && !matches!(digits, Expr::Literal(ScalarValue::Int64(_), _))
            && number.get_type(schema)?.is_decimal()
        {
            match folded(digits) {
                Some(literal) => *digits = literal,
                None => call.func = keeping_type(call.func.name()).into_udf(),
            }
            return Ok(Transformed::yes(expr));
        }
        Ok(Transformed::no(expr))
    }
}

/// Returns the form of `round` or `truncate` whose result has the number's type. It needs a name of its own,
/// because DataFusion takes calls with equal names and arguments for one expression.
pub(super) fn keeping_type(name: &str) -> Builtin {
    let function = match name {
        "round" => Builtin::internal("round_keeping_type", rounding::round),
        _ => Builtin::internal("truncate_keeping_type", rounding::truncate),
    };
    function.takes(&[Kind::Number, Kind::Integer]).returns_by(|types| Ok(types[0].clone()))
}

/// Returns a BIGINT, since coercion would hide another literal in a cast.
fn folded(expr: &Expr) -> Option<Expr> {
    let simplifier = ExprSimplifier::new(SimplifyContext::default());
    let coerced = simplifier.coerce(expr.clone(), &DFSchema::empty()).ok()?;
    let simple = simplifier.simplify(coerced).ok()?;
    let digits = simple.as_literal().filter(|digits| digits.data_type().is_integer())?;
    digits.cast_to(&DataType::Int64).ok().map(lit)
}
