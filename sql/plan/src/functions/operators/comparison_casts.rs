//! Keeps a comparison from losing digits in the common type of its operands: `'5.4'` as an INT, or 10^33 as a
//! DECIMAL(38, 6).
//!
//! [`CheckedComparisons`] makes such casts fail if they lose digits. [`ExactComparisons`] then gives the
//! operands a wider type. A stream does that after its optimizer, because stored state has the text of the
//! optimized plan, and join keys in the common type.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, PrimitiveArray},
    datatypes::{DataType, Decimal128Type, Decimal256Type, DecimalType},
};
use datafusion::{
    common::{
        DFSchema, Result, ScalarValue,
        config::ConfigOptions,
        exec_err, plan_err,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    logical_expr::{
        Expr, LogicalPlan, expr::ScalarFunction, expr_rewriter::NamePreserver, lit, utils::merge_schema,
    },
    optimizer::{AnalyzerRule, OptimizerConfig, OptimizerRule},
};

use super::{comparisons::ANY_DECIMAL, floats::type_of};
use crate::{
    functions::{
        argument::{Call, Kind, Text, type_name},
        builtin::Builtin,
        conversion::{Session, cast, fraction_digits, loses_digits, needs_own, parse_decimal_to_odd},
        zone::Zone,
    },
    guarantees,
    tree::{LogicalTree as _, Tree as _},
};

/// `comparison_cast(value, NULL of the common type [, NULL of a wider type])`. The common type is that of a bare
/// NULL if the value has it already. A stored plan may repeat the wider type.
pub const COMPARISON_CAST: &str = "comparison_cast";

/// The type in which a string is compared with an exact number of a smaller scale. Holds every integer.
const STRING_NUMBER: DataType = DataType::Decimal128(38, 18);

/// The functions that convert their arguments to one element type.
const COMBINING_ARRAYS: [&str; 7] = [
    "make_array",
    "array_append",
    "array_prepend",
    "array_concat",
    "array_union",
    "array_except",
    "array_intersect",
];

/// The prefix of the columns into which DataFusion moves a repeated expression.
const COMMON_EXPRESSION: &str = "__common_expr";

pub(super) fn function() -> Builtin {
    Builtin::internal(COMPARISON_CAST, convert)
        .takes_at_least(2, &[Kind::Any; 4])
        .returns_by(|types| types.last().cloned().map_or_else(|| plan_err!("a type is needed"), Ok))
}

fn convert(call: &Call) -> Result<ArrayRef> {
    let values = call.column(0)?;
    let target = call.return_type;
    let is_string = values.data_type().is_string();
    let strict = Session { zone: Zone::of_session(call.config), lenient: false };
    let is_widened = is_string && *target != call.arguments[1].data_type();
    let is_long = loses_digits(&values, target)?;
    let converted = match *target == ANY_DECIMAL {
        true if is_string => parse_for_comparison::<Decimal256Type>(&values, 76, 38)?,
        true => arrow::compute::cast(&values, target)?,
        false if is_widened && is_long => parse_for_comparison::<Decimal128Type>(&values, 38, 18)?,
        false => cast(&values, target, &strict)?,
    };
    let has_new_nulls = converted.logical_null_count() > values.logical_null_count();
    if is_widened && has_new_nulls {
        // Its error names the string that is no number.
        cast(&values, &STRING_NUMBER, &strict)?;
    }
    if has_new_nulls || is_long && !is_widened {
        return exec_err!(
            "a {} value would lose digits in {}, the type in which it is compared; cast the operands to a type \
             that holds their values",
            type_name(values.data_type()),
            type_name(target)
        );
    }
    // In `STRING_NUMBER`, the other operands have fewer digits, so the result is exact.
    if is_long && *target == ANY_DECIMAL {
        guarantees::warn("a string that is compared as a number is rounded to 38 digits after the point");
    }
    Ok(converted)
}

fn parse_for_comparison<T: DecimalType>(strings: &ArrayRef, precision: u8, scale: i8) -> Result<ArrayRef> {
    let texts = Text::of(strings)?;
    let numbers = (0..strings.len()).map(|row| parse_decimal_to_odd(texts.get(row)?, precision, scale));
    Ok(Arc::new(PrimitiveArray::<T>::from_iter(numbers).with_precision_and_scale(precision, scale)?))
}

/// The analyzer rule that checks the casts which type coercion has just added.
#[derive(Debug)]
pub struct CheckedComparisons {
    /// Whether `table.exec.legacy-plan` applies.
    pub is_legacy: bool,
}

impl AnalyzerRule for CheckedComparisons {
    fn name(&self) -> &str {
        "checked_comparisons"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let checked = plan.rewrite_plans_up(|plan| {
            let (schema, names) = (merge_schema(&plan.inputs()), NamePreserver::new(&plan));
            let (is_join, is_projection) =
                (matches!(plan, LogicalPlan::Join(_)), matches!(plan, LogicalPlan::Projection(_)));
            plan.rewrite_expressions(|expr| {
                let name = names.save(&expr);
                let mut expr = expr.transform_up(|mut part| {
                    let operands = match &mut part {
                        Expr::InSubquery(test) => vec![&mut *test.expr],
                        Expr::SetComparison(test) => vec![&mut *test.expr],
                        Expr::ScalarFunction(call) if self.is_legacy && call.name() == "if" => Vec::new(),
                        Expr::ScalarFunction(call) => {
                            let arguments = compared_arguments(call, &schema, self.is_legacy).into_iter();
                            let changed =
                                arguments.fold(false, |any, it| check_keeping_type(it, &schema) | any);
                            return Ok(Transformed::new_transformed(part, changed));
                        }
                        other => operands(other),
                    };
                    let changed = operands.into_iter().fold(false, |any, it| check(it, &schema) | any);
                    Ok(Transformed::new_transformed(part, changed))
                })?;
                // A `USING` join has its casts in its keys, and a subquery in a projection.
                let value = unaliased(&mut expr.data);
                let is_of_string = is_cast_of_string(value, &schema);
                expr.transformed |=
                    (is_join || is_projection && is_of_string) && check_keeping_type(value, &schema);
                Ok(expr.update_data(|expr| name.restore(expr)))
            })
        });
        checked.data()
    }
}

/// `CommonDecimals` checks the decimals of the functions that return one of their arguments.
fn compared_arguments<'a>(
    call: &'a mut ScalarFunction,
    schema: &DFSchema,
    is_legacy: bool,
) -> Vec<&'a mut Expr> {
    let compares = matches!(call.name(), "nullif" | "array_contains" | "array_position" | "array_remove");
    let chooses = matches!(call.name(), "greatest" | "least" | "coalesce" | "ifnull" | "if");
    if !is_legacy && (chooses || COMBINING_ARRAYS.contains(&call.name())) {
        let has_strings = |expr: &Expr| element(&type_of(expr, schema)).is_string();
        let arguments = call.args.iter_mut();
        return arguments
            .filter(|it| matches!(&**it, Expr::Cast(added) if has_strings(&added.expr)))
            .collect();
    }
    call.args.iter_mut().filter(|it| compares || chooses && is_cast_of_string(it, schema)).collect()
}

