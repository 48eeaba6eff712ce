//! Keeps filter pushdown from giving a [fallible](crate::fallible) condition rows that the query excludes.
//!
//! Such conditions come after all others, keep their written order, and stay above joins.

use std::sync::Arc;

use datafusion::{
    common::{DFSchema, HashSet, JoinType, Result, tree_node::Transformed},
    logical_expr::{
        Expr, Filter, Join, LogicalPlan, TableProviderFilterPushDown,
        utils::{conjunction, merge_schema, split_conjunction, split_conjunction_owned},
    },
    optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule},
};

use super::{
    called_columns::{any_depends_on_call, copies_call, depends_on, with_key_columns},
    fallible_branches::may_be_key,
    filters::GuardedPushDownFilter,
    lenient::lenient_copy,
};
use crate::{fallible::is_fallible, functions::user::calls_user, tree::Tree as _};

/// Takes the place of DataFusion's `push_down_filter`.
#[derive(Debug, Default)]
pub struct OrderedPushDownFilter(GuardedPushDownFilter);

impl OptimizerRule for OrderedPushDownFilter {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let (conditions, input) = split_filters(&plan);
        let reads_call = any_depends_on_call(&conditions, input);
        let mut fallible: Vec<Expr> = Vec::new();
        let mut safe = Vec::new();
        for condition in conditions {
            // Further down, a condition has the definitions of its columns. It must not overtake their guards.
            let is_ordered = is_fallible(&condition, input.schema())
                || reads_call && depends_on(&condition, input, |value, _| calls_user(value))
                || !fallible.is_empty() && depends_on(&condition, input, is_fallible);
            if is_ordered {
                fallible.push(condition);
            } else {
                safe.push(condition);
            }
        }
        if fallible.is_empty() {
            return self.push(plan, config);
        }
        for condition in &fallible {
            if let Some(copy) = pruning_copy(input, condition)
                && !safe.contains(&copy)
            {
                safe.push(copy);
            }
        }
        // A condition that must move takes those before it along, since they may guard it.
        let required = fallible.iter().rposition(|condition| is_required_in(input, condition));
        let mut pushed = self.push(filtered(with_key_columns(input, &fallible)?, safe)?, config)?.data;
        for (position, condition) in fallible.into_iter().enumerate() {
            pushed = self.push_fallible(pushed, condition, Some(position) <= required, config)?;
        }
        Ok(Transformed::yes(pushed))
    }
}

impl OrderedPushDownFilter {
    /// Applies DataFusion's rule, but not to the fallible conditions of a join's `ON`.
    fn push(&self, mut plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let input = below_filters(&plan);
        let LogicalPlan::Join(join @ Join { filter: Some(on), null_aware: false, .. }) = input else {
            return self.0.rewrite(plan, config);
        };
        let schema = merge_schema(&input.inputs());
        let (held, others): (Vec<_>, Vec<_>) =
            split_conjunction_owned(on.clone()).into_iter().partition(|part| {
                is_fallible(part, &schema) && (reads_both_sides(join, part) || !is_required_in(input, part))
            });
        if held.is_empty() {
            return self.0.rewrite(plan, config);
        }
        if let Some(join) = join_below_filters(&mut plan) {
            join.filter = conjunction(others);
        }
        let mut plan = self.0.rewrite(plan, config)?.data;
        if let Some(join) = join_below_filters(&mut plan) {
            join.filter = conjunction(join.filter.take().into_iter().chain(held));
        }
        Ok(Transformed::yes(plan))
    }

    /// Filters `plan` by one more condition, which moves down by at most one node.
    fn push_fallible(
        &self,
        plan: LogicalPlan,
        condition: Expr,
        is_required: bool,
        config: &dyn OptimizerConfig,
    ) -> Result<LogicalPlan> {
        let (earlier, input) = split_filters(&plan);
        let is_held = earlier.iter().chain([&condition]).any(|it| copies_call(it, input));
        let is_wanted = is_required
            || match input {
                LogicalPlan::TableScan(_) => earlier.is_empty() || pruning_copy(input, &condition).is_none(),
                LogicalPlan::Join(join) => {
                    earlier.is_empty() && (keeps_rows_for(join, &condition) || is_lower_key(join, &condition))
                }
                // It drops the rows whose arrays are empty.
                LogicalPlan::Unnest(_) => false,
                _ => earlier.is_empty(),
            };
        let moves = is_wanted && !is_held;
        let pushed = match input.clone() {
            input if !moves => filtered(input, vec![condition])?,
            // DataFusion would also derive a condition for each side from an `OR`.
            LogicalPlan::Join(mut join)
                if join.join_type == JoinType::Inner
                    && reads_both_sides(&join, &condition)
                    && is_plain(&condition) =>
            {
                join.filter = conjunction(join.filter.take().into_iter().chain([condition]));
                LogicalPlan::Join(join)
            }
            input => self.push(filtered(input, vec![condition])?, config)?.data,
        };
        let (later, input) = split_filters(&pushed);
        // A random condition keeps a filter of its own, so that those below it can still move.
        if !is_wanted && earlier.iter().any(Expr::is_volatile) {
            return filtered(plan, later);
        }
        filtered(input.clone(), [earlier, later].concat())
    }
}

/// Returns whether a condition depends on nothing but the columns of its row.
pub(super) fn is_plain(condition: &Expr) -> bool {
    use Expr::{Exists, InSubquery, OuterReferenceColumn, ScalarSubquery, SetComparison};
    let reads_more = |part: &Expr| {
        Ok(matches!(
            part,
            Exists(_) | InSubquery(_) | OuterReferenceColumn(..) | ScalarSubquery(_) | SetComparison(_)
        ))
    };
    !condition.is_volatile() && !condition.exists(reads_more).unwrap_or(true)
}

