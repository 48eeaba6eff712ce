//! Computes many sums of one integer with constants from one sum and one count: `SUM(x + k)` is
//! `SUM(x) + k * COUNT(x)`, and `SUM(x * k)` is `SUM(x) * k`.
//!
//! Integers wrap around, so these hold modulo 2^64 for BIGINT. INT values are summed as BIGINT, so for them they
//! hold only if the sum is cast back to INT, as that of `SUM` is and that of `AVG` is not.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::DataType,
    common::{
        Column, DFSchema, HashMap, HashSet, Result,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    execution::{FunctionRegistry as _, SessionState},
    logical_expr::{
        Aggregate, BinaryExpr, Expr, ExprSchemable as _, LogicalPlan, Operator, Projection, binary_expr, cast,
    },
};
use thalweg_graph::RuntimeMode;
use thalweg_plan::{
    bare_expr::unaliased,
    functions::{conversion::cast_parts, operators::OverflowChecks, user::ExternalFunction},
    tree::{LogicalTree as _, Tree as _},
};

use super::distinct_aggregates::column_of;
use crate::sharing::repeatable::has_repeatable_calls;

/// Fewer sums cost no more than the two calls that would replace them.
const SUMS_MIN: usize = 3;

/// Rewrites the aggregates of a bound plan.
pub(super) fn lower(plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
    // The overflow of a single row must then fail.
    if OverflowChecks::is_on(state) {
        return Ok(plan);
    }
    let lowered = plan.rewrite_plans_up(|mut node| {
        if let LogicalPlan::Projection(reader) = &mut node
            && let LogicalPlan::Aggregate(aggregate) = reader.input.as_ref()
            && let Some(shared) = with_shared_sums(aggregate, &reader.expr, state)?
        {
            reader.input = Arc::new(shared);
            return Ok(Transformed::yes(node));
        }
        Ok(Transformed::no(node))
    });
    lowered.data()
}

fn with_shared_sums(
    aggregate: &Aggregate,
    readers: &[Expr],
    state: &SessionState,
) -> Result<Option<LogicalPlan>> {
    let Aggregate { input, group_expr, aggr_expr, schema, .. } = aggregate;
    let columns = schema.columns();
    let (keys, outputs) = columns.split_at(columns.len() - aggr_expr.len());
    let read_whole = columns_read_whole(readers)?;
    let mut sums = Vec::new();
    let mut counts: HashMap<&Expr, usize> = HashMap::new();
    for (call, output) in aggr_expr.iter().zip(outputs) {
        let sum = LinearSum::of(call, input.schema(), !read_whole.contains(&output));
        if let Some(sum) = &sum {
            *counts.entry(sum.value).or_default() += 1;
        }
        sums.push(sum);
    }
    if counts.values().all(|count| *count < SUMS_MIN) {
        return Ok(None);
    }
    let mut calls = Vec::new();
    let mut column = |call: Expr| column_of(call, &mut calls, "$call");
    let mut results: Vec<Expr> = keys.iter().cloned().map(Expr::Column).collect();
    for ((call, output), sum) in aggr_expr.iter().zip(outputs).zip(sums) {
        let result = match sum.filter(|sum| counts[&sum.value] >= SUMS_MIN) {
            Some(LinearSum { value, operator, constant, is_constant_first }) => {
                let value = value.clone().cast_to(&DataType::Int64, input.schema().as_ref())?;
                let total = column(state.udaf("sum")?.call(vec![value.clone()]));
                let mut constant = cast(constant.clone(), DataType::Int64);
                if operator != Operator::Multiply {
                    let rows = column(state.udaf("count")?.call(vec![value]));
                    constant = binary_expr(constant, Operator::Multiply, rows);
                }
                match is_constant_first {
                    true => binary_expr(constant, operator, total),
                    false => binary_expr(total, operator, constant),
                }
            }
            None => column(unaliased(call).clone()),
        };
        results.push(result.alias_qualified(output.relation.clone(), &output.name));
    }
    let shared = LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(input), group_expr.clone(), calls)?);
    Ok(Some(LogicalPlan::Projection(Projection::try_new(results, Arc::new(shared))?)))
}

/// Returns the columns that are read otherwise than by a cast to INT that wraps around.
fn columns_read_whole(readers: &[Expr]) -> Result<HashSet<&Column>> {
    let mut found = HashSet::new();
    for reader in readers {
        reader.apply(|part| {
            if matches!(part, Expr::ScalarFunction(_))
                && matches!(cast_parts(part), Some((Expr::Column(_), DataType::Int32, false)))
            {
                return Ok(TreeNodeRecursion::Jump);
            }
            if let Expr::Column(column) = part {
                found.insert(column);
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    Ok(found)
}

/// `SUM(value operator constant)`.
struct LinearSum<'a> {
    value: &'a Expr,
    operator: Operator,
    constant: &'a Expr,
    is_constant_first: bool,
}

impl<'a> LinearSum<'a> {
    fn of(call: &'a Expr, input: &DFSchema, is_read_as_int: bool) -> Option<Self> {
        let Expr::AggregateFunction(call) = unaliased(call) else { return None };
        let [argument] = &call.params.args[..] else { return None };
        if call.func.name() != "sum" || call.params.distinct || call.params.filter.is_some() {
            return None;
        }
        let (term, term_type) = match argument {
            Expr::Cast(widened) if is_read_as_int => (&*widened.expr, DataType::Int32),
            other => (other, DataType::Int64),
        };
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = term else { return None };
        let is_constant_first = is_constant(left);
        let (value, constant) = if is_constant_first { (&**right, &**left) } else { (&**left, &**right) };
        let applies = matches!(op, Operator::Plus | Operator::Minus | Operator::Multiply)
            && is_constant(constant)
            && ExternalFunction::of_aggregate(&call.func).is_none()
            && argument.get_type(input).ok()? == DataType::Int64
            && value.get_type(input).ok()? == term_type
            && constant.get_type(input).ok()? == term_type
            && has_repeatable_calls(value, RuntimeMode::Batch);
        applies.then_some(Self { value, operator: *op, constant, is_constant_first })
    }
}

fn is_constant(expr: &Expr) -> bool {
    match cast_parts(expr) {
        Some((value, target, _)) => target.is_signed_integer() && is_constant(value),
        None => expr.as_literal().is_some_and(|value| value.data_type().is_signed_integer()),
    }
}
