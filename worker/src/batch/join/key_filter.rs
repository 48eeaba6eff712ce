//! Drops probe rows that a join further up will not match, before they are decoded, exchanged, aggregated
//! or joined with other tables.

use std::sync::Arc;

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
use thalweg_connectors::filesystem::filtered_scan::Condition;

use super::{
    has_key::HasKey,
    runtime_filter::{KeyPart, RuntimeFilter},
    spec::Join,
};
use crate::batch::{
    node::{BatchOperator, OperatorExec, Plan, coalesced, open},
    run::{Batches, Run},
    scan::Scan,
};

/// After a batch that mostly passes, this many are not checked: copying them would cost more than it saves.
const UNCHECKED_BATCHES: usize = 32;

/// Keeps the rows whose key may be on a join's build side.
struct KeyFilter(Condition);

impl BatchOperator for KeyFilter {
    fn name(&self) -> &'static str {
        "KeyFilter"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let (condition, timed, mut unchecked) = (self.0.clone(), run.clone(), 0);
        let filtered = open(&inputs[0], &run)?.map(move |batch| {
            let (batch, _busy) = (batch?, timed.busy());
            if unchecked > 0 {
                unchecked -= 1;
                return Ok(batch);
            }
            let passes = condition.evaluate(&batch)?;
            if condition.is_optional && passes.count_set_bits() > batch.num_rows() / 4 * 3 {
                unchecked = UNCHECKED_BATCHES;
                return Ok(batch);
            }
            Ok(filter_record_batch(&batch, &BooleanArray::new(passes, None))?)
        });
        Ok(coalesced(filtered.boxed(), inputs[0].schema(), None, &run))
    }
}

/// Where a join's keys are checked: the inputs to follow from the probe side, and the key columns there.
pub struct Place {
    path: Vec<usize>,
    columns: Vec<usize>,
    is_below_aggregate: bool,
    /// Whether a scan checks them itself. Anywhere else, a [`KeyFilter`] does.
    is_scan: bool,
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
                best = Some(Self {
                    path: path.clone(),
                    columns: columns.clone(),
                    is_below_aggregate,
                    is_scan: false,
                });
            }
        }
        if Scan::of(node).is_some() {
            Some(Self { path, columns, is_below_aggregate, is_scan: true })
        } else {
            best
        }
    }

    /// Returns the sets that are looked up here. A scan drops the checks that do not pay.
    pub fn parts(&self) -> Vec<KeyPart> {
        let apart = if self.is_scan && self.columns.len() > 1 { self.columns.len() } else { 0 };
        (0..apart).map(KeyPart::Column).chain([KeyPart::Whole]).collect()
    }

    /// Returns `probe` with the filter in this place.
    pub fn insert(&self, probe: &Plan, filter: &Arc<RuntimeFilter>) -> Result<Plan> {
        self.insert_at(probe, &self.path, filter)
    }

    fn insert_at(&self, node: &Plan, path: &[usize], filter: &Arc<RuntimeFilter>) -> Result<Plan> {
        let Some((input, path)) = path.split_first() else {
            let mut conditions: Vec<_> =
                self.parts().into_iter().map(|part| self.condition(node, part, filter)).collect();
            return match Scan::of(node) {
                Some(scan) => scan.with(conditions, node),
                None => Ok(OperatorExec::plan(KeyFilter(conditions.remove(0)), vec![Arc::clone(node)], node)),
            };
        };
        let mut inputs: Vec<Plan> = node.children().into_iter().cloned().collect();
        inputs[*input] = self.insert_at(&inputs[*input], path, filter)?;
        replace_children_if_necessary(Arc::clone(node), inputs)
    }

    fn condition(&self, node: &Plan, part: KeyPart, filter: &Arc<RuntimeFilter>) -> Condition {
        let columns = match part {
            KeyPart::Whole => &self.columns[..],
            KeyPart::Column(column) => &self.columns[column..=column],
        };
        let schema = node.schema();
        let column = |index: &usize| Arc::new(Column::new(schema.field(*index).name(), *index)) as _;
        let has_key = HasKey {
            keys: columns.iter().map(column).collect(),
            part,
            filter: Arc::clone(filter),
            all_or_none: self.is_below_aggregate.then(Arc::default),
        };
        Condition { expression: Arc::new(has_key), is_optional: !self.is_below_aggregate }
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
    } else if node.is::<RepartitionExec>()
        || node.is::<CoalescePartitionsExec>()
        || OperatorExec::operator::<KeyFilter>(node).is_some()
    {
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
