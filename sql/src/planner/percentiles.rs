//! Gives the `PERCENTILE` calls of a batch `GROUP BY` an aggregate of their own, whose result is small however
//! large a group is. The analyzer has made each a function of an array with the group's numbers, which a stream
//! stores.

use std::{collections::BTreeMap, sync::Arc};

use datafusion::{
    arrow::{
        array::{Array as _, AsArray as _, RecordBatch, RecordBatchOptions},
        datatypes::{Float64Type, Schema},
    },
    common::{
        DFSchema, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _},
    },
    execution::{FunctionRegistry as _, SessionState},
    logical_expr::{Aggregate, Expr, LogicalPlan, Projection, expr::AggregateFunction, ident, lit},
};
use thalweg_plan::{
    bare_expr::unaliased,
    functions::aggregate::{PICKED_PERCENTILE, percentiles},
    tree::{LogicalTree as _, Tree as _},
};

/// Rewrites an analyzed plan, in which a projection that finishes its calls still follows each aggregate. The
/// optimizer then drops the unused arrays.
pub(super) fn lower(plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
    let lowered = plan.rewrite_plans_up(|node| {
        let LogicalPlan::Projection(projection) = &node else { return Ok(Transformed::no(node)) };
        let LogicalPlan::Aggregate(aggregate) = projection.input.as_ref() else {
            return Ok(Transformed::no(node));
        };
        let mut calls = Calls { aggregate, state, fractions: BTreeMap::new() };
        let columns =
            projection.expr.iter().map(|expr| expr.clone().transform_up(|expr| calls.replace(expr)).data());
        let columns = columns.collect::<Result<Vec<_>>>()?;
        if calls.fractions.is_empty() {
            return Ok(Transformed::no(node));
        }
        let projection =
            Projection::try_new_with_schema(columns, calls.into_plan()?, Arc::clone(&projection.schema))?;
        Ok(Transformed::yes(LogicalPlan::Projection(projection)))
    });
    lowered.data()
}

struct Calls<'a> {
    aggregate: &'a Aggregate,
    state: &'a SessionState,
    /// The wanted fractions of each array, by the position of the call that collects it.
    fractions: BTreeMap<usize, (&'a AggregateFunction, Vec<f64>)>,
}

impl<'a> Calls<'a> {
    fn replace(&mut self, expr: Expr) -> Result<Transformed<Expr>> {
        let Expr::ScalarFunction(finish) = &expr else { return Ok(Transformed::no(expr)) };
        let ("percentile_of", [entries, fraction]) = (finish.name(), &finish.args[..]) else {
            return Ok(Transformed::no(expr));
        };
        let (Some((index, collect)), Some(fraction)) =
            (self.collecting_call(entries), self.constant(fraction))
        else {
            return Ok(Transformed::no(expr));
        };
        let Some(wanted) = valid_fractions(&fraction) else { return Ok(Transformed::no(expr)) };
        let (_, fractions) = self.fractions.entry(index).or_insert((collect, Vec::new()));
        let mut arguments = vec![ident(name(index)), lit(fractions.len() as i64)];
        arguments.extend(fraction.data_type().is_nested().then(|| lit(wanted.len() as i64)));
        fractions.extend(wanted);
        Ok(Transformed::yes(self.state.udf(PICKED_PERCENTILE)?.call(arguments)))
    }

    fn collecting_call(&self, entries: &Expr) -> Option<(usize, &'a AggregateFunction)> {
        let Aggregate { aggr_expr, schema, .. } = self.aggregate;
        let keys = schema.fields().len() - aggr_expr.len();
        let index = schema.maybe_index_of_column(entries.try_as_col()?)?.checked_sub(keys)?;
        let Expr::AggregateFunction(call) = unaliased(&aggr_expr[index]) else { return None };
        (call.func.name() == "array_agg" && !call.params.distinct).then_some((index, call))
    }

    fn constant(&self, expr: &Expr) -> Option<ScalarValue> {
        let physical = self.state.create_physical_expr(expr.clone(), &DFSchema::empty());
        let one_row = RecordBatchOptions::new().with_row_count(Some(1));
        let one_row =
            RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &one_row).ok()?;
        let value = physical.ok().filter(|_| !expr.is_volatile())?.evaluate(&one_row).ok()?;
        ScalarValue::try_from_array(&value.into_array(1).ok()?, 0).ok()
    }

    fn into_plan(self) -> Result<Arc<LogicalPlan>> {
        let Aggregate { input, group_expr, aggr_expr, .. } = self.aggregate;
        let added = self.fractions.into_iter().map(|(index, (collect, fractions))| {
            let fractions = fractions.iter().map(f64::to_string).collect::<Vec<_>>().join(",");
            let arguments = vec![
                bare_number(&collect.params.args[0]).clone(),
                lit(ScalarValue::Utf8View(Some(fractions))),
            ];
            let call = AggregateFunction::new_udf(
                percentiles(),
                arguments,
                false,
                collect.params.filter.clone(),
                vec![],
                None,
            );
            Expr::AggregateFunction(call).alias(name(index))
        });
        let calls = aggr_expr.iter().cloned().chain(added).collect();
        Ok(Arc::new(LogicalPlan::Aggregate(Aggregate::try_new(
            Arc::clone(input),
            group_expr.clone(),
            calls,
        )?)))
    }
}

fn name(index: usize) -> String {
    format!("percentiles#{index}")
}

/// Returns `None` unless there are fractions, and all of them are from 0 to 1.
fn valid_fractions(fraction: &ScalarValue) -> Option<Vec<f64>> {
    let fractions: Vec<f64> = match fraction {
        ScalarValue::Float64(fraction) => vec![(*fraction)?],
        ScalarValue::List(lists) if lists.is_valid(0) => {
            lists.value(0).as_primitive_opt::<Float64Type>()?.iter().collect::<Option<_>>()?
        }
        _ => return None,
    };
    let is_valid = !fractions.is_empty() && fractions.iter().all(|fraction| (0.0..=1.0).contains(fraction));
    is_valid.then_some(fractions)
}

/// Drops a frequency of 1 from an entry, which halves its size.
fn bare_number(entry: &Expr) -> &Expr {
    match unaliased(entry) {
        Expr::ScalarFunction(call) if call.name() == "percentile_entry" && call.args[1] == lit(1_i64) => {
            &call.args[0]
        }
        _ => entry,
    }
}
