//! Finds the cheapest join order by dynamic programming over sets of relations, represented as bit masks. It
//! considers bushy trees but no cross products.

use std::sync::Arc;

use datafusion::physical_plan::{
    ExecutionPlan, ExecutionPlanProperties as _,
    filter::FilterExec,
    projection::ProjectionExec,
    statistics::{StatisticsArgs, StatisticsContext},
};

use super::join_graph::{ColumnRef, JoinGraph};
use crate::estimate::value_range;

/// The cost of a build row, which is hashed, stored and looked up. A probe row and an output row each cost 1.
const BUILD_ROW_COST: f64 = 3.0;

/// The assumed selectivity of a non-equality condition.
const CONDITION_SELECTIVITY: f64 = 0.2;

/// A join tree over the relations of a graph.
#[derive(Debug, Clone, PartialEq)]
pub enum Tree {
    /// An index into the graph's relations.
    Relation(usize),
    /// A hash join that builds on the side with fewer estimated rows.
    Join { build: Box<Tree>, probe: Box<Tree>, build_rows: f64 },
}

/// The estimated statistics of a relation.
struct Relation {
    rows: f64,
    /// The row count before filters.
    base_rows: f64,
    /// An upper bound on each column's number of distinct values.
    values: Vec<f64>,
}

/// The cheapest known plan for one set of relations.
#[derive(Clone)]
struct Best {
    cost: f64,
    rows: f64,
    /// The build set and the probe set. `None` for a single relation.
    split: Option<(usize, usize)>,
}

/// Returns the cheapest tree and its estimated rows, or `None` if a row count is unknown or the graph is not
/// connected.
pub fn cheapest(graph: &JoinGraph) -> Option<(Tree, f64)> {
    let relations = graph.relations.iter().map(relation).collect::<Option<Vec<_>>>()?;
    let all = (1usize << relations.len()) - 1;
    let mut best: Vec<Option<Best>> = vec![None; all + 1];
    for (position, relation) in relations.iter().enumerate() {
        best[1 << position] = Some(Best { cost: 0.0, rows: relation.rows, split: None });
    }
    // A subset's mask is smaller than the set's, so all subsets are already solved.
    for set in 1..=all {
        if set.count_ones() < 2 {
            continue;
        }
        let mut part = (set - 1) & set;
        while part > 0 {
            let rest = set & !part;
            if part < rest {
                consider(graph, &relations, &mut best, part, rest);
            }
            part = (part - 1) & set;
        }
    }
    best[all].as_ref().map(|whole| (tree(&best, all), whole.rows))
}

fn consider(graph: &JoinGraph, relations: &[Relation], best: &mut [Option<Best>], a: usize, b: usize) {
    let (Some(left), Some(right)) = (&best[a], &best[b]) else { return };
    let Some(keys) = key_values(graph, relations, a, b) else { return };
    let conditions = graph.conditions.iter().filter(|condition| {
        let set = condition.columns.iter().fold(0, |set, member| set | 1 << member.relation);
        set & !(a | b) == 0 && set & !a != 0 && set & !b != 0
    });
    let selectivity = CONDITION_SELECTIVITY.powi(conditions.count() as i32);
    let rows = (left.rows * right.rows / keys * selectivity).max(1.0);
    let (build, probe) = if left.rows <= right.rows { (a, b) } else { (b, a) };
    let (few, many) = (left.rows.min(right.rows), left.rows.max(right.rows));
    let cost = left.cost + right.cost + few * BUILD_ROW_COST + many + rows;
    let known = &mut best[a | b];
    let rows = known.as_ref().map_or(rows, |known| known.rows.min(rows));
    if known.as_ref().is_none_or(|known| cost < known.cost) {
        *known = Some(Best { cost, rows, split: Some((build, probe)) });
    } else if let Some(known) = known {
        known.rows = rows;
    }
}

/// Estimates the number of distinct join keys between two sets. Returns `None` if no equality connects them.
fn key_values(graph: &JoinGraph, relations: &[Relation], a: usize, b: usize) -> Option<f64> {
    let within = |member: &ColumnRef, set: usize| set & (1 << member.relation) != 0;
    let crossing: Vec<&Vec<ColumnRef>> = graph
        .classes
        .iter()
        .filter(|class| {
            class.iter().any(|member| within(member, a)) && class.iter().any(|member| within(member, b))
        })
        .collect();
    if crossing.is_empty() {
        return None;
    }
    // Assume that the column with the fewest values is the primary key. The ranges of the foreign keys are
    // only upper bounds.
    let values = |class: &Vec<ColumnRef>| {
        class
            .iter()
            .map(|member| relations[member.relation].values[member.column])
            .fold(f64::INFINITY, f64::min)
    };
    let product: f64 = crossing.iter().map(|class| values(class)).product();
    // A composite key cannot have more values than the row count of a relation that has all its columns.
    let holders = relations.iter().enumerate().filter(|(position, _)| {
        (a | b) & (1 << position) != 0
            && crossing.iter().all(|class| class.iter().any(|member| member.relation == *position))
    });
    Some(holders.map(|(_, relation)| relation.base_rows).fold(product, f64::min).max(1.0))
}

fn tree(best: &[Option<Best>], set: usize) -> Tree {
    match best[set].as_ref().and_then(|best| best.split) {
        None => Tree::Relation(set.trailing_zeros() as usize),
        Some((build, probe)) => Tree::Join {
            build: Box::new(tree(best, build)),
            probe: Box::new(tree(best, probe)),
            build_rows: best[build].as_ref().map_or(f64::INFINITY, |best| best.rows),
        },
    }
}

fn relation(plan: &Arc<dyn ExecutionPlan>) -> Option<Relation> {
    let statistics = StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new()).ok()?;
    let rows = *statistics.num_rows.get_value()? as f64;
    let base_rows = base_rows(plan).unwrap_or(rows).max(rows).max(1.0);
    let values = statistics.column_statistics.iter().map(|column| {
        let counted = column.distinct_count.get_value().map(|count| *count as f64);
        let range = || value_range(column.min_value.get_value()?, column.max_value.get_value()?);
        counted.or_else(range).unwrap_or(base_rows).clamp(1.0, base_rows)
    });
    Some(Relation { rows: rows.max(1.0), base_rows, values: values.collect() })
}

/// Returns the relation's row count before its filters.
fn base_rows(plan: &Arc<dyn ExecutionPlan>) -> Option<f64> {
    let mut plan = plan;
    while plan.downcast_ref::<FilterExec>().is_some() || plan.downcast_ref::<ProjectionExec>().is_some() {
        plan = plan.children().first()?;
    }
    debug_assert!(plan.output_partitioning().partition_count() > 0);
    let statistics = StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new()).ok()?;
    statistics.num_rows.get_value().map(|rows| *rows as f64)
}
