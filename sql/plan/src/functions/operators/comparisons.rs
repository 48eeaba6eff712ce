//! Chooses the type in which operands are compared, where DataFusion's common type cannot hold their values.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, TimeUnit};
use datafusion::{
    common::{DFSchema, Result, ScalarValue, config::ConfigOptions, tree_node::Transformed},
    logical_expr::{BinaryExpr, Case, Expr, Operator, expr_rewriter::FunctionRewrite},
};

use super::{decimal::common_type_overflows, floats::type_of};
use crate::functions::conversion::cast_expr;

/// Holds every value of every DECIMAL type.
pub(super) const ANY_DECIMAL: DataType = DataType::Decimal256(76, 38);

/// Casts the operands of comparisons, before DataFusion's type coercion does.
#[derive(Debug)]
pub struct ComparisonTypes;

impl FunctionRewrite for ComparisonTypes {
    fn name(&self) -> &str {
        "flink_comparison_types"
    }

    fn rewrite(&self, mut expr: Expr, schema: &DFSchema, _: &ConfigOptions) -> Result<Transformed<Expr>> {
        let is_like = matches!(expr, Expr::Like(_));
        if let Expr::Case(Case { expr: Some(value), when_then_expr, .. }) = &mut expr {
            let whens = when_then_expr.iter_mut().map(|(when, _)| &mut **when);
            let changed = keep_digits(&mut whens.chain([&mut **value]).collect::<Vec<_>>(), schema);
            return Ok(Transformed::new_transformed(expr, changed));
        }
        let mut operands = operands(&mut expr);
        let mut changed = keep_digits(&mut operands, schema);
        let types: Vec<DataType> = operands.iter().map(|operand| type_of(operand, schema)).collect();
        let common = if is_like { Some(DataType::Utf8View) } else { common_type(&types) };
        let Some(common) = common else { return Ok(Transformed::new_transformed(expr, changed)) };
        for (operand, given) in operands.into_iter().zip(&types) {
            if needs_cast(given, &common) {
                *operand = cast_expr(std::mem::take(operand), given, &common)?;
                changed = true;
            }
        }
        Ok(Transformed::new_transformed(expr, changed))
    }
}

fn operands(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::BinaryExpr(binary) if binary.op.negate().is_some() && !can_be_join_key(binary) => {
            vec![&mut *binary.left, &mut *binary.right]
        }
        Expr::Between(test) => vec![&mut test.expr, &mut test.low, &mut test.high],
        Expr::InList(test) => test.list.iter_mut().chain([&mut *test.expr]).collect(),
        Expr::Like(test) => vec![&mut test.expr],
        _ => Vec::new(),
    }
}

/// Makes a decimal of each string literal that would lose digits in the type of the number beside it. A script's
/// parameters are such literals, and 5 would equal `'5.4'`.
fn keep_digits(operands: &mut [&mut Expr], schema: &DFSchema) -> bool {
    if !operands.iter().any(|operand| text(operand).is_some()) {
        return false;
    }
    let scales = operands.iter().filter_map(|operand| match type_of(operand, schema) {
        DataType::Decimal128(_, scale) => Some(scale),
        other => other.is_integer().then_some(0),
    });
    let Some(scale) = scales.max() else { return false };
    let mut changed = false;
    for operand in operands {
        if let Some(decimal) = text(operand).and_then(|text| finer_decimal(text, scale)) {
            (**operand, changed) = (Expr::Literal(decimal, None), true);
        }
    }
    changed
}

fn text(operand: &Expr) -> Option<&str> {
    operand.as_literal()?.try_as_str()?
}

fn finer_decimal(text: &str, scale: i8) -> Option<ScalarValue> {
    let (whole, fraction) = text.trim().split_once('.')?;
    let fraction =
        Some(fraction.trim_end_matches('0')).filter(|it| it.bytes().all(|byte| byte.is_ascii_digit()))?;
    let unscaled: i128 = [whole, fraction].concat().parse().ok()?;
    let digits = (unscaled.unsigned_abs().checked_ilog10()? as usize + 1).max(fraction.len());
    let is_finer = digits <= usize::from(DECIMAL128_MAX_PRECISION) && fraction.len() as i8 > scale;
    is_finer.then_some(ScalarValue::Decimal128(Some(unscaled), digits as u8, fraction.len() as i8))
}

/// Stored state holds join keys in DataFusion's common type.
fn can_be_join_key(binary: &BinaryExpr) -> bool {
    let reads_rows = |side: &Expr| side.any_column_refs() || side.contains_outer();
    matches!(binary.op, Operator::Eq | Operator::IsNotDistinctFrom)
        && reads_rows(&binary.left)
        && reads_rows(&binary.right)
}

fn common_type(types: &[DataType]) -> Option<DataType> {
    // DataFusion compares a timestamp with a string or date in nanoseconds, which end in the year 2262.
    let timestamp = types.iter().find_map(|given| match given {
        DataType::Timestamp(unit, zone) if *unit < TimeUnit::Nanosecond => {
            Some(DataType::Timestamp(TimeUnit::Microsecond, zone.clone()))
        }
        _ => None,
    });
    timestamp.or_else(|| common_type_overflows(types).then_some(ANY_DECIMAL))
}

fn needs_cast(given: &DataType, common: &DataType) -> bool {
    match common {
        DataType::Timestamp(..) => given.is_string() || *given == DataType::Date32,
        DataType::Utf8View => given.is_temporal(),
        _ => true,
    }
}
