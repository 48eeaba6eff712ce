//! Drops probe rows that a join further up will not match, before they are decoded, exchanged, aggregated
//! or joined with other tables.

use std::sync::{Arc, OnceLock};

use arrow::{array::BooleanArray, compute::filter_record_batch};
use datafusion::{
    error::Result,
    physical_expr::{PhysicalExprRef, expressions::Column},
    physical_plan::{
        aggregates::{AggregateExec, AggregateOutputMode},
        coalesce_partitions::CoalescePartitionsExec,
        execution_plan::replace_children_if_necessary,
        joins::HashJoinExec,
        projection::ProjectionExec,
        repartition::RepartitionExec,
    },
};
use futures::StreamExt as _;
use thalweg_files::filtered_scan::Condition;
use thalweg_plan::exec::key_filter::{column_index, trace_all, trace_equal_keys, trace_padded_keys};

use super::{
    has_key::HasKey,
    key_sets::{KeyPart, KeySets},
};
use crate::batch::{
    expression_text::expression_text,
    node::{BatchOperator, OperatorExec, Plan, coalesced, open},
    run::{Batches, Run},
    scan::Scan,
    scan_source::ScanSource,
};

/// After a batch that mostly passes, this many are not checked: copying them would cost more than it saves.
const UNCHECKED_BATCHES: usize = 32;

/// Keeps the rows whose key may be on a join's build side.
struct KeyFilter(Condition);

impl BatchOperator for KeyFilter {
    fn name(&self) -> &'static str {
        "KeyFilter"
    }

    fn details(&self) -> Vec<String> {
        vec![expression_text(&self.0.expression)]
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

/// The plan nodes at which one join's keys are checked.
pub struct FilterTargets(Vec<Target>);

impl FilterTargets {
    /// Finds the lowest nodes in `probe` that save work. Returns `None` if there is none.
    pub fn find(probe: &Plan, keys: &[PhysicalExprRef]) -> Option<Self> {
        let columns: Vec<_> = keys.iter().map(column_index).collect();
        let whole = columns.iter().copied().collect::<Option<Vec<_>>>();
        let whole = whole.map(|columns| {
            Target { may_pad: true, ..Target::top(columns, KeyPart::Whole, false) }.below(probe)
        });
        Some(Self::with_single_columns(whole.unwrap_or_default(), probe, &columns, false))
            .filter(|targets| !targets.0.is_empty())
    }

    /// Finds the lowest nodes in a fragment whose rows go to an exchange. Even its top saves work.
    pub fn before_exchange(fragment: &Plan, columns: &[usize], is_below_aggregate: bool) -> Self {
        let whole = Target::top(columns.to_vec(), KeyPart::Whole, is_below_aggregate).here_or_below(fragment);
        let columns: Vec<_> = columns.iter().copied().map(Some).collect();
        Self::with_single_columns(whole, fragment, &columns, is_below_aggregate)
    }

    /// Scans also check each column of a key apart. That is cheaper than the whole key, and may get further:
    /// of `(id, MIN(price))`, only `id` gets below the aggregate.
    fn with_single_columns(
        whole: Vec<Target>,
        node: &Plan,
        columns: &[Option<usize>],
        is_below_aggregate: bool,
    ) -> Self {
        let mut targets = Vec::new();
        for (position, column) in columns.iter().enumerate().filter(|_| columns.len() > 1) {
            let top =
                column.map(|column| Target::top(vec![column], KeyPart::Column(position), is_below_aggregate));
            targets.extend(top.into_iter().flat_map(|top| top.scans(node)));
        }
        // They go last, because they may add nodes to the others' paths.
        targets.extend(whole);
        Self(targets)
    }

    /// Returns the sets that are looked up.
    pub fn parts(&self) -> Vec<KeyPart> {
        let mut parts: Vec<_> = self.0.iter().map(|target| target.part).collect();
        parts.dedup();
        parts
    }

    /// Returns whether scans look one column of the key up, and none of them could skip files by it.
    pub fn is_checked_by_scans(&self, position: usize) -> bool {
        let is_of_column = |target: &&Target| match target.part {
            KeyPart::Whole => target.columns.len() == 1,
            KeyPart::Column(column) => column == position,
        };
        let mut targets = self.0.iter().filter(is_of_column).peekable();
        targets.peek().is_some() && targets.all(|target| target.place == Place::Scan)
    }

    /// Returns `probe` with the filter at these nodes.
    pub fn insert(&self, probe: &Plan, sets: &Arc<KeySets>) -> Result<Plan> {
        // The inputs of a union below an aggregate must all drop a key, or none.
        let all_or_none = Arc::default();
        self.0.iter().try_fold(Arc::clone(probe), |probe, target| {
            target.insert_at(&probe, &target.path, sets, &all_or_none)
        })
    }
}

/// The inputs to follow from the probe side, and the key columns there.
#[derive(Clone)]
struct Target {
    path: Vec<usize>,
    columns: Vec<usize>,
    part: KeyPart,
    is_below_aggregate: bool,
    /// Whether rows that the join will not match may have NULL in place of their values, because no expression
    /// that could fail reads them before the join.
    may_pad: bool,
    place: Place,
}

/// What checks the keys.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    KeyFilter,
    Scan,
    /// A scan in which a column of the key is a partition column.
    PartitionedScan,
}

