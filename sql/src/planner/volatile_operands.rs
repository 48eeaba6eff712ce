//! Computes keys and arguments that call a function such as `RAND()` once for each row, as columns of their
//! operator's input. An exchange, a merge, a spill and a restore would each evaluate a key again, and `AVG`
//! would sum other values than it counts.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{Expr, LogicalPlan, Projection, Volatility, expr_rewriter::NamePreserver, ident},
};
use thalweg_plan::{
    bare_expr::unaliased,
    functions::{aggregate::PACKED_TUPLE, temporal::PROCTIME},
    tree::{LogicalTree as _, Tree as _},
};

const COLUMN_PREFIX: &str = "__operand_";

/// Rewrites an optimized plan.
pub(super) fn lower(plan: LogicalPlan) -> Result<LogicalPlan> {
    let lowered = plan.rewrite_plans_up(|node| match node {
        LogicalPlan::Projection(projection) => Ok(merge_projections(projection)),
        _ if has_volatile_operand(&node) => with_columns(node).map(Transformed::yes),
        _ => Ok(Transformed::no(node)),
    });
    lowered.data()
}

/// Processing time does not count, because the operators leave it out when they compare rows.
pub(super) fn is_volatile(expr: &Expr) -> bool {
    let is_volatile_call = |expr: &Expr| {
        Ok(matches!(expr, Expr::ScalarFunction(call)
            if call.func.signature().volatility == Volatility::Volatile && call.name() != PROCTIME))
    };
    expr.exists(is_volatile_call).unwrap_or(true)
}

fn has_volatile_operand(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Aggregate(it) => it.group_expr.iter().chain(&it.aggr_expr).any(is_volatile),
        LogicalPlan::Window(it) => it.window_expr.iter().any(is_volatile),
        LogicalPlan::Sort(it) => it.expr.iter().any(|key| is_volatile(&key.expr)),
        LogicalPlan::Join(it) => it.on.iter().any(|(left, right)| is_volatile(left) || is_volatile(right)),
        _ => false,
    }
}

fn with_columns(mut node: LogicalPlan) -> Result<LogicalPlan> {
    let schema = Arc::clone(node.schema());
    let mut inputs = [0, 1].map(|input| Operands { input, values: Vec::new() });
    if let LogicalPlan::Join(join) = &mut node {
        for (left, right) in &mut join.on {
            *left = inputs[0].replace(std::mem::take(left))?;
            *right = inputs[1].replace(std::mem::take(right))?;
        }
    } else {
        let names = NamePreserver::new(&node);
        let mut replace = |expr: Expr| {
            let name = names.save(&expr);
            Ok(Transformed::yes(name.restore(inputs[0].replace(expr)?)))
        };
        let replaced = node.rewrite_expressions(|expr| match expr {
            Expr::GroupingSet(_) => expr.map_children(&mut replace),
            _ => replace(expr),
        });
        node = replaced?.data;
    }
    let mut inputs = inputs.into_iter();
    let node = node.map_children(|input| match inputs.next() {
        Some(operands) if !operands.values.is_empty() => operands.append_to(input).map(Transformed::yes),
        _ => Ok(Transformed::no(input)),
    });
    Ok(match node?.data {
        aggregate @ LogicalPlan::Aggregate(_) => aggregate,
        node => {
            LogicalPlan::Projection(Projection::new_from_schema(Arc::new(node.recompute_schema()?), schema))
        }
    })
}

/// The streaming planner finds the sort of a `LIMIT` through one projection only.
fn merge_projections(mut outer: Projection) -> Transformed<LogicalPlan> {
    if let LogicalPlan::Projection(inner) = outer.input.as_ref()
        && let LogicalPlan::Sort(sort) = inner.input.as_ref()
        && sort.input.schema().fields().last().is_some_and(|field| field.name().starts_with(COLUMN_PREFIX))
        && inner.expr.iter().all(|expr| expr.try_as_col().is_some())
    {
        outer.input = Arc::clone(&inner.input);
        return Transformed::yes(LogicalPlan::Projection(outer));
    }
    Transformed::no(LogicalPlan::Projection(outer))
}

/// The volatile operands that a node computes from one of its inputs.
struct Operands {
    input: usize,
    values: Vec<Expr>,
}

impl Operands {
    /// Replaces a key, or the operands of a call, with columns. Calls share the column of an equal operand, but
    /// the arguments of one aggregate, as in `CORR(RAND(), RAND())`, do not.
    fn replace(&mut self, expr: Expr) -> Result<Expr> {
        let (mut used, is_window) = (Vec::new(), matches!(unaliased(&expr), Expr::WindowFunction(_)));
        let replaced = expr.transform_down(|expr| match &expr {
            Expr::Alias(_) | Expr::AggregateFunction(_) | Expr::WindowFunction(_) => {
                Ok(Transformed::no(expr))
            }
            Expr::ScalarFunction(call) if call.name() == PACKED_TUPLE => Ok(Transformed::no(expr)),
            _ if is_volatile(&expr) => {
                let shared = (0..self.values.len()).find(|at| self.values[*at] == expr && !used.contains(at));
                let at = shared.unwrap_or_else(|| {
                    self.values.push(expr);
                    self.values.len() - 1
                });
                // All calls of a window must end up with the same keys.
                used.extend((!is_window).then_some(at));
                Ok(Transformed::yes(ident(self.name(at))))
            }
            _ => Ok(Transformed::no(expr)),
        });
        replaced.data()
    }

    fn append_to(&self, input: LogicalPlan) -> Result<LogicalPlan> {
        let own = input.schema().columns().into_iter().map(Expr::Column);
        let added = self.values.iter().enumerate().map(|(at, value)| value.clone().alias(self.name(at)));
        Projection::try_new(own.chain(added).collect(), Arc::new(input)).map(LogicalPlan::Projection)
    }

    fn name(&self, at: usize) -> String {
        format!("{COLUMN_PREFIX}{}_{at}", self.input)
    }
}
