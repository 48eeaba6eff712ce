//! Drops probe rows that a join further up will not match, before they are decoded, exchanged, aggregated
//! or joined with other tables.

use std::sync::Arc;

use arrow::{array::BooleanArray, compute::filter_record_batch};
use datafusion::{
    error::Result,
    physical_expr::{PhysicalExprRef, expressions::Column},
    physical_plan::{
        aggregates::AggregateExec, execution_plan::replace_children_if_necessary, joins::HashJoinExec,
        repartition::RepartitionExec,
    },
};
use futures::StreamExt as _;
use thalweg_files::filtered_scan::Condition;
use thalweg_plan::exec::key_filter::{self, column_index};

use super::{
    has_key::HasKey,
    key_sets::{KeyPart, KeySets},
};
use crate::batch::{
    expression_text::expression_text,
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
        let whole = columns.iter().copied().collect::<Option<_>>();
        let whole = whole.and_then(|columns| Target::below(probe, columns, false));
        Some(Self::with_single_columns(whole, probe, &columns, false)).filter(|targets| !targets.0.is_empty())
    }

    /// Finds the lowest nodes in a fragment whose rows go to an exchange. Even its top saves work.
    pub fn before_exchange(fragment: &Plan, columns: &[usize], is_below_aggregate: bool) -> Self {
        let top = || Target {
            path: Vec::new(),
            columns: columns.to_vec(),
            only: None,
            is_below_aggregate,
            is_scan: false,
        };
        let whole = Target::below(fragment, columns.to_vec(), is_below_aggregate).unwrap_or_else(top);
        let columns: Vec<_> = columns.iter().copied().map(Some).collect();
        Self::with_single_columns(Some(whole), fragment, &columns, is_below_aggregate)
    }

    /// If the whole key reaches no scan, each of its columns that does is checked there. In `(id, MIN(price))`,
    /// for example, only `id` gets below the aggregate.
    fn with_single_columns(
        whole: Option<Target>,
        node: &Plan,
        columns: &[Option<usize>],
        is_below_aggregate: bool,
    ) -> Self {
        let mut targets = Vec::new();
        if !whole.as_ref().is_some_and(|whole| whole.is_scan) {
            targets.extend(columns.iter().enumerate().filter_map(|(position, column)| {
                let target = Target::below(node, vec![(*column)?], is_below_aggregate)?;
                target.is_scan.then_some(Target { only: Some(position), ..target })
            }));
        }
        // It goes last, because it may add a node to the others' paths.
        targets.extend(whole);
        Self(targets)
    }

    /// Returns the sets that are looked up.
    pub fn parts(&self) -> Vec<KeyPart> {
        self.0.iter().flat_map(Target::parts).collect()
    }

    /// Returns `probe` with the filter at these nodes.
    pub fn insert(&self, probe: &Plan, sets: &Arc<KeySets>) -> Result<Plan> {
        self.0
            .iter()
            .try_fold(Arc::clone(probe), |probe, target| target.insert_at(&probe, &target.path, sets))
    }
}

/// The inputs to follow from the probe side, and the key columns there.
struct Target {
    path: Vec<usize>,
    columns: Vec<usize>,
    /// If `columns` is just one column of the key, its position in the key.
    only: Option<usize>,
    is_below_aggregate: bool,
    /// Whether a scan checks them itself. Anywhere else, a [`KeyFilter`] does.
    is_scan: bool,
}

impl Target {
    fn below(mut node: &Plan, mut columns: Vec<usize>, mut is_below_aggregate: bool) -> Option<Self> {
        let (mut path, mut best) = (Vec::new(), None);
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
                    only: None,
                    is_below_aggregate,
                    is_scan: false,
                });
            }
        }
        if Scan::of(node).is_some() {
            Some(Self { path, columns, only: None, is_below_aggregate, is_scan: true })
        } else {
            best
        }
    }

    /// A scan also checks each column apart, and drops the checks that do not pay.
    fn parts(&self) -> Vec<KeyPart> {
        if let Some(position) = self.only {
            return vec![KeyPart::Column(position)];
        }
        let apart = if self.is_scan && self.columns.len() > 1 { self.columns.len() } else { 0 };
        (0..apart).map(KeyPart::Column).chain([KeyPart::Whole]).collect()
    }

    fn insert_at(&self, node: &Plan, path: &[usize], sets: &Arc<KeySets>) -> Result<Plan> {
        let Some((input, path)) = path.split_first() else {
            let mut conditions: Vec<_> =
                self.parts().into_iter().map(|part| self.condition(node, part, sets)).collect();
            return match Scan::of(node) {
                Some(scan) => scan.with(conditions, node),
                None => Ok(OperatorExec::plan(KeyFilter(conditions.remove(0)), vec![Arc::clone(node)], node)),
            };
        };
        let mut inputs: Vec<Plan> = node.children().into_iter().cloned().collect();
        inputs[*input] = self.insert_at(&inputs[*input], path, sets)?;
        replace_children_if_necessary(Arc::clone(node), inputs)
    }

    fn condition(&self, node: &Plan, part: KeyPart, sets: &Arc<KeySets>) -> Condition {
        let columns = match part {
            KeyPart::Column(column) if self.only.is_none() => &self.columns[column..=column],
            _ => &self.columns[..],
        };
        let schema = node.schema();
        let column = |index: &usize| Arc::new(Column::new(schema.field(*index).name(), *index)) as _;
        let has_key = HasKey {
            keys: columns.iter().map(column).collect(),
            part,
            sets: Arc::clone(sets),
            all_or_none: self.is_below_aggregate.then(Arc::default),
        };
        Condition { expression: Arc::new(has_key), is_optional: !self.is_below_aggregate }
    }
}

fn trace(node: &Plan, columns: &[usize]) -> Option<(usize, Vec<usize>)> {
    match OperatorExec::operator::<KeyFilter>(node) {
        Some(_) => Some((0, columns.to_vec())),
        None => key_filter::trace(node, columns),
    }
}
