//! Plans an aggregate with `DISTINCT` calls as two, so that the values of one group are spread over all
//! partitions and can spill.
//!
//! The inner aggregate groups by the keys and the distinct argument, and computes parts of the other calls. The
//! outer one sees each argument once, and combines those parts. Several arguments get a grouping set each.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::DataType,
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    execution::{FunctionRegistry as _, SessionState},
    logical_expr::{
        Aggregate, Expr, ExprSchemable as _, GroupingSet, LogicalPlan, Projection,
        expr::{AggregateFunction, AggregateFunctionParams},
        ident, lit,
        utils::conjunction,
        when,
    },
};
use thalweg_plan::{bare_expr::unaliased, functions::aggregate::SAFE_PRECISION, tree::LogicalTree as _};

/// Each argument repeats the rows and widens them, so the work grows with the square of their number. An
/// aggregate with keys gets only one: it can spill by key, and was three times slower with two.
const ARGUMENTS_MAX: usize = 4;

/// Rewrites the aggregates of an optimized plan.
pub(super) fn lower(plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
    let lowered = plan.rewrite_plans_up(|node| {
        let LogicalPlan::Aggregate(aggregate) = &node else { return Ok(Transformed::no(node)) };
        let lowered = TwoAggregates::of(aggregate, state).map(TwoAggregates::plan).transpose()?;
        Ok(lowered.map_or(Transformed::no(node), Transformed::yes))
    });
    lowered.data()
}

struct TwoAggregates<'a> {
    original: &'a Aggregate,
    state: &'a SessionState,
    calls: Vec<&'a AggregateFunction>,
    /// The arguments of the `DISTINCT` calls, once each.
    arguments: Vec<&'a Expr>,
    inner_calls: Vec<Expr>,
    outer_calls: Vec<Expr>,
}

