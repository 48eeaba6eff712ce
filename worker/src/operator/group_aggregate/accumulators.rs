//! The interface between a group aggregation and the state of each of its aggregate functions.
//!
//! A group is one `GROUP BY` key, identified by a dense id. "Entries" count how often each value occurs in
//! each group; `DISTINCT` needs them, and so do `MIN` and `MAX` with retractions.

use arrow::{
    array::{ArrayRef, BooleanArray, Int64Array, UInt32Array},
    buffer::NullBuffer,
    datatypes::DataType,
};
use datafusion::error::Result;

use super::entries::{Changes, Entries};
use crate::state::key_table::KeyTable;

/// The input of one aggregate function. Rows with a negative weight are retractions.
pub struct Rows<'a> {
    /// The group id of each row.
    pub groups: &'a [usize],
    /// The arguments of the function.
    pub columns: &'a [ArrayRef],
    /// The rows that pass the `FILTER` clause; `None` means all.
    pub filter: Option<NullBuffer>,
    /// `None` means that every weight is 1.
    pub weights: Option<&'a Int64Array>,
}

impl Rows<'_> {
    /// Converts the result of a `FILTER` clause to a validity mask.
    pub fn filter(mask: Option<&BooleanArray>) -> Option<NullBuffer> {
        mask.map(|mask| NullBuffer::new(mask.values().clone()))
    }

    /// Returns the rows that pass the filter and have no NULL argument, or `None` if all do.
    pub fn valid(&self) -> Option<NullBuffer> {
        let mut valid = self.filter.clone();
        for column in self.columns {
            valid = NullBuffer::union(valid.as_ref(), column.logical_nulls().as_ref());
        }
        valid.filter(|valid| valid.null_count() > 0)
    }

    /// Calls `take` with each group and the indices of its rows that pass the filter, in order.
    pub fn each_group(&self, mut take: impl FnMut(usize, &UInt32Array) -> Result<()>) -> Result<()> {
        let passes = |row: &u32| self.filter.as_ref().is_none_or(|filter| filter.is_valid(*row as usize));
        let group = |row: &u32| self.groups[*row as usize];
        let mut order: Vec<u32> = (0..self.groups.len() as u32).filter(passes).collect();
        order.sort_by_key(group);
        order
            .chunk_by(|one, other| group(one) == group(other))
            .try_for_each(|run| take(group(&run[0]), &run.to_vec().into()))
    }

    /// Calls `take` with the index, group and weight of each valid row.
    pub fn each(&self, mut take: impl FnMut(usize, usize, i64)) {
        let rows = self.groups.iter().copied().enumerate();
        match (self.valid(), self.weights) {
            (None, None) => rows.for_each(|(row, group)| take(row, group, 1)),
            (None, Some(weights)) => rows.for_each(|(row, group)| take(row, group, weights.value(row))),
            // A branch for each row would be mispredicted as often as a filter's result changes.
            (Some(valid), weights) => {
                for row in valid.valid_indices() {
                    take(row, self.groups[row], weights.map_or(1, |weights| weights.value(row)));
                }
            }
        }
    }
}

/// The state of one aggregate function for all groups, indexed by group id. Unlike DataFusion's
/// `GroupsAccumulator`, it takes weighted rows and can read any group without consuming it.
pub trait Accumulators: Send {
    /// Grows the state to hold `groups` groups.
    fn resize(&mut self, groups: usize);

    /// Accumulates or retracts `rows`.
    fn update(&mut self, rows: &Rows<'_>) -> Result<()>;

    /// Returns the current result of each of `groups`.
    fn results(&mut self, groups: &[u32]) -> Result<ArrayRef>;

    /// Returns the types of the state columns.
    fn state_types(&self) -> Vec<DataType>;

    /// Returns how many of the last state columns checkpoints of version 5 and lower lack. These start at zero.
    fn added_state_columns(&self) -> usize {
        0
    }

    /// Returns the state columns of `groups`, leaving the state intact.
    fn states(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>>;

    /// Merges partial states into `groups`. Fails for aggregates that keep per-value counts ([`Entries`]).
    fn merge(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()>;

    /// Overwrites the state of `groups` with `states`.
    fn set(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()>;

    /// Appends the states of new groups. `first` is the current number of groups.
    fn extend(&mut self, first: usize, states: &[ArrayRef]) -> Result<()> {
        let rows = states.first().map_or(0, |column| column.len());
        self.resize(first + rows);
        let groups: Vec<usize> = (first..first + rows).collect();
        self.set(&groups, states)
    }

    /// Resets `groups` to the empty state.
    fn clear_groups(&mut self, groups: &[u32]) -> Result<()>;

    /// Keeps only `groups`, renumbered by their position in the slice.
    fn keep(&mut self, groups: &[u32]) -> Result<()>;

    /// Returns the memory used, in bytes.
    fn bytes(&self) -> usize;

    /// Returns the per-value counts, if the aggregate has any. They are checkpointed as a separate state
    /// table.
    fn entries(&mut self) -> Option<&mut Entries> {
        None
    }

    /// Returns the column types of a summary: the state of bounded size that is derived from a group's entries,
    /// and gives its result while they are on disk.
    fn summary_types(&self) -> Vec<DataType> {
        Vec::new()
    }

    /// Returns one column for each of [`Self::summary_types`], with a row for each of `groups`.
    fn summaries(&mut self, _groups: &[u32]) -> Result<Vec<ArrayRef>> {
        Ok(Vec::new())
    }

    /// Initializes `groups`, which were not in memory, from their summaries.
    fn set_summaries(&mut self, _groups: &[usize], _summaries: &[ArrayRef]) -> Result<()> {
        Ok(())
    }

    /// Loads all entries of those of `groups` whose summaries no longer give a result, after a change.
    fn refill(&mut self, _groups: &[usize], _keys: &KeyTable) -> Result<()> {
        Ok(())
    }

    /// Applies per-value counts that were restored, bypassing `update`.
    fn entries_changed(&mut self, _changes: &Changes) -> Result<()> {
        Ok(())
    }

    /// Recomputes the state from the entries, once all of them are restored.
    fn rebuild(&mut self) -> Result<()> {
        Ok(())
    }
}

/// Returns the elements of `values` at the given indices.
pub fn gather<T: Copy>(values: &[T], positions: &[u32]) -> Vec<T> {
    positions.iter().map(|position| values[*position as usize]).collect()
}

/// Iterates over the per-value counts of the aggregates that have them.
pub fn entries_of(values: &mut [Box<dyn Accumulators>]) -> impl Iterator<Item = &mut Entries> {
    values.iter_mut().filter_map(|values| values.entries())
}

/// Returns the number of state columns of all `aggregates`.
pub fn state_columns(aggregates: &[Box<dyn Accumulators>]) -> usize {
    aggregates.iter().map(|aggregate| aggregate.state_types().len()).sum()
}