fn is_cast_of_string(expr: &Expr, schema: &DFSchema) -> bool {
    matches!(expr, Expr::Cast(added) if type_of(&added.expr, schema).is_string())
}

pub(super) fn element(data_type: &DataType) -> &DataType {
    if let DataType::List(field) = data_type { field.data_type() } else { data_type }
}

fn check(operand: &mut Expr, schema: &DFSchema) -> bool {
    let Expr::Cast(added) = operand else { return false };
    let (source, common) = (type_of(&added.expr, schema), added.field.data_type());
    let is_exact = |found: &DataType| found.is_integer() || matches!(found, DataType::Decimal128(..));
    let can_lose = is_exact(element(common))
        && (element(&source).is_string() || is_exact(&source))
        && needs_own(&source, common);
    let Some(model) = null_of(common).ok().filter(|_| can_lose) else { return false };
    *operand = function().into_udf().call(vec![std::mem::take(&mut *added.expr), model]);
    true
}

/// Checks a cast whose type must stay. With a third argument, it is not widened, nor merged with one that is.
fn check_keeping_type(operand: &mut Expr, schema: &DFSchema) -> bool {
    let changed = check(operand, schema);
    if let (Expr::ScalarFunction(call), true) = (operand, changed) {
        call.args.push(call.args[1].clone());
    }
    changed
}

/// The optimizer rule that applies [`exact_comparisons`] to a batch plan.
#[derive(Debug)]
pub struct ExactComparisons;

impl OptimizerRule for ExactComparisons {
    fn name(&self) -> &str {
        "exact_comparisons"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        exact_comparisons(plan)
    }
}