/// Returns whether the condition must move into `plan`: it replaces a cross product, prunes partitions, or may
/// itself be the guard of a join key or a computed column.
fn is_required_in(plan: &LogicalPlan, condition: &Expr) -> bool {
    let columns = condition.column_refs();
    let shares_column =
        |value: &Expr| value.column_refs().iter().any(|its| columns.iter().any(|own| own.name == its.name));
    let requires = |node: &LogicalPlan| {
        Ok(match node {
            LogicalPlan::Join(join) if join.on.is_empty() => reads_both_sides(join, condition),
            LogicalPlan::Join(join) => join.on.iter().any(|(left, right)| {
                [(left, join.left.schema()), (right, join.right.schema())].into_iter().any(|(key, side)| {
                    // In a lower join, the condition's columns may have other names.
                    is_fallible(key, side) && (!std::ptr::eq(node, plan) || reads(condition, side))
                })
            }),
            LogicalPlan::Projection(projection) => projection
                .expr
                .iter()
                .any(|value| shares_column(value) && is_fallible(value, projection.input.schema())),
            _ => false,
        })
    };
    plan.exists(requires).unwrap_or(false)
        || prunes(plan, condition) && pruning_copy(plan, condition).is_none()
}

/// A scan evaluates a condition for all partitions, even if other conditions exclude all their rows. Returns a
/// copy that prunes them in its place and cannot fail.
fn pruning_copy(plan: &LogicalPlan, condition: &Expr) -> Option<Expr> {
    let columns: Vec<_> = condition.column_refs().into_iter().collect();
    let reads_one_table = columns.windows(2).all(|pair| pair[0].relation == pair[1].relation);
    if !(reads_one_table && prunes(plan, condition) && is_fallible(condition, plan.schema())) {
        return None;
    }
    // Over a column that may fail, the copy would be fallible again.
    let copy = lenient_copy(condition, plan.schema()).ok()??;
    (prunes(plan, &copy) && !depends_on(&copy, plan, is_fallible)).then_some(copy)
}

/// Returns whether a scan in `plan` would apply the condition itself.
fn prunes(plan: &LogicalPlan, condition: &Expr) -> bool {
    let columns = condition.column_refs();
    let applies = |node: &LogicalPlan| {
        let LogicalPlan::TableScan(scan) = node else { return Ok(false) };
        Ok(columns.iter().all(|column| scan.source.schema().index_of(&column.name).is_ok())
            && scan.source.supports_filters_pushdown(&[condition])? == [TableProviderFilterPushDown::Exact])
    };
    is_plain(condition) && plan.exists(applies).unwrap_or(false)
}

/// A left join emits all left rows, but DataFusion copies a condition on its keys to the right side.
fn keeps_rows_for(join: &Join, condition: &Expr) -> bool {
    matches!(join.join_type, JoinType::Left | JoinType::LeftMark)
        && !reads(condition, join.right.schema())
        && join.on.iter().all(|(key, _)| key.column_refs().is_disjoint(&condition.column_refs()))
}

/// Returns whether the condition was a key of a lower join. `FallibleKeys` has put it into that join's filter,
/// which `eliminate_cross_join` lifts above all inner joins.
fn is_lower_key(join: &Join, condition: &Expr) -> bool {
    let is_its_join = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::Join(lower) if reads_both_sides(lower, condition)))
    };
    matches!(condition, Expr::IsTrue(test) if may_be_key(test) && !calls_user(test))
        && join.join_type == JoinType::Inner
        && !reads_both_sides(join, condition)
        && [&*join.left, &*join.right].into_iter().any(|side| side.exists(is_its_join).unwrap_or(false))
}

pub(super) fn reads_both_sides(join: &Join, condition: &Expr) -> bool {
    reads(condition, join.left.schema()) && reads(condition, join.right.schema())
}

fn reads(condition: &Expr, side: &DFSchema) -> bool {
    condition.column_refs().into_iter().any(|column| side.has_column(column))
}

/// Returns the conditions of the filters at the top of the plan, lowest first, and the node below them.
fn split_filters(plan: &LogicalPlan) -> (Vec<Expr>, &LogicalPlan) {
    let mut seen: HashSet<&Expr> = HashSet::new();
    let distinct = conditions_of(plan).into_iter().filter(|it| seen.insert(*it) || it.is_volatile());
    (distinct.cloned().collect(), below_filters(plan))
}

fn conditions_of(plan: &LogicalPlan) -> Vec<&Expr> {
    let LogicalPlan::Filter(filter) = plan else { return Vec::new() };
    let mut conditions = conditions_of(&filter.input);
    conditions.extend(split_conjunction(&filter.predicate));
    conditions
}

fn below_filters(plan: &LogicalPlan) -> &LogicalPlan {
    match plan {
        LogicalPlan::Filter(filter) => below_filters(&filter.input),
        other => other,
    }
}

fn join_below_filters(plan: &mut LogicalPlan) -> Option<&mut Join> {
    match plan {
        LogicalPlan::Filter(filter) => join_below_filters(Arc::make_mut(&mut filter.input)),
        LogicalPlan::Join(join) => Some(join),
        _ => None,
    }
}

fn filtered(input: LogicalPlan, conditions: Vec<Expr>) -> Result<LogicalPlan> {
    match conjunction(conditions) {
        Some(all) => Filter::try_new(all, Arc::new(input)).map(LogicalPlan::Filter),
        None => Ok(input),
    }
}
