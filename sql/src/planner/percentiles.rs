//! Lets a batch `PERCENTILE` without frequencies collect bare numbers, which take half the memory. A stream
//! keeps a frequency with each number, because its state is stored.

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _, TreeNode as _},
    },
    logical_expr::{Expr, LogicalPlan, expr_rewriter::NamePreserver, lit},
};
use thalweg_plan::bare_expr::unaliased;

/// Rewrites the aggregates of an optimized plan.
pub(super) fn lower(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut is_changed = false;
    let lowered = plan.transform_up_with_subqueries(|mut node| {
        if let LogicalPlan::Aggregate(aggregate) = &mut node {
            for call in &mut aggregate.aggr_expr {
                let name = NamePreserver::new_for_projection().save(call);
                let bare = std::mem::take(call).transform_down(|expr| Ok(with_bare_numbers(expr)))?;
                is_changed |= bare.transformed;
                *call = name.restore(bare.data);
            }
        }
        // The type of the collected column has changed for the nodes above.
        if is_changed { node.recompute_schema().map(Transformed::yes) } else { Ok(Transformed::no(node)) }
    });
    lowered.data()
}

fn with_bare_numbers(mut expr: Expr) -> Transformed<Expr> {
    if let Expr::AggregateFunction(call) = &mut expr
        && call.func.name() == "array_agg"
        && let Expr::ScalarFunction(entry) = unaliased(&call.params.args[0])
        && entry.name() == "percentile_entry"
        && *unaliased(&entry.args[1]) == lit(1_i64)
    {
        call.params.args = vec![entry.args[0].clone()];
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}
