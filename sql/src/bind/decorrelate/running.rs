//! Evaluates a subquery that is correlated by an inequality, such as `b.ts < a.ts`, without listing each pair.
//!
//! The sorted outer values divide the inner rows into intervals. A range join gives each inner row to the first
//! outer value that admits it, and a running aggregate passes it on to the later ones. Only the outer values
//! are sorted, so a large inner table costs no more than in a join.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::DataType,
    common::{JoinType, Result},
    execution::{FunctionRegistry as _, SessionState},
    functions::math::expr_fn::isnan,
    logical_expr::{
        Aggregate, AggregateUDF, Case, Expr, ExprFunctionExt as _, ExprSchemable as _, LogicalPlan,
        LogicalPlanBuilder, Operator, SortExpr, binary_expr, expr::AggregateFunction, lit, not, when,
    },
};
use thalweg_plan::{
    bare_expr::uncast,
    functions::aggregate::{SAFE_PRECISION, min_max},
    tree::Tree as _,
};

use super::correlation::{Comparison, Correlation, earlier_rows, is_decomposable, is_ordered, over};
use crate::bind::{column, columns_of};

/// The distinct outer values that a subquery of a batch job reads.
pub struct Running<'a> {
    pub values: &'a LogicalPlan,
    pub state: &'a SessionState,
}