impl<'a> TwoAggregates<'a> {
    /// Returns `None` if there is no `DISTINCT` call, or a call that cannot be computed in two steps.
    fn of(original: &'a Aggregate, state: &'a SessionState) -> Option<Self> {
        let (mut calls, mut arguments) = (Vec::new(), Vec::new());
        for call in &original.aggr_expr {
            let Expr::AggregateFunction(call) = unaliased(call) else { return None };
            let ([argument], []) = (&call.params.args[..], &call.params.order_by[..]) else { return None };
            match (call.func.name(), call.params.distinct) {
                ("first_value" | "last_value", _) => return None,
                (_, true) if !arguments.contains(&unaliased(argument)) => arguments.push(unaliased(argument)),
                (_, true) | ("count" | "sum" | "min" | "max", false) => {}
                _ => return None,
            }
            calls.push(call);
        }
        let arguments_max = if original.group_expr.is_empty() { ARGUMENTS_MAX } else { 1 };
        let applies = (1..=arguments_max).contains(&arguments.len())
            && !original.group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_)));
        applies.then(|| Self { original, state, calls, arguments, inner_calls: vec![], outer_calls: vec![] })
    }

    fn plan(mut self) -> Result<LogicalPlan> {
        let Aggregate { input, group_expr, schema, .. } = self.original;
        let keys: Vec<_> = (0..group_expr.len()).map(|index| ident(format!("key{index}"))).collect();
        let mut results = keys.clone();
        for call in std::mem::take(&mut self.calls) {
            results.push(if call.params.distinct { self.distinct(call)? } else { self.combined(call)? });
        }
        let inner = Aggregate::try_new(Arc::clone(input), self.inner_keys(), self.inner_calls)?;
        let outer = Aggregate::try_new(Arc::new(LogicalPlan::Aggregate(inner)), keys, self.outer_calls)?;
        let named = results.into_iter().zip(schema.iter());
        let named =
            named.map(|(result, (table, field))| result.alias_qualified(table.cloned(), field.name()));
        let outer = Arc::new(LogicalPlan::Aggregate(outer));
        Projection::try_new_with_schema(named.collect(), outer, Arc::clone(schema))
            .map(LogicalPlan::Projection)
    }

    fn inner_keys(&self) -> Vec<Expr> {
        let set = |(index, argument): (usize, &&Expr)| {
            let keys = self.original.group_expr.iter().enumerate();
            let keys = keys.map(|(index, key)| unaliased(key).clone().alias(format!("key{index}")));
            keys.chain([(*argument).clone().alias(format!("distinct{index}"))]).collect::<Vec<_>>()
        };
        let sets: Vec<_> = self.arguments.iter().enumerate().map(set).collect();
        if sets.len() == 1 { sets.concat() } else { vec![Expr::GroupingSet(GroupingSet::GroupingSets(sets))] }
    }

    /// Returns the result of a `DISTINCT` call. A value passes its `FILTER` if any row with that value does.
    fn distinct(&mut self, call: &AggregateFunction) -> Result<Expr> {
        let argument = unaliased(&call.params.args[0]);
        let index = self.arguments.iter().take_while(|other| **other != argument).count();
        let mut conditions = Vec::from_iter(self.is_in_set(index));
        if let Some(filter) = &call.params.filter {
            let rows = self.call("count", lit(1_i64), Some(filter.as_ref().clone()))?;
            conditions.push(self.inner(rows).gt(lit(0_i64)));
        }
        let params = AggregateFunctionParams {
            args: vec![ident(format!("distinct{index}"))],
            distinct: false,
            filter: conjunction(conditions).map(Box::new),
            ..call.params.clone()
        };
        Ok(self.outer(Expr::AggregateFunction(AggregateFunction { func: Arc::clone(&call.func), params })))
    }

    /// Returns the result of any other call, from its parts in the first grouping set.
    fn combined(&mut self, call: &AggregateFunction) -> Result<Expr> {
        let (name, argument) = (call.func.name(), &call.params.args[0]);
        let part = self.inner(Expr::AggregateFunction(call.clone()));
        let whole = self.call(if name == "count" { "sum" } else { name }, part.clone(), self.is_in_set(0))?;
        let whole = self.outer(whole);
        match (name, argument.get_type(self.original.input.schema())?) {
            ("count", _) => when(whole.clone().is_not_null(), whole).otherwise(lit(0_i64)),
            // A part that has values and is NULL has overflowed, and then the whole sum is NULL.
            ("sum", DataType::Decimal128(precision, _)) if precision > SAFE_PRECISION => {
                let values = self.call("count", argument.clone(), call.params.filter.as_deref().cloned())?;
                let has_overflowed = part.is_null().and(self.inner(values).gt(lit(0_i64)));
                let overflows = self.call("count", lit(1_i64), Some(has_overflowed))?;
                when(self.outer(overflows).eq(lit(0_i64)), whole).end()
            }
            _ => Ok(whole),
        }
    }

    /// Returns the condition for the inner groups of one argument, unless there are no others.
    fn is_in_set(&self, index: usize) -> Option<Expr> {
        // The id has a 1 for each argument that the set lacks.
        let count = self.arguments.len();
        let id: u8 = ((1 << count) - 1) ^ (1 << (count - 1 - index));
        (count > 1).then(|| ident(Aggregate::INTERNAL_GROUPING_ID).eq(lit(id)))
    }

    fn call(&self, function: &str, argument: Expr, filter: Option<Expr>) -> Result<Expr> {
        let (function, filter) = (self.state.udaf(function)?, filter.map(Box::new));
        let call = AggregateFunction::new_udf(function, vec![argument], false, filter, vec![], None);
        Ok(Expr::AggregateFunction(call))
    }

    fn inner(&mut self, call: Expr) -> Expr {
        column_of(call, &mut self.inner_calls, "part")
    }

    fn outer(&mut self, call: Expr) -> Expr {
        column_of(call, &mut self.outer_calls, "result")
    }
}

/// Returns the column of `call`, and adds the call unless `calls` has it.
pub(super) fn column_of(call: Expr, calls: &mut Vec<Expr>, prefix: &str) -> Expr {
    let index = calls.iter().take_while(|other| *unaliased(other) != call).count();
    let name = format!("{prefix}{index}");
    if index == calls.len() {
        calls.push(call.alias(&name));
    }
    ident(name)
}
