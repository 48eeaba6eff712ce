//! Keeps a [fallible](crate::fallible) join key from the rows that the join's other conditions exclude. A join
//! computes its keys for all rows of its inputs.

use datafusion::{
    common::{DFSchema, NullEquality, Result, tree_node::Transformed},
    logical_expr::{
        Expr, Join, LogicalPlan,
        utils::{conjunction, split_conjunction},
    },
    optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule},
};

use super::{fallible_branches::branch_on, fallible_filters::is_plain};
use crate::{fallible::is_fallible, functions::user::ExternalFunction, hinted::HintedNode, tree::Tree as _};

/// Must run after `push_down_filter`.
#[derive(Debug)]
pub enum FallibleKeys {
    /// Moves a key into the filter if the join has a key that cannot fail. Only a batch join indexes its filter.
    IntoFilter,
    /// Computes a key only for the rows that meet the join's conditions on their own side.
    Guard,
}

impl OptimizerRule for FallibleKeys {
    fn name(&self) -> &str {
        match self {
            Self::IntoFilter => "fallible_keys_into_filter",
            Self::Guard => "guard_fallible_keys",
        }
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, mut plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let mut is_changed = false;
        if let LogicalPlan::Join(join) = &mut plan
            && !join.null_aware
        {
            if matches!(self, Self::IntoFilter) {
                is_changed = move_into_filter(join)?;
            } else if let Some(filter) = &join.filter {
                for (left, right) in &mut join.on {
                    is_changed |= guard(left, filter, join.left.schema());
                    is_changed |= guard(right, filter, join.right.schema());
                }
            }
        }
        Ok(Transformed::new_transformed(plan, is_changed))
    }
}

fn move_into_filter(join: &mut Join) -> Result<bool> {
    // The filter would call a user's function for each pair of rows.
    let (moved, kept): (Vec<_>, Vec<_>) = join.on.iter().cloned().partition(|(left, right)| {
        (is_fallible(left, join.left.schema()) || is_fallible(right, join.right.schema()))
            && [left, right].into_iter().all(|key| is_plain(key) && !calls_user(key))
    });
    // A lookup or temporal join needs all its keys.
    let may_be_lookup = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::Extension(it) if !it.node.as_any().is::<HintedNode>()))
    };
    if moved.is_empty()
        || kept.is_empty()
        || join.null_equality == NullEquality::NullEqualsNull
        || join.right.as_ref().exists(may_be_lookup)?
    {
        return Ok(false);
    }
    // Without `IS TRUE`, the next pass would make them keys again.
    let tests = moved.into_iter().map(|(left, right)| left.eq(right).is_true());
    join.filter = conjunction(join.filter.take().into_iter().chain(tests));
    join.on = kept;
    Ok(true)
}

fn calls_user(key: &Expr) -> bool {
    let found = key.exists(|part| {
        Ok(matches!(part, Expr::ScalarFunction(call) if ExternalFunction::of_scalar(&call.func).is_some()))
    });
    found.unwrap_or(true)
}

fn guard(key: &mut Expr, filter: &Expr, side: &DFSchema) -> bool {
    let is_guarded = matches!(&*key, Expr::Case(case) if case.expr.is_some() && case.else_expr.is_none());
    if is_guarded || !is_fallible(key, side) {
        return false;
    }
    let own = split_conjunction(filter).into_iter().filter(|condition| {
        condition.column_refs().into_iter().all(|column| side.has_column(column))
            && is_plain(condition)
            && !is_fallible(condition, side)
    });
    let Some(can_match) = conjunction(own.cloned()) else { return false };
    *key = branch_on(can_match, vec![(true, key.clone())], None);
    true
}