impl Running<'_> {
    /// Returns a row for each of the values, and the results of an aggregation without keys in that row. Returns
    /// `None` if the aggregation has another form.
    pub fn aggregate(&self, aggregate: &Aggregate) -> Result<Option<(LogicalPlanBuilder, Vec<Expr>)>> {
        let Some(correlation) = Correlation::of(&aggregate.input) else { return Ok(None) };
        let calls = correlation.calls(&aggregate.aggr_expr).filter(|calls| calls.iter().all(is_decomposable));
        match (&correlation.inequalities[..], calls) {
            ([bound], Some(calls)) if bound.operator != Operator::NotEq => {
                self.results(&correlation, bound, calls).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Returns the values with a further column, and the condition by which that column picks the rows of
    /// `filter` that sort first. Returns `None` if the filter has another form.
    pub fn first_rows(&self, filter: &LogicalPlan, order: &SortExpr) -> Result<Option<(LogicalPlan, Expr)>> {
        let Some(correlation) = Correlation::of(filter).filter(|it| it.is_local(&order.expr)) else {
            return Ok(None);
        };
        let key = &order.expr;
        // The first row within one bound is either within the opposite bounds too, or no row is.
        let is_opposite = |bound: &Comparison| bound.inner == *key && bound.is_upper() == order.asc;
        let bounds: Vec<_> = match &correlation.inequalities[..] {
            [only] => vec![only],
            several => several.iter().filter(|bound| !is_opposite(bound)).collect(),
        };
        let [bound] = bounds[..] else { return Ok(None) };
        let may_be_null = bound.inner != *key && uncast(&bound.inner) != key;
        if correlation.inequalities.iter().any(|bound| bound.operator == Operator::NotEq)
            || (may_be_null && order.nulls_first)
            || !is_ordered(&key.get_type(correlation.rows.schema())?)
            || correlation.filtered()?.plan().exists(|node| Ok(may_differ(node)))?
        {
            return Ok(None);
        }
        let extreme = call(if order.asc { min_max::min() } else { min_max::max() }, key.clone());
        let (rows, results) = self.results(&correlation, bound, vec![extreme])?;
        let name = self.name("__first");
        let results = results.into_iter().map(|result| result.alias(&name));
        let values = rows.project(columns_of(self.values.schema()).chain(results))?.build()?;
        let equals = if may_be_null { Operator::IsNotDistinctFrom } else { Operator::Eq };
        Ok(Some((values, binary_expr(key.clone(), equals, column(&name)))))
    }

    fn results(
        &self,
        correlation: &Correlation<'_>,
        bound: &Comparison,
        calls: Vec<AggregateFunction>,
    ) -> Result<(LogicalPlanBuilder, Vec<Expr>)> {
        let keys: Vec<Expr> = correlation.equalities.iter().map(|equal| equal.outer.clone()).collect();
        // NaN sorts last, but like NULL it fails each comparison.
        let limit = match bound.data_type.is_floating() {
            true => when(not(isnan(bound.outer.clone())), bound.outer.clone()).end()?,
            false => bound.outer.clone(),
        };
        // A NULL admits no row, and must not get the rows of other values either.
        let order = limit.clone().sort(bound.is_upper(), true);
        let (previous, position) = (self.name("__previous"), self.name("__position"));
        let lag = self.state.udwf("lag")?.call(vec![limit.clone()]);
        let lag = lag.partition_by(keys.clone()).order_by(vec![order.clone()]).build()?.alias(&previous);
        let inner = columns_of(correlation.rows.schema()).chain([bound.inner.clone().alias(&position)]);
        let inner = correlation.filtered()?.project(inner)?.build()?;
        let admits = |limit| binary_expr(column(&position), bound.operator, limit);
        let in_interval = [admits(limit), column(&previous).is_null().or(not(admits(column(&previous))))];
        let conditions =
            correlation.equalities.iter().map(|equal| equal.inner.clone().eq(equal.outer.clone()));
        let intervals = LogicalPlanBuilder::from(self.values.clone()).window([lag])?;
        let joined = intervals.join_on(inner, JoinType::Left, conditions.chain(in_interval))?;

        let (mut parts, mut totals) = (Vec::new(), Vec::new());
        let mut part = |mut call: AggregateFunction| {
            // An interval without rows is padded with NULLs, and no call may count that row or fail for it.
            for argument in call.params.args.iter_mut().filter(|it| !matches!(it, Expr::Column(_))) {
                let branch = (Box::new(column(&position).is_not_null()), Box::new(std::mem::take(argument)));
                *argument = Expr::Case(Case::new(None, vec![branch], None));
            }
            let name = self.name("__part");
            parts.push(Expr::AggregateFunction(call).alias(&name));
            column(&name)
        };
        let mut total = |function, part| {
            let name = self.name("__total");
            totals.push(over(call(function, part), &keys, &order, earlier_rows(true)).alias(&name));
            column(&name)
        };
        let (count, sum) = (self.state.udaf("count")?, self.state.udaf("sum")?);
        let mut results = Vec::new();
        for whole in calls {
            let (function, own) = (Arc::clone(&whole.func), part(whole.clone()));
            results.push(if function.name() == "count" {
                let rows = total(Arc::clone(&sum), own);
                when(rows.clone().is_not_null(), rows).otherwise(lit(0_i64))?
            } else if may_overflow(&whole, correlation.rows) {
                // A part that has values and is NULL has overflowed, and then the whole sum is NULL.
                let values = part(AggregateFunction { func: Arc::clone(&count), ..whole });
                let overflow = when(own.clone().is_null().and(values.gt(lit(0_i64))), lit(true)).end()?;
                when(total(Arc::clone(&count), overflow).eq(lit(0_i64)), total(function, own)).end()?
            } else {
                total(function, own)
            });
        }
        Ok((joined.aggregate(columns_of(self.values.schema()), parts)?.window(totals)?, results))
    }

    fn name(&self, prefix: &str) -> String {
        self.state.execution_props().alias_generator.next(prefix)
    }
}

/// Returns whether a call is a sum of decimals that may be NULL because it has too many digits.
pub fn may_overflow(call: &AggregateFunction, rows: &LogicalPlan) -> bool {
    let is_wide = |argument: &Expr| matches!(argument.get_type(rows.schema()), Ok(DataType::Decimal128(digits, _)) if digits > SAFE_PRECISION);
    call.func.name() == "sum" && call.params.args.iter().any(is_wide)
}

fn call(function: Arc<AggregateUDF>, argument: Expr) -> AggregateFunction {
    AggregateFunction::new_udf(function, vec![argument], false, None, Vec::new(), None)
}

/// Returns whether a node may return other rows when it runs a second time.
fn may_differ(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Limit(_) | LogicalPlan::Window(_))
        || node.expressions().iter().any(Expr::is_volatile)
}
