//! `FLOOR(a / b)` and `FLOOR(AVG(n))` of integers in Hive's dialect, where the operand has a fraction. Flink
//! would first round it towards zero. The results keep their integer types.

use std::{collections::HashMap, mem::take};

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, Int64Type},
    error::ArrowError,
};
use datafusion::{
    common::{
        DFSchema, Result,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{
        BinaryExpr, Expr, LogicalPlan, Operator, cast, expr_rewriter::NamePreserver, utils::merge_schema,
    },
};

use super::floats::type_of;
use crate::{
    functions::{
        argument::{Call, Kind, numbers},
        builtin::Builtin,
    },
    tree::{LogicalTree as _, Tree as _},
};

/// The type in which integers are averaged.
const AVERAGE: DataType = DataType::Decimal128(38, 11);

pub(super) fn function() -> Builtin {
    Builtin::internal("floor_divide", divide).takes(&[Kind::Integer, Kind::Integer]).returns(DataType::Int64)
}

fn divide(call: &Call) -> Result<ArrayRef> {
    let dividends = call.integers(0)?;
    let divisors = call.integers(1)?;
    numbers::<Int64Type>(call.rows, |row| match dividends.get(row).zip(divisors.get(row)) {
        None => Ok(None),
        Some((_, 0)) => Err(ArrowError::DivideByZero.into()),
        Some((dividend, divisor)) => {
            let is_rounded_up = dividend.wrapping_rem(divisor) != 0 && (dividend < 0) != (divisor < 0);
            Ok(Some(dividend.wrapping_div(divisor) - i64::from(is_rounded_up)))
        }
    })
}

/// Rewrites a plan that has not been analyzed yet.
pub fn floor_exactly(plan: LogicalPlan) -> Result<LogicalPlan> {
    // The integer type of each average, by the name of its column.
    let mut averages: HashMap<String, DataType> = HashMap::new();
    let rewritten = plan.rewrite_plans_up(|plan| {
        let schema = merge_schema(&plan.inputs());
        let names = NamePreserver::new(&plan);
        let has_calls = matches!(plan, LogicalPlan::Aggregate(_) | LogicalPlan::Window(_));
        let plan = plan.rewrite_expressions(|expr| {
            let name = names.save(&expr);
            let (_, column) = expr.qualified_name();
            let mut expr = expr.transform_down(|part| Ok(rewrite(part, &schema, &averages)))?;
            if let Some(value) = averaged(&mut expr.data).filter(|value| type_of(value, &schema).is_integer())
            {
                averages.insert(column, type_of(value, &schema));
                *value = cast(take(value), AVERAGE);
                expr.transformed = true;
            }
            Ok(expr.update_data(|expr| name.restore(expr)))
        })?;
        if has_calls && !averages.is_empty() {
            plan.map_data(LogicalPlan::recompute_schema)
        } else {
            Ok(plan)
        }
    })?;
    Ok(rewritten.data)
}

fn averaged(expr: &mut Expr) -> Option<&mut Expr> {
    match expr {
        Expr::Alias(alias) => averaged(&mut alias.expr),
        Expr::AggregateFunction(call) if call.func.name() == "avg" => call.params.args.first_mut(),
        Expr::WindowFunction(call) if call.fun.name() == "avg" => call.params.args.first_mut(),
        _ => None,
    }
}

fn rewrite(expr: Expr, schema: &DFSchema, averages: &HashMap<String, DataType>) -> Transformed<Expr> {
    let floored = match &expr {
        Expr::ScalarFunction(call) if call.name() == "floor" => call.args.first(),
        _ => None,
    };
    let operand = floored.unwrap_or(&expr);
    if let Expr::Column(column) = operand
        && let Some(integer) = averages.get(&column.name)
        && type_of(operand, schema) == AVERAGE
    {
        return Transformed::new(cast(expr.clone(), integer.clone()), true, TreeNodeRecursion::Jump);
    }
    if let Some(Expr::BinaryExpr(BinaryExpr { left, op: Operator::Divide, right })) = floored
        && [left, right].iter().all(|side| type_of(side, schema).is_integer())
    {
        let quotient = function().into_udf().call(vec![Expr::clone(left), Expr::clone(right)]);
        return Transformed::yes(cast(quotient, type_of(&expr, schema)));
    }
    Transformed::no(expr)
}
