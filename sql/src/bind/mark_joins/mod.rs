//! Rewrites `IN` and `EXISTS` subqueries that are used as values: in a select list, in `CASE` or under `OR`.
//!
//! DataFusion itself turns a top-level conjunct of a filter into a semi or anti join. Every other use becomes
//! a mark join here, which adds a boolean column that says whether the row has a match. The expression then
//! reads that column. `IN` needs further marks to decide whether its result is NULL.

mod builder;

use std::sync::Arc;

use datafusion::{
    common::{
        JoinType, Result,
        alias::AliasGenerator,
        tree_node::{Transformed, TransformedResult as _},
    },
    execution::SessionState,
    logical_expr::{
        Expr, ExprSchemable as _, Filter, Join, LogicalPlan, LogicalPlanBuilder,
        expr_rewriter::NamePreserver,
        lit,
        utils::{conjunction, split_conjunction_owned},
    },
};
use thalweg_plan::tree::{LogicalTree as _, Tree as _};

pub use self::builder::JobKind;
use self::builder::{MarkJoinBuilder, unsupported};
use super::columns_of;
use crate::error::PlanError;

/// Replaces `IN` and `EXISTS` with mark joins, except where DataFusion can use a semi or anti join.
pub fn rewrite(plan: LogicalPlan, state: &SessionState, job: JobKind) -> Result<LogicalPlan, PlanError> {
    let names = &state.execution_props().alias_generator;
    let mut is_changed = false;
    let marked = plan.rewrite_plans_up(|node| {
        // A rewritten `IN` can be nullable, and the schemas above must reflect that.
        let node = if is_changed { node.recompute_schema()? } else { node };
        let marked =
            lift_subqueries(node, has_in_or_exists)?.transform_data(|node| with_marks(node, names, job))?;
        is_changed |= marked.transformed;
        Ok(marked)
    });
    marked.data().map_err(PlanError::from)
}

/// Moves an inner join's conditions with subqueries into a filter above it, where they see both sides.
pub fn lift_subqueries(
    node: LogicalPlan,
    has_subquery: fn(&Expr) -> bool,
) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Join(mut join)
            if join.join_type == JoinType::Inner && join.filter.as_ref().is_some_and(has_subquery) =>
        {
            let conditions = join.filter.take().into_iter().flat_map(split_conjunction_owned);
            let (lifted, kept): (Vec<Expr>, Vec<Expr>) = conditions.partition(has_subquery);
            join.filter = conjunction(kept);
            LogicalPlanBuilder::from(LogicalPlan::Join(join))
                .filter(conjunction(lifted).unwrap_or(lit(true)))?
                .build()
                .map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    }
}

fn with_marks(node: LogicalPlan, names: &AliasGenerator, job: JobKind) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Filter(filter) => {
            let is_own = |condition: &Expr| needs_no_mark_join(condition, &filter, job);
            let conditions = split_conjunction_owned(filter.predicate.clone());
            let (own, others): (Vec<Expr>, Vec<Expr>) = conditions.into_iter().partition(is_own);
            if others.is_empty() {
                return Ok(Transformed::no(LogicalPlan::Filter(filter)));
            }
            let mut marks = MarkJoinBuilder { rows: filter.input.as_ref().clone(), names, job };
            let others = others.into_iter().map(|condition| marks.value(condition, true));
            let conditions = others.chain(own.into_iter().map(Ok)).collect::<Result<Vec<_>>>()?;
            let filtered =
                LogicalPlanBuilder::from(marks.rows).filter(conjunction(conditions).unwrap_or(lit(true)))?;
            let own = filter.input.schema().columns().into_iter().map(Expr::Column);
            Ok(Transformed::yes(filtered.project(own)?.build()?))
        }
        LogicalPlan::Join(join)
            if job != JobKind::LegacyStream && join.filter.as_ref().is_some_and(has_in_or_exists) =>
        {
            mark_outer_join(join, names, job).map(Transformed::yes)
        }
        LogicalPlan::Projection(_)
        | LogicalPlan::Aggregate(_)
        | LogicalPlan::Window(_)
        | LogicalPlan::Sort(_)
            if node.expressions().iter().any(has_in_or_exists) =>
        {
            let inputs = node.inputs();
            let [input] = &inputs[..] else { return Ok(Transformed::no(node)) };
            let mut marks = MarkJoinBuilder { rows: (*input).clone(), names, job };
            let preserver = NamePreserver::new(&node);
            let value = |expr: Expr| {
                let name = preserver.save(&expr);
                marks.value(expr, false).map(|value| name.restore(value))
            };
            let exprs = node.expressions().into_iter().map(value).collect::<Result<Vec<_>>>()?;
            let marked = node.with_new_exprs(exprs, vec![marks.rows])?;
            if marked.schema().fields().len() == node.schema().fields().len() {
                return Ok(Transformed::yes(marked));
            }
            let own = node.schema().columns().into_iter().map(Expr::Column);
            Ok(Transformed::yes(LogicalPlanBuilder::from(marked).project(own)?.build()?))
        }
        node => Ok(Transformed::no(node)),
    }
}

