//! The analyzer rule of `table.exec.checked-integers`: replaces each operation that wraps around with one that
//! fails. No column changes its name or type.

use arrow::datatypes::DataType;
use datafusion::{
    common::{DFSchema, Result, ScalarValue, config::ConfigOptions, tree_node::Transformed},
    execution::SessionState,
    logical_expr::{
        BinaryExpr, Expr, LogicalPlan, Operator, cast, expr_rewriter::NamePreserver, lit, utils::merge_schema,
    },
    optimizer::AnalyzerRule,
};
use thalweg_graph::{Options, job_graph::has_legacy_plan, options::CHECKED_INTEGERS};

use super::{
    checked_integers::{CheckedOperation, WIDE, may_wrap},
    comparison_casts::element,
    floats::type_of,
    integer_chains,
};
use crate::{
    bare_expr::unaliased,
    functions::{
        aggregate::{is_match_sum, lower_calls},
        builtin::Builtin,
        conversion::cast_parts,
    },
    tree::{LogicalTree as _, Tree as _},
};

/// Holds every integer, and has a sum that does not overflow.
const SUMMAND: DataType = DataType::Decimal128(19, 0);

/// Must run after `LowerAggregates`. By then, a negation is `0 - x`, and a sum of INT is a cast of a BIGINT.
#[derive(Debug)]
pub struct OverflowChecks;

impl OverflowChecks {
    /// Returns whether a job with these options checks its integers.
    pub fn apply_to(options: &Options) -> bool {
        options.get(&CHECKED_INTEGERS).unwrap_or_default() && !has_legacy_plan(options)
    }

    /// Returns whether the session's analyzer has this rule.
    pub fn is_on(state: &SessionState) -> bool {
        state.analyzer().rules.iter().any(|rule| rule.name() == OverflowChecks.name())
    }

    /// Adds the checks to a plan whose types are coerced. A second run changes nothing.
    pub fn add_to(plan: LogicalPlan) -> Result<LogicalPlan> {
        let checked = rewrite_all(plan, |expr, schema| expr.transform_up(|part| check(part, schema)))?;
        lower_calls(checked, false, checked_sum)
    }

    /// Takes the checks out, until the rule runs again.
    pub fn remove_from(plan: LogicalPlan) -> Result<LogicalPlan> {
        rewrite_all(plan, |expr, _| CheckedOperation::remove_from(expr))
    }
}

impl AnalyzerRule for OverflowChecks {
    fn name(&self) -> &str {
        "overflow_checks"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        Self::add_to(plan)
    }
}

fn rewrite_all(
    plan: LogicalPlan,
    rewrite: fn(Expr, &DFSchema) -> Result<Transformed<Expr>>,
) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_plans_up(|node| {
        let schema = merge_schema(&node.inputs());
        let names = NamePreserver::new(&node);
        let keep_name = |expr: Expr| -> Result<Transformed<Expr>> {
            let name = names.save(&expr);
            Ok(rewrite(expr, &schema)?.update_data(|expr| name.restore(expr)))
        };
        node.rewrite_expressions(|expr| match expr {
            Expr::GroupingSet(_) => expr.map_children(keep_name),
            _ => keep_name(expr),
        })
    })?;
    Ok(rewritten.data)
}

fn check(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if let Some((value, target, is_try)) = cast_parts(&expr)
        && matches!(expr, Expr::ScalarFunction(_))
        && !(is_try && target.is_nested())
        && may_wrap(&type_of(value, schema), &target)
    {
        return checked_cast(value.clone(), &target, is_try).map(Transformed::yes);
    }
    let is_integer = |operand: &Expr| type_of(operand, schema).is_signed_integer();
    let (operation, arguments) = match expr {
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: op @ (Operator::Plus | Operator::Minus | Operator::Multiply),
            right,
        }) if is_integer(&right) && type_of(&left, schema) == type_of(&right, schema) => {
            (CheckedOperation::Chain, integer_chains::arguments(*left, op, *right))
        }
        Expr::ScalarFunction(mut call)
            if matches!(call.name(), "abs" | "round")
                && call.func.inner().downcast_ref::<Builtin>().is_some()
                && call.args.first().is_some_and(is_integer) =>
        {
            if call.name() == "round" {
                let target = type_of(&call.args[0], schema);
                call.args[0] = cast(call.args[0].clone(), WIDE);
                return checked_cast(Expr::ScalarFunction(call), &target, false).map(Transformed::yes);
            }
            (CheckedOperation::Abs, call.args)
        }
        Expr::ScalarFunction(mut call)
            if is_match_sum(&call) && element(&type_of(&call.args[2], schema)).is_signed_integer() =>
        {
            let values = type_of(&call.args[2], schema);
            let wide = if values.is_nested() { DataType::new_list(SUMMAND, true) } else { SUMMAND };
            call.args[2] = cast(call.args[2].clone(), wide);
            return checked_cast(Expr::ScalarFunction(call), element(&values), false).map(Transformed::yes);
        }
        other => return Ok(Transformed::no(other)),
    };
    Ok(Transformed::yes(operation.function(false).into_udf().call(arguments)))
}

/// Sums BIGINT values as decimals, so that only the total must fit, in whatever order the rows come.
fn checked_sum(call: &Expr, _: &[Expr], input: &LogicalPlan) -> Result<Option<Expr>> {
    let mut sum = unaliased(call).clone();
    let arguments = match &mut sum {
        Expr::AggregateFunction(call) if call.func.name() == "sum" => &mut call.params.args,
        Expr::WindowFunction(call) if call.fun.name() == "sum" => &mut call.params.args,
        _ => return Ok(None),
    };
    let [value] = arguments.as_mut_slice() else { return Ok(None) };
    let is_bigint = |value: &Expr| type_of(value, input.schema()) == DataType::Int64;
    // A BIGINT holds the sum of any 2^32 narrower values.
    if !is_bigint(value) || matches!(&*value, Expr::Cast(widened) if !is_bigint(&widened.expr)) {
        return Ok(None);
    }
    *value = cast(value.clone(), SUMMAND);
    checked_cast(sum, &DataType::Int64, false).map(Some)
}

fn checked_cast(value: Expr, target: &DataType, is_lenient: bool) -> Result<Expr> {
    Ok(CheckedOperation::Cast
        .function(is_lenient)
        .into_udf()
        .call(vec![value, lit(ScalarValue::try_from(target)?)]))
}
