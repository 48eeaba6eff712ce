//! Makes a floating-point number win where it meets a decimal, and makes NaN fail `<` and `>`, as in Flink.
//!
//! DataFusion would convert the number to a decimal with 15 digits on either side of the point, which loses
//! large and small values. So this pass adds the casts before DataFusion's type coercion runs. It does the same
//! for times of different precisions, which DataFusion cannot compare.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use arrow::datatypes::DataType;
use datafusion::{
    common::{DFSchema, Result, ScalarValue, tree_node::Transformed},
    functions::math::expr_fn::isnan,
    logical_expr::{
        Between, BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, Projection, binary_expr, cast, lit,
        type_coercion::other::get_coerce_type_for_case_expression,
    },
};

use super::text_choices::keep_text;
use crate::{
    canonical_floats::Canonical,
    functions::{
        canonical::{canonical, canonical_argument},
        conversion::guarded_cast,
        date_time::common_time,
    },
    tree::Tree as _,
};

/// The functions that return one of their numeric arguments.
const CHOICES: [&str; 6] = ["coalesce", "ifnull", "nullif", "if", "greatest", "least"];

/// The rewrite for expressions that mix floating-point numbers with other numbers.
#[derive(Debug, Clone, Copy)]
pub struct FloatRules<'a> {
    /// Whether the types of results and join keys may change, which state depends on.
    pub retypes: bool,
    /// Whether the types inside arrays, maps and rows may change too.
    pub retypes_nested: bool,
    /// If present, choices between strings and numbers become strings, and this is set when one does.
    pub kept_text: Option<&'a AtomicBool>,
}

impl FloatRules<'_> {
    /// Rewrites an expression and its operands.
    pub fn rewrite(self, expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        let Some(kept_text) = self.kept_text else { return self.rewrite_floats(expr, schema) };
        let expr = keep_text(expr, schema)?;
        kept_text.fetch_or(expr.transformed, Ordering::Relaxed);
        expr.transform_data(|expr| self.rewrite_floats(expr, schema))
    }

    fn rewrite_floats(self, expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        expr.transform_up(|mut expr| {
            if !self.retypes && can_be_join_key(&expr) {
                return Ok(Transformed::no(expr));
            }
            let nan = nan_test(&expr, schema);
            // One bound can decide, even if the other is NULL or NaN.
            if let (Expr::Between(Between { negated: true, expr: value, low, high }), Some(_)) = (&expr, &nan)
            {
                let below = Expr::lt(*value.clone(), *low.clone());
                let above = Expr::gt(*value.clone(), *high.clone());
                return Ok(Transformed::yes(self.rewrite_floats(below.or(above), schema)?.data));
            }
            let changed = unify_compared(&mut expr, schema)?
                | (self.retypes && unify_results(&mut expr, schema))
                | order_untested_nans(&mut expr, schema);
            Ok(match nan {
                Some(nan) => Transformed::yes(expr.and(!nan)),
                None => Transformed::new_transformed(expr, changed),
            })
        })
    }
}

fn can_be_join_key(expr: &Expr) -> bool {
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq | Operator::IsNotDistinctFrom, right }) => {
            left.as_literal().is_none() && right.as_literal().is_none()
        }
        _ => matches!(expr, Expr::InSubquery(_) | Expr::SetComparison(_)),
    }
}

