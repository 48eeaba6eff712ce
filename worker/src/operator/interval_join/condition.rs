//! The condition of an interval join, and the check of pairs whose key hashes and times match.

use std::sync::Arc;

use arrow::{
    array::{Array as _, AsArray as _, BooleanArray, RecordBatch, RecordBatchOptions, UInt32Array},
    buffer::NullBuffer,
    compute::{SortOptions, filter, filter_record_batch, not},
    datatypes::UInt32Type,
};
use datafusion::{
    common::{JoinSide, JoinType, NullEquality, internal_err},
    error::Result,
    physical_plan::{
        ExecutionPlan,
        joins::{
            CrossJoinExec, HashJoinExec, NestedLoopJoinExec,
            utils::{JoinFilter, JoinKeyComparator},
        },
    },
};
use thalweg_plan::short_circuit::short_circuit;

use super::time_index::{HashedRows, TimeBounds};
use crate::{
    evaluate::{keys::evaluated, predicate::mask},
    state::{key_group::hashes, sorted_runs::Order},
};

/// Which rows an interval join pairs, and which it pads. Side 0 is the left input.
pub struct IntervalCondition {
    pub(super) join_type: JoinType,
    /// The time column and the keys of each side.
    pub(super) orders: [Order; 2],
    /// Of the left time minus the right time.
    pub(super) bounds: TimeBounds,
    pub(super) nulls: NullEquality,
    pub(super) filter: Option<JoinFilter>,
}

/// Pairs of an incoming row and a stored row.
pub(super) struct RowPairs {
    /// The position of each incoming row in its batch.
    pub positions: UInt32Array,
    /// The left and the right row of each pair.
    pub rows: [RecordBatch; 2],
}

impl RowPairs {
    fn retain(&mut self, holds: &BooleanArray) -> Result<()> {
        if holds.true_count() < holds.len() {
            self.positions = filter(&self.positions, holds)?.as_primitive::<UInt32Type>().clone();
            for rows in &mut self.rows {
                *rows = filter_record_batch(rows, holds)?;
            }
        }
        Ok(())
    }
}

impl IntervalCondition {
    /// Takes the type and the filter from the join in `plan`. `bounds` are those of the left time minus the
    /// right time.
    pub fn of(plan: &Arc<dyn ExecutionPlan>, orders: [Order; 2], bounds: TimeBounds) -> Result<Self> {
        let (join_type, nulls, filter) = if let Some(join) = plan.downcast_ref::<HashJoinExec>() {
            (*join.join_type(), join.null_equality(), join.filter())
        } else if let Some(join) = plan.downcast_ref::<NestedLoopJoinExec>() {
            (*join.join_type(), NullEquality::NullEqualsNothing, join.filter())
        } else if plan.is::<CrossJoinExec>() {
            (JoinType::Inner, NullEquality::NullEqualsNothing, None)
        } else if let [input] = plan.children()[..] {
            // Computed keys are appended to the inputs' columns, and a projection removes them again.
            return Self::of(input, orders, bounds);
        } else {
            return internal_err!("the plan of an interval join has `{}` for a join", plan.name());
        };
        let filter = filter.map(|filter| -> Result<JoinFilter> {
            let expression = short_circuit(Arc::clone(filter.expression()), filter.schema())?;
            Ok(JoinFilter::new(expression, filter.column_indices().to_vec(), Arc::clone(filter.schema())))
        });
        Ok(Self { join_type, orders, bounds, nulls, filter: filter.transpose()? })
    }

    /// Returns whether the side's rows without a match are emitted.
    pub(super) fn preserves(&self, side: usize) -> bool {
        matches!((self.join_type, side), (JoinType::Full, _) | (JoinType::Left, 0) | (JoinType::Right, 1))
    }

    /// Returns the bounds of the side's time minus that of the other side.
    pub(super) fn bounds_of(&self, side: usize) -> TimeBounds {
        if side == 0 { self.bounds } else { self.bounds.swapped() }
    }

    /// Divides rows into those that can match, and any whose NULL time or key prevents that.
    pub(super) fn split(&self, side: usize, rows: RecordBatch) -> Result<(HashedRows, Option<RecordBatch>)> {
        let order = &self.orders[side];
        let keys = evaluated(&order.keys, &rows)?;
        let mut valid = rows.column(order.time).logical_nulls();
        if self.nulls == NullEquality::NullEqualsNothing {
            for key in &keys {
                valid = NullBuffer::union(valid.as_ref(), key.logical_nulls().as_ref());
            }
        }
        let Some(valid) = valid.filter(|valid| valid.null_count() > 0) else {
            let hashes = hashes(&keys, rows.num_rows())?;
            return Ok((HashedRows::new(rows, hashes, order.time)?, None));
        };
        let valid = BooleanArray::new(valid.into_inner(), None);
        let others = filter_record_batch(&rows, &not(&valid)?)?;
        Ok((HashedRows::of(filter_record_batch(&rows, &valid)?, order)?, Some(others)))
    }

    /// Removes the pairs whose keys differ or that fail the filter.
    pub(super) fn apply(&self, pairs: &mut RowPairs) -> Result<()> {
        if self.hashes_may_collide(&pairs.rows[0])? {
            let left = evaluated(&self.orders[0].keys, &pairs.rows[0])?;
            let right = evaluated(&self.orders[1].keys, &pairs.rows[1])?;
            let options = vec![SortOptions::default(); left.len()];
            let keys = JoinKeyComparator::new(&left, &right, &options, self.nulls)?;
            let equal: Vec<bool> = (0..pairs.positions.len()).map(|at| keys.is_equal(at, at)).collect();
            pairs.retain(&equal.into())?;
        }
        let Some(filter) = &self.filter else { return Ok(()) };
        let columns = filter.column_indices().iter().map(|column| {
            Arc::clone(pairs.rows[usize::from(column.side == JoinSide::Right)].column(column.index))
        });
        let options = RecordBatchOptions::new().with_row_count(Some(pairs.positions.len()));
        let read =
            RecordBatch::try_new_with_options(Arc::clone(filter.schema()), columns.collect(), &options)?;
        pairs.retain(&mask(filter.expression(), &read)?)
    }

    /// The hash of one integer is a permutation of its values.
    fn hashes_may_collide(&self, left: &RecordBatch) -> Result<bool> {
        Ok(match &self.orders[0].keys[..] {
            [] => false,
            [key] => {
                self.nulls == NullEquality::NullEqualsNull || !key.data_type(left.schema_ref())?.is_integer()
            }
            _ => true,
        })
    }
}
