//! Moves the partial aggregate of a `GROUP BY` below the joins that only add its keys
//! (docs/internals/decisions/0060). See Yan and Larson, "Eager Aggregation and Lazy Aggregation".
//!
//! Sales that are grouped by their customer's name are first grouped by the customer's number. The join then
//! copies names for each state and not for each sale, and the states are merged by name. A state that has
//! several matches is merged once for each, as its rows would have been.

mod calls;
mod level;

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::DataType,
    common::{
        JoinSide, JoinType, Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    physical_expr::expressions::lit,
    physical_expr_common::physical_expr::is_volatile,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy},
        joins::HashJoinExec,
    },
};

use self::{
    calls::{Calls, columns_of},
    level::{Level, named},
};
use super::cardinality::{Estimator, combinations};
use crate::{
    exec::key_filter::{column_index, join_columns},
    tree::Tree as _,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Fewer rows do not pay for planning and starting another operator.
const ROWS_MIN: f64 = 100_000.0;
/// The costs of a row. A key that is a number costs 1, as do a join's lookup and an aggregate's.
const STRING_KEY_COST: f64 = 3.0;
/// For each call, and for each column that a join copies.
const COLUMN_COST: f64 = 0.5;
/// The aggregate moves only if that is expected to save this fraction of what the rows cost from there on.
const SAVING_MIN: f64 = 0.1;

/// Must run after joins are ordered, and before the guards of `EnsureRequirements`.
#[derive(Debug)]
pub struct EarlyAggregates;

impl PhysicalOptimizerRule for EarlyAggregates {
    fn optimize(&self, plan: Plan, config: &ConfigOptions) -> Result<Plan> {
        let (mut estimator, partitions) = (Estimator::default(), config.execution.target_partitions as f64);
        plan.transform_up(|node| {
            let Some(aggregate) = node.downcast_ref::<AggregateExec>() else {
                return Ok(Transformed::no(node));
            };
            let levels = levels(aggregate, &mut estimator)?;
            let Some(lowest) = cheapest(aggregate, &levels, partitions, &mut estimator) else {
                return Ok(Transformed::no(node));
            };
            moved(aggregate, &levels[..=lowest]).map(Transformed::yes)
        })
        .data()
    }

    fn name(&self) -> &str {
        "early_aggregates"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Returns the aggregate's input, and the nodes below it that have all its arguments.
fn levels(aggregate: &AggregateExec, estimator: &mut Estimator) -> Result<Vec<Level>> {
    let (by, mut levels) = (aggregate.group_expr(), Vec::new());
    let can_move = *aggregate.mode() == AggregateMode::Partial
        && aggregate.limit_options().is_none()
        && !by.expr().is_empty()
        && !by.input_exprs().iter().any(is_volatile);
    let mut next = Calls::of(aggregate).filter(|_| can_move).map(|calls| Level {
        node: Arc::clone(aggregate.input()),
        side: JoinSide::Left,
        keys: columns_of(by.input_exprs()),
        calls,
    });
    while let Some(level) = next {
        let mut rows = |input| estimator.of(input).map(|input| input.rows);
        let is_left_larger = matches!(level.node.children()[..], [left, right] if rows(left) > rows(right));
        next = level.below(if is_left_larger { JoinSide::Left } else { JoinSide::Right })?;
        levels.push(level);
    }
    Ok(levels)
}

/// Returns the level at which grouping saves the most, if there is one. Costs are for one joined row.
fn cheapest(
    aggregate: &AggregateExec,
    levels: &[Level],
    partitions: f64,
    estimator: &mut Estimator,
) -> Option<usize> {
    let top = &levels.first().filter(|_| levels.len() > 1)?.node;
    if estimator.of(top)?.rows < ROWS_MIN {
        return None;
    }
    let calls_cost = 1.0 + aggregate.aggr_expr().len() as f64 * COLUMN_COST;
    let mut cost_above = calls_cost;
    for (key, _) in aggregate.group_expr().expr() {
        cost_above += key_cost(&key.data_type(&top.schema()).ok()?).unwrap_or(STRING_KEY_COST);
    }
    let (mut best, mut best_saving, mut rows_per_joined_row) = (None, 0.0, 1.0);
    for (index, (above, level)) in levels.iter().zip(&levels[1..]).enumerate() {
        let Some(join) = above.node.downcast_ref::<HashJoinExec>() else { continue };
        let (input, schema) = (estimator.of(&level.node)?, level.node.schema());
        let copied = join_columns(join).iter().filter(|column| column.side != level.side).count();
        cost_above += 1.0 + copied as f64 * COLUMN_COST;
        // On the probe side, the join's keys drop the rows without a match before they are grouped.
        if level.side == JoinSide::Left || !matches!(join.join_type(), JoinType::Inner | JoinType::RightSemi)
        {
            rows_per_joined_row *= (input.rows / estimator.of(&above.node)?.rows).max(1.0);
        }
        let keys_cost: Option<f64> =
            level.keys.iter().map(|key| key_cost(schema.field(*key).data_type())).sum();
        let Some(keys_cost) =
            keys_cost.filter(|_| !level.keys.is_empty() && level.calls.cannot_fail(&schema))
        else {
            continue;
        };
        // Each partition groups its own rows, whose keys are taken to be random.
        let rows_per_key = input.rows / partitions / groups(join, level, estimator)?;
        let states_per_row = -(-rows_per_key).exp_m1() / rows_per_key;
        let saving = (1.0 - states_per_row) * cost_above - (calls_cost + keys_cost) * rows_per_joined_row;
        if saving > f64::max(best_saving, cost_above * SAVING_MIN) {
            (best, best_saving) = (Some(index + 1), saving);
        }
    }
    best
}

/// Estimates the groups of a level below `join`. A foreign key has no more values than the other input's key.
fn groups(join: &HashJoinExec, level: &Level, estimator: &mut Estimator) -> Option<f64> {
    let mut inputs =
        [estimator.of(join.left())?.columns.clone(), estimator.of(join.right())?.columns.clone()];
    let own = usize::from(level.side == JoinSide::Right);
    for key in join.on().iter().filter_map(|(left, right)| Some([column_index(left)?, column_index(right)?]))
    {
        inputs[own][key[own]].allowed =
            inputs[own][key[own]].allowed.min(inputs[1 - own][key[1 - own]].domain);
    }
    Some(combinations(level.keys.iter().map(|key| inputs[own][*key])))
}

/// Returns `None` for a type whose equal values may differ, as 0.0 and -0.0 do.
fn key_cost(data_type: &DataType) -> Option<f64> {
    match data_type {
        _ if data_type.is_string() => Some(STRING_KEY_COST),
        _ if data_type.is_floating() => None,
        _ => (data_type.is_primitive() || *data_type == DataType::Boolean).then_some(1.0),
    }
}

/// Groups the rows of the last level, and merges those states where `aggregate` was.
fn moved(aggregate: &AggregateExec, levels: &[Level]) -> Result<Plan> {
    let mut plan = levels[levels.len() - 1].aggregated()?;
    for (level, below) in levels.iter().zip(&levels[1..]).rev() {
        plan = level.with_states(below, plan)?;
    }
    // States are merged from the positions that they have in the output, after the keys and the grouping id.
    let by = aggregate.group_expr();
    let placeholder = by.has_grouping_set().then(|| (lit(false), "__no_grouping_id".to_owned()));
    let states = levels[0].project(by.expr().iter().cloned().chain(placeholder).collect(), plan)?;
    let keys = (0..by.expr().len()).map(|key| named(&states, key)).collect();
    let by = PhysicalGroupBy::new(keys, by.null_expr().to_vec(), by.groups().to_vec(), by.has_grouping_set());
    let (functions, filters) = (aggregate.aggr_expr().to_vec(), vec![None; aggregate.aggr_expr().len()]);
    let mode = AggregateMode::PartialReduce;
    Ok(Arc::new(AggregateExec::try_new(mode, by, functions, filters, states, aggregate.input_schema())?))
}