fn unify_compared(expr: &mut Expr, schema: &DFSchema) -> Result<bool> {
    let operands: Vec<&mut Expr> = match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.negate().is_some() => vec![left, right],
        Expr::Between(between) => vec![&mut between.expr, &mut between.low, &mut between.high],
        Expr::Case(case) if case.expr.is_some() => {
            let whens = case.when_then_expr.iter_mut().map(|(when, _)| when);
            case.expr.iter_mut().chain(whens).map(AsMut::as_mut).collect()
        }
        // Flink gives a list of literals the type of the value, so that the FLOAT 1.1 is in `(1.1, 2.2)`.
        Expr::InList(test)
            if type_of(&test.expr, schema) == DataType::Float32
                && test.list.iter().all(is_decimal_literal) =>
        {
            test.list.iter_mut().for_each(|literal| *literal = cast(literal.clone(), DataType::Float32));
            return Ok(true);
        }
        Expr::InList(test) => {
            // `CanonicalFloats` makes this needless, but the text of a filter is part of stored state.
            let is_zero =
                |item: &Expr| matches!(item, Expr::Literal(ScalarValue::Decimal128(Some(0), ..), _));
            if type_of(&test.expr, schema).is_floating() && test.list.iter().any(is_zero) {
                test.list.push(lit(-0.0_f64));
            }
            test.list.iter_mut().chain([&mut *test.expr]).collect()
        }
        Expr::InSubquery(test) => {
            return unify_with_rows(&mut test.expr, &mut test.subquery.subquery, schema);
        }
        Expr::SetComparison(test) => {
            return unify_with_rows(&mut test.expr, &mut test.subquery.subquery, schema);
        }
        _ => return Ok(false),
    };
    Ok(unify(operands, schema))
}

fn unify_results(expr: &mut Expr, schema: &DFSchema) -> bool {
    let operands: Vec<&mut Expr> = match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.is_numerical_operators() => vec![left, right],
        Expr::Case(case) => {
            let thens = case.when_then_expr.iter_mut().map(|(_, then)| then);
            return unify_branches(thens.chain(&mut case.else_expr).map(AsMut::as_mut).collect(), schema);
        }
        Expr::ScalarFunction(call) if CHOICES.contains(&call.name()) => call.args.iter_mut().collect(),
        _ => {
            let Some(arithmetic) = float_arithmetic(expr, schema) else { return false };
            *expr = arithmetic;
            return true;
        }
    };
    unify(operands, schema)
}

/// Until the analyzer runs, a `CASE` has the type of its first typed branch. So that one gets the common type.
fn unify_branches(branches: Vec<&mut Expr>, schema: &DFSchema) -> bool {
    let types: Vec<DataType> = branches.iter().map(|branch| type_of(branch, schema)).collect();
    if widened_type(&types).is_some() {
        return unify(branches, schema);
    }
    if let Some((first, found)) = branches.into_iter().zip(&types).find(|(_, found)| !found.is_null())
        && let Some(common) = get_coerce_type_for_case_expression(&types, None)
        && common != *found
        && !common.is_nested()
    {
        *first = guarded_cast(first, found, &common).unwrap_or_else(|| cast(first.clone(), common));
        return true;
    }
    false
}

/// Undoes the choice of decimal arithmetic for an operand that has since become a floating-point number.
fn float_arithmetic(expr: &Expr, schema: &DFSchema) -> Option<Expr> {
    let Expr::ScalarFunction(call) = expr else { return None };
    let operator = match call.name() {
        "decimal_plus" => Operator::Plus,
        "decimal_minus" => Operator::Minus,
        "decimal_multiply" => Operator::Multiply,
        "decimal_divide" => Operator::Divide,
        _ => return None,
    };
    let double = |position: usize| cast(call.args[position].clone(), DataType::Float64);
    let has_float = call.args.iter().any(|operand| type_of(operand, schema).is_floating());
    has_float.then(|| binary_expr(double(0), operator, double(1)))
}

/// Casts the numbers or times among `operands` to their [`widened_type`], and returns whether they need one.
pub(super) fn unify(operands: Vec<&mut Expr>, schema: &DFSchema) -> bool {
    let types: Vec<DataType> = operands.iter().map(|operand| type_of(operand, schema)).collect();
    let Some(common) = widened_type(&types) else { return false };
    for (operand, found) in operands.into_iter().zip(types) {
        if (found.is_numeric() || found.is_temporal() && common.is_temporal()) && found != common {
            *operand = cast(std::mem::take(operand), common.clone());
        }
    }
    true
}

