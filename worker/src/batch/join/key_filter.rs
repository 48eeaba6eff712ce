//! Drops probe rows that a join further up will not match, before they are exchanged, aggregated or joined
//! with other tables.

use std::sync::{Arc, OnceLock};

use arrow::{array::BooleanArray, compute::filter_record_batch};
use datafusion::{
    common::{JoinSide, JoinType},
    error::Result,
    physical_expr::{PhysicalExprRef, expressions::Column},
    physical_plan::{
        aggregates::AggregateExec, coalesce_partitions::CoalescePartitionsExec,
        execution_plan::replace_children_if_necessary, filter::FilterExec, joins::HashJoinExec,
        projection::ProjectionExec, repartition::RepartitionExec,
    },
};
use futures::StreamExt as _;

use super::{runtime_filter::RuntimeFilter, spec::Join};
use crate::batch::{
    keys,
    node::{BatchOperator, OperatorExec, Plan, coalesced, open},
    run::{Batches, Run},
};

/// After a batch that mostly passes, this many are not checked: copying them would cost more than it saves.
const UNCHECKED_BATCHES: usize = 32;

/// Keeps the rows whose key may be on a join's build side.
struct KeyFilter {
    keys: Vec<PhysicalExprRef>,
    filter: Arc<RuntimeFilter>,
    /// Below an aggregate, all rows of a key must be dropped or none. The result of a part of a group could
    /// make an expression fail. This then holds whether the keys were published before the first row.
    all_or_none: Option<Arc<OnceLock<bool>>>,
}

impl BatchOperator for KeyFilter {
    fn name(&self) -> &'static str {
        "KeyFilter"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let (keys, filter, timed) = (self.keys.clone(), Arc::clone(&self.filter), run.clone());
        let (all_or_none, mut unchecked) = (self.all_or_none.clone(), 0);
        let filtered = open(&inputs[0], &run)?.map(move |batch| {
            let (batch, _busy) = (batch?, timed.busy());
            let set = filter.keys();
            let checks =
                all_or_none.as_ref().map_or(unchecked == 0, |all| *all.get_or_init(|| set.is_some()));
            let Some(set) = set.filter(|_| checks) else {
                unchecked = usize::saturating_sub(unchecked, 1);
                return Ok(batch);
            };
            let passes = set.may_contain(&keys::evaluate(&keys, &batch)?)?;
            if all_or_none.is_none() && passes.count_set_bits() > batch.num_rows() / 4 * 3 {
                unchecked = UNCHECKED_BATCHES;
                return Ok(batch);
            }
            Ok(filter_record_batch(&batch, &BooleanArray::new(passes, None))?)
        });
        Ok(coalesced(filtered.boxed(), inputs[0].schema(), None, &run))
    }
}

/// Where a [`KeyFilter`] goes: the inputs to follow from the probe side, and the key columns there.
pub struct Place {
    path: Vec<usize>,
    columns: Vec<usize>,
    is_below_aggregate: bool,
}

impl Place {
    /// Finds the lowest place in `probe` that saves work. Returns `None` if there is none.
    pub fn find(probe: &Plan, keys: &[PhysicalExprRef]) -> Option<Self> {
        let mut columns: Vec<usize> = keys.iter().map(column_index).collect::<Option<_>>()?;
        let (mut node, mut path, mut best) = (probe, Vec::new(), None);
        let mut is_below_aggregate = false;
        while let Some((input, below)) = trace(node, &columns) {
            let is_costly =
                node.is::<RepartitionExec>() || node.is::<AggregateExec>() || node.is::<HashJoinExec>();
            is_below_aggregate |= node.is::<AggregateExec>();
            path.push(input);
            (node, columns) = (node.children()[input], below);
            if is_costly {
                best = Some(Self { path: path.clone(), columns: columns.clone(), is_below_aggregate });
            }
        }
        best
    }

    /// Returns `probe` with the filter in this place.
    pub fn insert(&self, probe: &Plan, filter: &Arc<RuntimeFilter>) -> Result<Plan> {
        self.insert_at(probe, &self.path, filter)
    }

    fn insert_at(&self, node: &Plan, path: &[usize], filter: &Arc<RuntimeFilter>) -> Result<Plan> {
        let Some((input, path)) = path.split_first() else {
            let schema = node.schema();
            let column = |index: &usize| Arc::new(Column::new(schema.field(*index).name(), *index)) as _;
            let operator = KeyFilter {
                keys: self.columns.iter().map(column).collect(),
                filter: Arc::clone(filter),
                all_or_none: self.is_below_aggregate.then(Arc::default),
            };
            return Ok(OperatorExec::plan(operator, vec![Arc::clone(node)], node));
        };
        let mut inputs: Vec<Plan> = node.children().into_iter().cloned().collect();
        inputs[*input] = self.insert_at(&inputs[*input], path, filter)?;
        replace_children_if_necessary(Arc::clone(node), inputs)
    }
}

/// Finds the input that `columns` are copied from, if dropping a row there drops only output rows with the same
/// values. Returns that input's index and the columns in it.
fn trace(node: &Plan, columns: &[usize]) -> Option<(usize, Vec<usize>)> {
    let through = |source: &dyn Fn(usize) -> Option<usize>| {
        columns.iter().copied().map(source).collect::<Option<Vec<_>>>()
    };
    if node.fetch().is_some() {
        None
    } else if node.is::<RepartitionExec>() || node.is::<CoalescePartitionsExec>() {
        Some((0, columns.to_vec()))
    } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        Some((0, through(&|column| column_index(&projection.expr()[column].expr))?))
    } else if let Some(filter) = node.downcast_ref::<FilterExec>() {
        Some((0, through(&|column| Some(filter.projection().as_ref().map_or(column, |kept| kept[column])))?))
    } else if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        let by = Some(aggregate.group_expr())
            .filter(|by| by.is_single() && aggregate.limit_options().is_none())?;
        Some((0, through(&|column| column_index(&by.expr().get(column)?.0))?))
    } else {
        let node = node.downcast_ref::<HashJoinExec>().filter(|join| !join.null_aware)?;
        let sources = Join::of(node).columns;
        let side = sources[columns[0]].side;
        let input = match (side, node.join_type()) {
            (_, JoinType::Full) | (JoinSide::Left, JoinType::Right) | (JoinSide::Right, JoinType::Left) => {
                None
            }
            (JoinSide::Left, _) => Some(0),
            (JoinSide::Right, _) => Some(1),
            (JoinSide::None, _) => None,
        }?;
        Some((input, through(&|column| (sources[column].side == side).then_some(sources[column].index))?))
    }
}

fn column_index(expression: &PhysicalExprRef) -> Option<usize> {
    expression.downcast_ref::<Column>().map(Column::index)
}
