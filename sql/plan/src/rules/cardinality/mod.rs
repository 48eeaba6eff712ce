//! Estimates the rows of each node of a physical plan, from the statistics of its scans
//! (docs/internals/decisions/0060).
//!
//! DataFusion's estimates take any filter on strings to keep a fifth, and lose their way above aggregates and
//! joins. They remain for the nodes that are not known here.

mod column_values;
mod selectivity;
#[cfg(test)]
mod tests;

use std::{collections::HashMap, rc::Rc, sync::Arc};

use datafusion::{
    common::{JoinSide, JoinType},
    physical_expr::PhysicalExprRef,
    physical_plan::{
        ExecutionPlan,
        aggregates::AggregateExec,
        execution_plan::CardinalityEffect,
        filter::FilterExec,
        joins::HashJoinExec,
        projection::ProjectionExec,
        statistics::{StatisticsArgs, StatisticsContext},
        union::UnionExec,
    },
};

pub use self::column_values::{ColumnValues, combinations, join_keys};
use self::{column_values::Source, selectivity::selectivity};
use crate::exec::key_filter::{column_index, join_columns};

type Plan = Arc<dyn ExecutionPlan>;

/// The fraction of a join's pairs that a condition other than its keys is taken to keep.
pub const CONDITION_SELECTIVITY: f64 = 0.2;

/// The estimated output of a node.
#[derive(Debug, Clone)]
pub struct Cardinality {
    pub rows: f64,
    pub columns: Vec<ColumnValues>,
}

/// Estimates the rows of a plan. Returns `None` if one of its tables has no row count.
pub fn estimated_rows(plan: &Plan) -> Option<usize> {
    Estimator::default().of(plan).map(|estimate| estimate.rows as usize)
}

/// Estimates each node once.
#[derive(Default)]
pub struct Estimator {
    /// By the node's address. The node is kept, so that no other gets that address.
    known: HashMap<usize, (Plan, Option<Rc<Cardinality>>)>,
}

impl Estimator {
    /// Returns `None` if a table below `node` has no row count.
    pub fn of(&mut self, node: &Plan) -> Option<Rc<Cardinality>> {
        if let Some((_, known)) = self.known.get(&address(node)) {
            return known.clone();
        }
        let estimate = self.estimate(node).map(|Cardinality { rows, mut columns }| {
            let rows = rows.clamp(1.0, u64::MAX as f64);
            columns.iter_mut().for_each(|column| column.source.rows_left = column.source.rows_left.min(rows));
            Rc::new(Cardinality { rows, columns })
        });
        self.known.insert(address(node), (Arc::clone(node), estimate.clone()));
        estimate
    }

    fn estimate(&mut self, node: &Plan) -> Option<Cardinality> {
        if node.fetch().is_some() {
            from_statistics(node)
        } else if let Some(filter) = node.downcast_ref::<FilterExec>() {
            let Cardinality { rows, mut columns } = Rc::unwrap_or_clone(self.of(filter.input())?);
            let rows = rows * selectivity(filter.predicate(), &mut columns);
            if let Some(kept) = filter.projection() {
                columns = kept.iter().map(|column| columns[*column]).collect();
            }
            Some(Cardinality { rows, columns })
        } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
            let input = self.of(projection.input())?;
            let columns = projection.expr().iter().map(|column| input.values_of(&column.expr, node));
            Some(Cardinality { rows: input.rows, columns: columns.collect() })
        } else if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
            let input = self.of(aggregate.input())?;
            let keys: Vec<_> =
                aggregate.group_expr().expr().iter().map(|(key, _)| input.values_of(key, node)).collect();
            Some(with_unknown_columns(node, combinations(keys.clone()).min(input.rows), keys))
        } else if let Some(join) = node.downcast_ref::<HashJoinExec>() {
            let inputs = [self.of(join.left())?, self.of(join.right())?];
            Some(joined(join, node, inputs.map(Rc::unwrap_or_clone)))
        } else if node.is::<UnionExec>() {
            let inputs =
                node.children().into_iter().map(|input| self.of(input)).collect::<Option<Vec<_>>>()?;
            Some(united(node, &inputs))
        } else if let [input] = node.children()[..]
            && matches!(node.cardinality_effect(), CardinalityEffect::Equal)
            && node.schema().fields().starts_with(input.schema().fields())
        {
            let Cardinality { rows, columns } = Rc::unwrap_or_clone(self.of(input)?);
            Some(with_unknown_columns(node, rows, columns))
        } else {
            from_statistics(node)
        }
    }
}

