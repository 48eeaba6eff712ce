//! Finds the aggregates, and the subqueries of `IN` and `EXISTS`, that a plan for one process has several times,
//! as when it reads a view twice. They are computed once. On a cluster, such copies share a vertex instead.
//!
//! Copies stay apart if all are on the probe side of a join, whose keys may make each of them cheap. So do
//! the copies of a subquery if one is a build side and the other a probe side.

use std::{cmp::Reverse, sync::Arc};

use bytes::Bytes;
use datafusion::{
    common::{JoinType, Result, tree_node::TreeNodeRecursion},
    config::ConfigOptions,
    physical_expr::{PhysicalExprRef, scalar_subquery::ScalarSubqueryExpr},
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode},
        execution_plan::replace_children_if_necessary,
        joins::HashJoinExec,
        windows::{BoundedWindowAggExec, WindowAggExec},
    },
};

use super::cardinality::Estimator;
use crate::{
    exec::{
        ExchangeSourceExec, SharedExec,
        key_filter::{column_index, trace_all, trace_equal_keys},
    },
    fingerprint::fingerprint,
    tree::Tree as _,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Puts a [`SharedExec`] above each copy. Runs before runtime filters are added, which make copies differ.
#[derive(Debug)]
pub struct SharedAggregates;

impl PhysicalOptimizerRule for SharedAggregates {
    fn optimize(&self, mut plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let mut marked: Vec<Vec<usize>> = Vec::new();
        let mut id = 0;
        for mut copies in groups_of_copies(&plan)? {
            copies.retain(|copy| !marked.iter().any(|outer| copy.path.starts_with(outer)));
            // If joins filter every copy by their keys, all copies together may cost less than the whole.
            if copies.len() < 2 || copies.iter().all(|copy| copy.is_probed) {
                continue;
            }
            for copy in copies {
                plan = mark(plan, &copy.path, id)?;
                marked.push(copy.path);
            }
            id += 1;
        }
        Ok(plan)
    }

    fn name(&self) -> &str {
        "shared_aggregates"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

struct Candidate {
    node: Plan,
    /// The inputs to follow from the root.
    path: Vec<usize>,
    /// Whether the keys of a join above may filter its input.
    is_probed: bool,
}

/// Returns the candidates that have the same fingerprint. A group comes before those inside its subplans.
fn groups_of_copies(plan: &Plan) -> Result<Vec<Vec<Candidate>>> {
    let mut candidates = Vec::new();
    find_candidates(plan, &mut Vec::new(), false, &mut candidates);
    let schemas: Vec<_> = candidates.iter().map(|candidate| candidate.node.schema()).collect();
    let mut groups: Vec<(Bytes, Vec<Candidate>)> = Vec::new();
    for (candidate, schema) in candidates.into_iter().zip(&schemas) {
        // A fingerprint lists every file, so only likely copies get one.
        if schemas.iter().filter(|other| *other == schema).count() < 2
            || candidate.node.exists(has_outer_input)?
        {
            continue;
        }
        let Some(fingerprint) = fingerprint(&candidate.node)? else { continue };
        match groups.iter_mut().find(|(known, _)| *known == fingerprint) {
            Some((_, copies)) => copies.push(candidate),
            None => groups.push((fingerprint, vec![candidate])),
        }
    }
    groups.sort_by_key(|(fingerprint, _)| Reverse(fingerprint.len()));
    Ok(groups.into_iter().map(|(_, copies)| copies).collect())
}

fn find_candidates(node: &Plan, path: &mut Vec<usize>, is_probed: bool, found: &mut Vec<Candidate>) {
    if is_final_aggregate(node) || is_window_over_groups(node) {
        found.push(Candidate { node: Arc::clone(node), path: path.clone(), is_probed });
    }
    let has_no_keys = node.downcast_ref::<AggregateExec>().is_some_and(|node| node.group_expr().is_empty());
    for (index, input) in node.children().into_iter().enumerate() {
        let is_probe_side = node.is::<HashJoinExec>() && index == 1;
        path.push(index);
        if let Some(keys) =
            subquery_keys(node, index).filter(|_| has_join(input) && !is_final_aggregate(input))
        {
            let is_probed = (is_probed || is_probe_side) && reaches_largest_table(input, &keys);
            found.push(Candidate { node: Arc::clone(input), path: path.clone(), is_probed });
        }
        find_candidates(input, path, is_probe_side || (is_probed && !has_no_keys), found);
        path.pop();
    }
}

/// If the node is a semi join that emits no column of its input `index`, returns the key columns there.
fn subquery_keys(node: &Plan, index: usize) -> Option<Vec<usize>> {
    let join = node.downcast_ref::<HashJoinExec>()?;
    let keys = join.on().iter().filter_map(|(left, right)| column_index([left, right][index]));
    matches!((join.join_type(), index), (JoinType::RightSemi, 0) | (JoinType::LeftSemi, 1))
        .then(|| keys.collect())
}

fn has_join(node: &Plan) -> bool {
    node.is::<HashJoinExec>() || node.children().into_iter().any(has_join)
}

/// Returns whether a filter on one of the columns gets to the scan that has the most rows, or may do so.
fn reaches_largest_table(node: &Plan, columns: &[usize]) -> bool {
    fn largest(node: &Plan, column: Option<usize>, estimator: &mut Estimator) -> f64 {
        let inputs = node.children();
        if inputs.is_empty() {
            return estimator.of(node).map_or(f64::INFINITY, |table| table.rows);
        }
        let followed: Vec<_> = match column {
            None => (0..inputs.len()).map(|input| (input, None)).collect(),
            Some(column) => {
                let traced = trace_all(node, &[column]).into_iter().chain(trace_equal_keys(node, &[column]));
                traced.map(|(input, columns)| (input, Some(columns[0]))).collect()
            }
        };
        followed
            .into_iter()
            .map(|(input, column)| largest(inputs[input], column, estimator))
            .fold(0.0, f64::max)
    }
    let mut estimator = Estimator::default();
    let rows = largest(node, None, &mut estimator);
    columns.iter().any(|column| largest(node, Some(*column), &mut estimator) >= rows)
}

fn is_final_aggregate(node: &Plan) -> bool {
    use AggregateMode::{Final, FinalPartitioned, Single, SinglePartitioned};
    let mode = node.downcast_ref::<AggregateExec>().map(AggregateExec::mode);
    matches!(mode, Some(Final | FinalPartitioned | Single | SinglePartitioned))
}

/// Other windows have as many rows as a table, which may cost more to keep than to compute again.
fn is_window_over_groups(node: &Plan) -> bool {
    let mut below = std::iter::successors(Some(node), |node| match node.children()[..] {
        [input] => Some(input),
        _ => None,
    });
    (node.is::<WindowAggExec>() || node.is::<BoundedWindowAggExec>()) && below.any(is_final_aggregate)
}

/// Returns whether the node reads a subquery's value or an exchange, of which a fingerprint has only a number.
fn has_outer_input(node: &Plan) -> Result<bool> {
    let mut found = node.is::<ExchangeSourceExec>();
    node.apply_expressions(&mut |expression: &PhysicalExprRef| {
        found |= expression.exists(|part| Ok(part.is::<ScalarSubqueryExpr>()))?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}

fn mark(node: Plan, path: &[usize], id: u32) -> Result<Plan> {
    let [next, rest @ ..] = path else { return Ok(Arc::new(SharedExec { id, input: node })) };
    let mut inputs: Vec<Plan> = node.children().into_iter().cloned().collect();
    inputs[*next] = mark(Arc::clone(&inputs[*next]), rest, id)?;
    replace_children_if_necessary(node, inputs)
}