/// Evaluates each subquery in the condition of an outer join on the side that it reads.
fn mark_outer_join(join: Join, names: &AliasGenerator, job: JobKind) -> Result<LogicalPlan> {
    let mut sides =
        [join.left, join.right].map(|rows| MarkJoinBuilder { rows: Arc::unwrap_or_clone(rows), names, job });
    let padded = [JoinType::Right, JoinType::Left].iter().position(|kind| *kind == join.join_type);
    let mut conditions = Vec::new();
    for condition in join.filter.into_iter().flat_map(split_conjunction_owned) {
        // A condition on the padded side alone is a filter of that side, which may be a semi join.
        if let Some(side) =
            padded.filter(|side| has_in_or_exists(&condition) && sides[*side].can_evaluate(&condition))
        {
            let rows = &mut sides[side].rows;
            *rows =
                with_marks(LogicalPlanBuilder::from(rows.clone()).filter(condition)?.build()?, names, job)?
                    .data;
            continue;
        }
        let marked = condition.transform_up(|test| {
            if !matches!(test, Expr::Exists(_) | Expr::InSubquery(_)) {
                return Ok(Transformed::no(test));
            }
            let side = sides.iter_mut().find(|side| side.can_evaluate(&test));
            side.ok_or_else(|| unsupported("reads both sides of an outer join"))?
                .value(test, false)
                .map(Transformed::yes)
        });
        conditions.push(marked.data()?);
    }
    let ([left, right], condition) = (sides, conjunction(conditions).unwrap_or(lit(true)));
    let joined = LogicalPlanBuilder::from(left.rows).join_on(right.rows, join.join_type, [condition])?;
    joined.project(columns_of(&join.schema))?.build()
}

/// Returns whether a filter conjunct needs no mark join, because it has no `IN` or `EXISTS` or because
/// DataFusion turns it into a semi or anti join.
fn needs_no_mark_join(condition: &Expr, filter: &Filter, job: JobKind) -> bool {
    let (condition, is_negated) = match condition {
        Expr::Not(inner) => (inner.as_ref(), true),
        other => (other, false),
    };
    match condition {
        Expr::Exists(_) => true,
        Expr::InSubquery(test)
            if test.expr.is_volatile() && !test.expr.any_column_refs() && !job.has_legacy_keys() =>
        {
            false
        }
        Expr::InSubquery(test) if test.negated == is_negated => !has_in_or_exists(&test.expr),
        // `NOT IN` must be null-aware. DataFusion's null-aware anti join is quadratic in repeated keys.
        Expr::InSubquery(test) if !has_in_or_exists(&test.expr) => {
            let may_be_null = test.expr.nullable(filter.input.schema()).unwrap_or(true)
                || test.subquery.subquery.schema().field(0).is_nullable();
            match test.subquery.outer_ref_columns.is_empty() {
                true => !may_be_null,
                false if job == JobKind::LegacyStream => !may_be_null,
                false => !may_be_null && !has_nullable_correlation(&test.subquery.subquery),
            }
        }
        other => !has_in_or_exists(other),
    }
}

/// DataFusion makes an anti join null-aware if any column of its condition is nullable, although a NULL in a
/// correlated predicate only means that the row is not in the subquery.
fn has_nullable_correlation(subquery: &LogicalPlan) -> bool {
    let found = subquery.exists(|node| {
        let LogicalPlan::Filter(filter) = node else { return Ok(false) };
        let correlated =
            split_conjunction_owned(filter.predicate.clone()).into_iter().filter(Expr::contains_outer);
        conjunction(correlated).map_or(Ok(false), |all| all.exists(|part| part.nullable(node.schema())))
    });
    found.unwrap_or(true)
}

fn has_in_or_exists(expr: &Expr) -> bool {
    expr.exists(|expr| Ok(matches!(expr, Expr::Exists(_) | Expr::InSubquery(_)))).unwrap_or(true)
}