/// Compares in a type that holds all digits, wherever an operand has a checked cast. Join keys keep their type.
pub fn exact_comparisons(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let mut has_any = false;
    plan.visit_plans(|node| {
        node.visit_expressions(|expr| {
            has_any = has_any || expr.exists(|part| Ok(is_checked_cast(part)))?;
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    if !has_any {
        return Ok(Transformed::no(plan));
    }
    let mut is_retyped = false;
    plan.rewrite_plans_up(|plan| {
        let schema = match &plan {
            LogicalPlan::TableScan(scan) => {
                DFSchema::try_from_qualified_schema(scan.table_name.clone(), &scan.source.schema())?
            }
            other => merge_schema(&other.inputs()),
        };
        let names = NamePreserver::new(&plan);
        let plan = plan.rewrite_expressions(|expr| {
            let name = names.save(&expr);
            let expr = expr.transform_up(|mut part| {
                let changed = match &mut part {
                    Expr::Alias(alias) if alias.name.starts_with(COMMON_EXPRESSION) => {
                        // Its comparisons are in other nodes, and may have other strings.
                        let changed = widen(&mut alias.expr, true, &schema)?;
                        is_retyped |= changed;
                        changed
                    }
                    other => widen_all(operands(other), &schema)?,
                };
                Ok(Transformed::new_transformed(part, changed))
            })?;
            Ok(expr.update_data(|expr| name.restore(expr)))
        })?;
        if is_retyped { plan.data.recompute_schema().map(Transformed::yes) } else { Ok(plan) }
    })
}

fn widen_all(mut operands: Vec<&mut Expr>, schema: &DFSchema) -> Result<bool> {
    // DataFusion turns a correlation into a join only if one side is a bare column.
    if operands.iter().any(|operand| operand.contains_outer()) {
        return Ok(false);
    }
    // A string in a common expression is a column that has the widest type already.
    let is_long =
        |operand: &Expr| may_be_long_string(operand, schema) || type_of(operand, schema) == ANY_DECIMAL;
    let has_long_strings = operands.iter().filter(|operand| is_long(operand)).count() > 1;
    let mut changed = false;
    for operand in &mut operands {
        changed |= widen(operand, has_long_strings, schema)?;
    }
    let types: Vec<_> = operands.iter().map(|operand| type_of(operand, schema)).collect();
    let Some(wide) = [ANY_DECIMAL, STRING_NUMBER].into_iter().find(|wide| types.contains(wide)) else {
        return Ok(changed);
    };
    for (operand, _) in operands.into_iter().zip(&types).filter(|(_, found)| **found != wide) {
        let arguments = vec![std::mem::take(operand), lit(ScalarValue::Null), null_of(&wide)?];
        (*operand, changed) = (function().into_udf().call(arguments), true);
    }
    Ok(changed)
}

/// [`STRING_NUMBER`] is faster, but keeps the order only beside values with fewer digits after the point.
fn widen(operand: &mut Expr, is_beside_long_string: bool, schema: &DFSchema) -> Result<bool> {
    let is_checked = is_checked_cast(operand);
    let may_be_long = may_be_long_string(operand, schema);
    let (Expr::ScalarFunction(call), true) = (operand, is_checked) else { return Ok(false) };
    let wide = match (type_of(&call.args[0], schema), type_of(&call.args[1], schema)) {
        (source, _) if !source.is_string() => ANY_DECIMAL,
        (_, DataType::Decimal128(_, 18..)) if may_be_long => ANY_DECIMAL,
        _ if is_beside_long_string => ANY_DECIMAL,
        (_, common) if !needs_own(&common, &STRING_NUMBER) => STRING_NUMBER,
        _ => return Ok(false),
    };
    call.args.push(null_of(&wide)?);
    Ok(true)
}

/// Returns whether `operand` casts a string that may have 18 or more digits after the point.
fn may_be_long_string(operand: &Expr, schema: &DFSchema) -> bool {
    let (Expr::ScalarFunction(call), true) = (operand, is_checked_cast(operand)) else { return false };
    let constant = call.args[0].as_literal().and_then(|value| value.try_as_str()?);
    type_of(&call.args[0], schema).is_string() && constant.is_none_or(|text| fraction_digits(text) >= 18)
}

fn is_checked_cast(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == COMPARISON_CAST && call.args.len() == 2)
}

fn operands(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::BinaryExpr(binary) if binary.op.negate().is_some() => vec![&mut binary.left, &mut binary.right],
        Expr::Between(test) => vec![&mut test.expr, &mut test.low, &mut test.high],
        Expr::InList(test) => test.list.iter_mut().chain([&mut *test.expr]).collect(),
        Expr::Case(case) if case.expr.is_some() => {
            let whens = case.when_then_expr.iter_mut().map(|(when, _)| when);
            case.expr.iter_mut().chain(whens).map(AsMut::as_mut).collect()
        }
        _ => Vec::new(),
    }
}

fn unaliased(expr: &mut Expr) -> &mut Expr {
    match expr {
        Expr::Alias(alias) => &mut alias.expr,
        other => other,
    }
}

fn null_of(data_type: &DataType) -> Result<Expr> {
    ScalarValue::try_from(data_type).map(lit)
}
