//! Rewrites the aggregations with grouping sets that DataFusion gets wrong, before the analyzer runs.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    functions_aggregate::expr_fn::count,
    logical_expr::{
        Aggregate, Expr, GroupingSet, LogicalPlan, LogicalPlanBuilder, expr_rewriter::FunctionRewrite as _,
        lit,
    },
};
use thalweg_plan::{
    functions::{collection::sort_map_values, conversion::CastRewrite},
    tree::{LogicalTree as _, Tree as _},
};

use super::{column, columns_of};

/// The number of rows in a group.
const GROUP_SIZE: &str = "__group_size";

/// An aggregate with this string in its argument keeps the grand total of no rows, which standard SQL has.
const EMPTY_TOTAL: &str = "__empty_total";

/// Drops the grand total that DataFusion's batch operator gives for no rows. A stream has none, nor has Flink.
pub fn drop_empty_totals(plan: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_plans_up(|node| match node {
        LogicalPlan::Aggregate(aggregate) if can_have_empty_total(&aggregate) => {
            let calls = aggregate.aggr_expr.into_iter().chain([count(lit(true)).alias(GROUP_SIZE)]);
            LogicalPlanBuilder::new_from_arc(aggregate.input)
                .aggregate(aggregate.group_expr, calls)?
                .filter(column(GROUP_SIZE).gt(lit(0_i64)))?
                .build()
                .map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    });
    rewritten.data()
}

fn can_have_empty_total(aggregate: &Aggregate) -> bool {
    let [Expr::GroupingSet(GroupingSet::GroupingSets(sets))] = &aggregate.group_expr[..] else {
        return false;
    };
    // The plan of a view has been rewritten before.
    let is_counted = aggregate.schema.has_column_with_unqualified_name(GROUP_SIZE);
    let is_wanted = aggregate.schema.fields().iter().any(|field| field.name().contains(EMPTY_TOTAL));
    !is_counted && !is_wanted && sets.iter().any(Vec::is_empty) && !sets.iter().all(Vec::is_empty)
}

/// Rewrites the grouping sets that have expressions as keys, or no keys at all.
pub fn rewrite(
    plan: LogicalPlan,
    config: &ConfigOptions,
    legacy_state: bool,
    sorts_maps: bool,
) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_plans_up(|node| {
        let LogicalPlan::Aggregate(aggregate) = &node else { return Ok(Transformed::no(node)) };
        let [Expr::GroupingSet(set @ GroupingSet::GroupingSets(sets))] = &aggregate.group_expr[..] else {
            return Ok(Transformed::no(node));
        };
        let keys = set.distinct_expr();
        if keys.is_empty() && !legacy_state {
            totals(aggregate, sets.len()).map(Transformed::yes)
        } else if keys.iter().any(|key| !matches!(key, Expr::Column(_))) {
            with_computed_keys(aggregate, sets, &keys, config, sorts_maps).map(Transformed::yes)
        } else {
            Ok(Transformed::no(node))
        }
    });
    rewritten.data()
}

/// Computes the grand total once for each empty set. DataFusion's operator emits nothing without a key.
fn totals(aggregate: &Aggregate, sets: usize) -> Result<LogicalPlan> {
    let mut calls = aggregate.aggr_expr.clone();
    if calls.is_empty() {
        calls.push(count(lit(1)));
    }
    let total = LogicalPlanBuilder::new_from_arc(Arc::clone(&aggregate.input))
        .aggregate(Vec::<Expr>::new(), calls)?;
    match sets {
        1 => total.build(),
        _ => total.cross_join(LogicalPlanBuilder::values(vec![vec![lit(0)]; sets])?.build()?)?.build(),
    }
}

/// Computes the keys in a projection below the aggregation. DataFusion renames a key within a grouping set
/// when it rewrites the expression, and the nodes above no longer find it.
fn with_computed_keys(
    aggregate: &Aggregate,
    sets: &[Vec<Expr>],
    keys: &[&Expr],
    config: &ConfigOptions,
    sorts_maps: bool,
) -> Result<LogicalPlan> {
    let computed = keys.iter().filter(|key| !matches!(key, Expr::Column(_)));
    let computed: Vec<_> =
        computed.enumerate().map(|(at, key)| (*key, format!("__group_key_{at}"))).collect();
    let as_column = |key: &Expr| {
        computed.iter().find(|(known, _)| *known == key).map_or_else(|| key.clone(), |(_, name)| column(name))
    };
    // A cast is a function call within `GROUPING(..)`, but not in the key that it refers to.
    let canonical = |expr: &Expr| {
        expr.clone()
            .transform_up(|part| CastRewrite.rewrite(part, aggregate.input.schema(), config))
            .data()
            .ok()
    };
    let as_key = |argument: &Expr| {
        as_column(keys.iter().copied().find(|key| canonical(key) == canonical(argument)).unwrap_or(argument))
    };
    let read_keys = |expr: Expr| match expr {
        Expr::AggregateFunction(mut call) if call.func.name() == "grouping" => {
            call.params.args = call.params.args.iter().map(as_key).collect();
            Ok(Transformed::yes(Expr::AggregateFunction(call)))
        }
        other => Ok(Transformed::no(other)),
    };
    let calls = aggregate.aggr_expr.iter().map(|call| call.clone().transform_up(read_keys).data());
    let sets = sets.iter().map(|set| set.iter().map(as_column).collect()).collect();
    let added = computed.iter().map(|(key, name)| {
        let mut value = Expr::clone(key);
        if sorts_maps {
            sort_map_values([&mut value], aggregate.input.schema());
        }
        value.alias(name)
    });
    let rows = LogicalPlanBuilder::new_from_arc(Arc::clone(&aggregate.input))
        .project(columns_of(aggregate.input.schema()).chain(added))?
        .aggregate(
            [Expr::GroupingSet(GroupingSet::GroupingSets(sets))],
            calls.collect::<Result<Vec<_>>>()?,
        )?;
    let output = columns_of(rows.schema()).zip(aggregate.schema.columns());
    let output = output.filter(|(_, original)| original.name != Aggregate::INTERNAL_GROUPING_ID);
    rows.project(output.map(|(value, original)| value.alias_qualified(original.relation, original.name)))?
        .build()
}