impl Target {
    fn top(columns: Vec<usize>, part: KeyPart, is_below_aggregate: bool) -> Self {
        Self { path: Vec::new(), columns, part, is_below_aggregate, may_pad: false, place: Place::KeyFilter }
    }

    /// Returns targets that together see all rows of `node`, which is where this one is. Returns none if
    /// they would save no work.
    fn below(&self, node: &Plan) -> Vec<Self> {
        if let Some(scan) = Scan::of(node, &self.columns) {
            let is_partitioned = self.columns.iter().any(|column| scan.is_partition_column(*column));
            return vec![Self {
                place: if is_partitioned { Place::PartitionedScan } else { Place::Scan },
                ..self.clone()
            }];
        }
        let (inputs, aggregate) = (node.children(), node.downcast_ref::<AggregateExec>());
        let may_pad = self.may_pad && only_copies(node);
        let step = |(input, columns): (usize, Vec<usize>)| {
            let path = [&self.path[..], &[input]].concat();
            let is_final = aggregate
                .is_some_and(|aggregate| aggregate.mode().output_mode() == AggregateOutputMode::Final);
            (
                Self {
                    path,
                    columns,
                    is_below_aggregate: self.is_below_aggregate || is_final,
                    may_pad,
                    ..*self
                },
                inputs[input],
            )
        };
        let traced = match OperatorExec::operator::<KeyFilter>(node) {
            Some(_) => vec![(0, self.columns.clone())],
            None => trace_all(node, &self.columns),
        };
        let count = traced.len();
        let mut targets: Vec<_> =
            traced.into_iter().map(step).flat_map(|(target, input)| target.here_or_below(input)).collect();
        let is_costly = node.is::<RepartitionExec>() || aggregate.is_some() || node.is::<HashJoinExec>();
        let is_at_input =
            |target: &Self| target.place == Place::KeyFilter && target.path.len() == self.path.len() + 1;
        if !is_costly && targets.iter().filter(|target| is_at_input(target)).count() == count {
            targets.clear();
        }
        targets.extend(
            trace_equal_keys(node, &self.columns)
                .into_iter()
                .chain(trace_padded_keys(node, &self.columns).into_iter().filter(|_| self.may_pad))
                .map(step)
                .flat_map(|(target, input)| target.scans(input)),
        );
        targets
    }

    fn here_or_below(self, node: &Plan) -> Vec<Self> {
        Some(self.below(node)).filter(|targets| !targets.is_empty()).unwrap_or_else(|| vec![self])
    }

    /// Like [`Self::below`], but returns none unless all are scans.
    fn scans(&self, node: &Plan) -> Vec<Self> {
        Some(self.below(node))
            .filter(|targets| targets.iter().all(|target| target.place != Place::KeyFilter))
            .unwrap_or_default()
    }

    fn insert_at(
        &self,
        node: &Plan,
        path: &[usize],
        sets: &Arc<KeySets>,
        all_or_none: &Arc<OnceLock<bool>>,
    ) -> Result<Plan> {
        if let Some((input, path)) = path.split_first() {
            let mut inputs: Vec<Plan> = node.children().into_iter().cloned().collect();
            inputs[*input] = self.insert_at(&inputs[*input], path, sets, all_or_none)?;
            return replace_children_if_necessary(Arc::clone(node), inputs);
        }
        let schema = node.schema();
        let column = |index: &usize| Arc::new(Column::new(schema.field(*index).name(), *index)) as _;
        let has_key = HasKey {
            keys: self.columns.iter().map(column).collect(),
            part: self.part,
            sets: Arc::clone(sets),
            all_or_none: self.is_below_aggregate.then(|| Arc::clone(all_or_none)),
        };
        let condition = Condition { expression: Arc::new(has_key), is_optional: !self.is_below_aggregate };
        match Scan::of(node, &self.columns) {
            Some(scan) => {
                // A Parquet scan gets them through the plan's runtime filter.
                if matches!(scan.0, ScanSource::Connector(_)) {
                    sets.request_bounds();
                }
                scan.with(condition, node)
            }
            None => Ok(OperatorExec::plan(KeyFilter(condition), vec![Arc::clone(node)], node)),
        }
    }
}

fn only_copies(node: &Plan) -> bool {
    let is_column = |expression: &PhysicalExprRef| expression.is::<Column>();
    if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        join.filter().is_none() && join.on().iter().all(|(left, right)| is_column(left) && is_column(right))
    } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        projection.expr().iter().all(|column| is_column(&column.expr))
    } else {
        // An exchange hashes the keys of the node above.
        node.is::<RepartitionExec>() || node.is::<CoalescePartitionsExec>()
    }
}
