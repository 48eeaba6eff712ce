//! Keeps the keys of `IS NOT DISTINCT FROM` apart from those of `=`.
//!
//! A join has one flag for whether NULL keys match. DataFusion ignores it when it adds keys to an inner join
//! or moves them between joins, so that `=` matches NULLs or `IS NOT DISTINCT FROM` does not.

use datafusion::{
    common::{JoinType, NullEquality, Result, tree_node::Transformed},
    logical_expr::{
        Expr, LogicalPlan, Operator, binary_expr,
        utils::{conjunction, split_conjunction},
    },
    optimizer::{
        ApplyOrder, OptimizerConfig, OptimizerRule, extract_equijoin_predicate::ExtractEquijoinPredicate,
    },
};

/// A pair of rules around those that move conditions.
#[derive(Debug)]
pub enum NullSafeKeys {
    /// Turns the null-safe keys of inner joins back into conditions.
    Release,
    /// Chooses the keys of those joins again, from all their conditions.
    Restore,
}

impl OptimizerRule for NullSafeKeys {
    fn name(&self) -> &str {
        match self {
            Self::Release => "release_null_safe_keys",
            Self::Restore => "restore_null_safe_keys",
        }
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        release(plan).transform_data(|plan| match (self, &plan) {
            (Self::Restore, LogicalPlan::Join(join))
                if join.on.is_empty() && join.filter.iter().any(is_null_safe) =>
            {
                ExtractEquijoinPredicate::new().rewrite(plan, config)
            }
            _ => Ok(Transformed::no(plan)),
        })
    }
}

fn release(plan: LogicalPlan) -> Transformed<LogicalPlan> {
    match plan {
        LogicalPlan::Join(mut join)
            if join.join_type == JoinType::Inner && join.null_equality == NullEquality::NullEqualsNull =>
        {
            let keys =
                join.on.drain(..).map(|(left, right)| binary_expr(left, Operator::IsNotDistinctFrom, right));
            join.filter = conjunction(keys.chain(join.filter.take()));
            join.null_equality = NullEquality::NullEqualsNothing;
            Transformed::yes(LogicalPlan::Join(join))
        }
        other => Transformed::no(other),
    }
}

fn is_null_safe(condition: &Expr) -> bool {
    let mut parts = split_conjunction(condition).into_iter();
    parts.any(|part| matches!(part, Expr::BinaryExpr(test) if test.op == Operator::IsNotDistinctFrom))
}