fn unify_with_rows(value: &mut Expr, rows: &mut Arc<LogicalPlan>, schema: &DFSchema) -> Result<bool> {
    let [column] = &rows.schema().fields()[..] else { return Ok(false) };
    let Some(common) = widened_type(&[type_of(value, schema), column.data_type().clone()]) else {
        return Ok(false);
    };
    *value = std::mem::take(value).cast_to(&common, schema)?;
    *rows = cast_columns(rows, &[Some(common)])?;
    Ok(true)
}

/// Casts the columns for which `types` has an entry.
pub(super) fn cast_columns(plan: &Arc<LogicalPlan>, types: &[Option<DataType>]) -> Result<Arc<LogicalPlan>> {
    let exprs = plan.schema().columns().into_iter().zip(types).map(|(column, target)| match target {
        Some(target) => {
            cast(Expr::Column(column.clone()), target.clone()).alias_qualified(column.relation, column.name)
        }
        None => Expr::Column(column),
    });
    Ok(Arc::new(LogicalPlan::Projection(Projection::try_new(exprs.collect(), Arc::clone(plan))?)))
}

/// Returns the common type of values that differ, if one is a floating-point number or all are times.
pub(super) fn widened_type(types: &[DataType]) -> Option<DataType> {
    let Some(float) = types.iter().find(|found| found.is_floating()) else { return common_time(types) };
    let needs_double = types.iter().any(|found| *found == DataType::Float64 || found.is_decimal());
    let differ = types.iter().any(|found| found.is_numeric() && found != float);
    differ.then_some(if needs_double { DataType::Float64 } else { DataType::Float32 })
}

/// Returns the test for a NaN among the operands of an inequality. Arrow would order it with the numbers.
fn nan_test(expr: &Expr, schema: &DFSchema) -> Option<Expr> {
    use Operator::{Gt, GtEq, Lt, LtEq};
    let operands: Vec<&Expr> = match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Lt | LtEq | Gt | GtEq, right }) => vec![left, right],
        Expr::Between(between) => vec![&between.expr, &between.low, &between.high],
        _ => return None,
    };
    let floats =
        operands.into_iter().filter(|operand| type_of(operand, schema).is_floating() && can_repeat(operand));
    floats.map(|operand| isnan(operand.clone())).reduce(Expr::or)
}

/// [`nan_test`] evaluates an operand a second time, and would add a condition to a correlation.
fn can_repeat(operand: &Expr) -> bool {
    let is_remote = |part: &Expr| {
        Ok(matches!(
            part,
            Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_) | Expr::OuterReferenceColumn(..)
        ))
    };
    !operand.is_volatile() && !operand.exists(is_remote).unwrap_or(true)
}

/// Makes an inequality false for a NaN in an operand that cannot be repeated: that NaN becomes the largest value
/// on the smaller side, and the smallest value on the larger side.
fn order_untested_nans(expr: &mut Expr, schema: &DFSchema) -> bool {
    use Operator::{Gt, GtEq, Lt, LtEq};
    let (smaller, larger) = match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Lt | LtEq, right }) => (left, right),
        Expr::BinaryExpr(BinaryExpr { left, op: Gt | GtEq, right }) => (right, left),
        Expr::Between(Between { negated: false, low, high, .. }) => (low, high),
        _ => return false,
    };
    let mut changed = false;
    for (operand, form) in [(smaller, Canonical::NanLast), (larger, Canonical::NanFirst)] {
        if type_of(operand, schema).is_floating()
            && !can_repeat(operand)
            && canonical_argument(operand).is_none()
        {
            **operand = canonical(form, std::mem::take(operand));
            changed = true;
        }
    }
    changed
}

fn is_decimal_literal(expr: &Expr) -> bool {
    expr.as_literal().is_some_and(|value| value.data_type().is_decimal())
}

/// An expression without a valid type is left for the analyzer to report.
pub(super) fn type_of(expr: &Expr, schema: &DFSchema) -> DataType {
    expr.get_type(schema).unwrap_or(DataType::Null)
}
