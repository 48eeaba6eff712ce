//! Guards comparisons between a timestamp and a constant that has more digits.
//!
//! DataFusion's optimizer moves the cast from the timestamp to the constant and cuts the constant's digits, so
//! that 10:00:00.000 would equal 10:00:00.0005.

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::{
    common::{DFSchema, Result, ScalarValue, config::ConfigOptions, tree_node::Transformed},
    logical_expr::{
        BinaryExpr, Expr, ExprSchemable, cast, expr_rewriter::FunctionRewrite, simplify::SimplifyContext,
    },
    optimizer::simplify_expressions::ExprSimplifier,
};

use crate::{
    bare_expr::uncast,
    functions::{date_time::per_second, declared::TypedCall},
    sql_type::SqlType,
};

/// Hides the timestamp's cast from the optimizer if a constant would lose a digit. Other comparisons stay as
/// they are, so that scans can prune by them.
#[derive(Debug)]
pub struct FinerConstants;

impl FunctionRewrite for FinerConstants {
    fn name(&self) -> &str {
        "flink_finer_constants"
    }

    fn rewrite(&self, mut expr: Expr, schema: &DFSchema, _: &ConfigOptions) -> Result<Transformed<Expr>> {
        let changed = match &mut expr {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.negate().is_some() => {
                guard(left, right, schema) || guard(right, left, schema)
            }
            Expr::Between(test) => {
                guard(&mut test.expr, &test.low, schema) | guard(&mut test.expr, &test.high, schema)
            }
            Expr::InList(test) => test.list.iter().any(|constant| guard(&mut test.expr, constant, schema)),
            _ => false,
        };
        Ok(Transformed::new_transformed(expr, changed))
    }
}

fn guard(value: &mut Expr, constant: &Expr, schema: &DFSchema) -> bool {
    let Ok(DataType::Timestamp(coarse, _)) = uncast(value).get_type(schema) else { return false };
    let Ok(DataType::Timestamp(fine, _)) = constant.get_type(schema) else { return false };
    if fine <= coarse || constant.any_column_refs() || !loses_digits(constant, fine, coarse) {
        return false;
    }
    let digits = per_second(fine).ilog10() as u8;
    let target = match value.get_type(schema) {
        Ok(DataType::Timestamp(_, None)) => SqlType::Timestamp(digits),
        Ok(DataType::Timestamp(..)) => SqlType::TimestampLtz(digits),
        _ => return false,
    };
    *value = TypedCall::Fit.on(cast(std::mem::take(value), target.to_arrow()), &target);
    true
}

fn loses_digits(constant: &Expr, fine: TimeUnit, coarse: TimeUnit) -> bool {
    use ScalarValue::{TimestampMicrosecond, TimestampNanosecond};
    match ExprSimplifier::new(SimplifyContext::builder().build()).simplify(constant.clone()) {
        Ok(Expr::Literal(TimestampMicrosecond(Some(count), _) | TimestampNanosecond(Some(count), _), _)) => {
            count % (per_second(fine) / per_second(coarse)) != 0
        }
        _ => false,
    }
}