impl Cardinality {
    /// Describes an expression over these rows, which `node` computes.
    fn values_of(&self, expression: &PhysicalExprRef, node: &Plan) -> ColumnValues {
        ColumnValues::computed(expression, &self.columns, source(node, self.rows))
    }
}

fn address(node: &Plan) -> usize {
    Arc::as_ptr(node).addr()
}

fn source(node: &Plan, rows: f64) -> Source {
    Source { id: address(node), rows: rows.max(1.0), rows_left: rows.max(1.0) }
}

fn from_statistics(node: &Plan) -> Option<Cardinality> {
    let statistics = StatisticsContext::new().compute(node.as_ref(), &StatisticsArgs::new()).ok()?;
    let rows = *statistics.num_rows.get_value()? as f64;
    let columns =
        statistics.column_statistics.iter().map(|column| ColumnValues::of(column, source(node, rows)));
    // Other nodes may change the number of rows and leave the sizes of the columns as they were.
    let is_whole_scan = node.children().is_empty() && node.fetch().is_none();
    let columns =
        columns.map(|column| ColumnValues { bytes: column.bytes.filter(|_| is_whole_scan), ..column });
    Some(with_unknown_columns(node, rows, columns.collect()))
}

/// Adds the node's columns that come after `columns`.
fn with_unknown_columns(node: &Plan, rows: f64, mut columns: Vec<ColumnValues>) -> Cardinality {
    columns.resize(node.schema().fields().len(), ColumnValues::unknown(source(node, rows)));
    Cardinality { rows, columns }
}

/// The inputs of a union are taken to have the same values.
fn united(node: &Plan, inputs: &[Rc<Cardinality>]) -> Cardinality {
    let rows = inputs.iter().map(|input| input.rows).sum();
    let columns = (0..node.schema().fields().len()).map(|column| {
        let most = |count: fn(&ColumnValues) -> f64| {
            inputs.iter().map(|input| count(&input.columns[column])).fold(1.0, f64::max)
        };
        let (domain, allowed) = (most(|values| values.domain), most(ColumnValues::distinct));
        let bytes = inputs.iter().filter_map(|input| input.columns[column].bytes).reduce(f64::max);
        ColumnValues { source: source(node, rows), domain, allowed, bounds: None, bytes }
    });
    Cardinality { rows, columns: columns.collect() }
}

fn joined(join: &HashJoinExec, node: &Plan, [mut left, mut right]: [Cardinality; 2]) -> Cardinality {
    let pairs: Vec<_> =
        join.on().iter().map(|(a, b)| [left.values_of(a, node), right.values_of(b, node)]).collect();
    let keys = join_keys(&pairs);
    let pairs_kept = if join.filter().is_some() { CONDITION_SELECTIVITY } else { 1.0 };
    let inner = left.rows * right.rows / keys * pairs_kept;
    let matched = |side: usize| (combinations(pairs.iter().map(|pair| pair[side])) / keys).min(1.0);
    let rows = match join.join_type() {
        JoinType::Inner => inner,
        JoinType::Left => inner.max(left.rows),
        JoinType::Right => inner.max(right.rows),
        JoinType::Full => inner.max(left.rows + right.rows),
        JoinType::LeftSemi => inner.min(left.rows * matched(1)),
        JoinType::RightSemi => inner.min(right.rows * matched(0)),
        JoinType::LeftAnti | JoinType::LeftMark => left.rows,
        JoinType::RightAnti | JoinType::RightMark => right.rows,
    };
    if matches!(join.join_type(), JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi) {
        for ((left_key, right_key), [a, b]) in join.on().iter().zip(&pairs) {
            for (input, key) in [(&mut left, left_key), (&mut right, right_key)] {
                if let Some(column) = column_index(key).map(|index| &mut input.columns[index]) {
                    (column.domain, column.allowed) =
                        (a.domain.min(b.domain), a.distinct().min(b.distinct()));
                }
            }
        }
    }
    let columns = join_columns(join).into_iter().map(|column| match column.side {
        JoinSide::Left => left.columns[column.index],
        JoinSide::Right => right.columns[column.index],
        JoinSide::None => ColumnValues::unknown(source(node, rows)),
    });
    Cardinality { rows, columns: columns.collect() }
}
