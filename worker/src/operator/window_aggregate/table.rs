//! Hash aggregation for one pane or window, built on DataFusion's group accumulators.

use arrow::array::ArrayRef;
use datafusion::{
    error::Result,
    logical_expr::{EmitTo, GroupsAccumulator},
    physical_plan::aggregates::{
        group_values::{GroupValues, new_group_values},
        order::GroupOrdering,
    },
};
use thalweg_plan::canonical_floats::canonical_keys;

use super::kernel::{Input, Kernel};

/// A hash table from keys to accumulators.
pub struct Table {
    /// `None` if there are no keys, in which case all rows form one group.
    values: Option<Box<dyn GroupValues>>,
    accumulators: Vec<Box<dyn GroupsAccumulator>>,
    /// A reused buffer for the group id of each input row.
    groups: Vec<usize>,
    /// The number of groups if there are no keys: 0 before the first row, then 1.
    keyless_groups: usize,
}

/// The result of each group of a window.
pub struct WindowResults {
    pub keys: Vec<ArrayRef>,
    pub aggregates: Vec<ArrayRef>,
    pub rows: usize,
}

/// The kind of data in an input batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputKind {
    /// Input rows, which update the accumulators.
    Rows,
    /// Partial aggregates, which are merged into the accumulators.
    States,
}

impl Table {
    /// Creates an empty table for the keys and aggregates of `kernel`.
    pub fn new(kernel: &Kernel) -> Result<Self> {
        let keys = kernel.key_schema();
        let values = match keys.fields().is_empty() {
            true => None,
            false => Some(new_group_values(keys.clone(), &GroupOrdering::None)?),
        };
        Ok(Self { values, accumulators: kernel.accumulators()?, groups: Vec::new(), keyless_groups: 0 })
    }

    /// Accumulates rows or merges partial aggregates.
    pub fn add(&mut self, input: &Input, kind: InputKind) -> Result<()> {
        if input.rows == 0 {
            return Ok(());
        }
        self.groups.clear();
        match &mut self.values {
            Some(values) => values.intern(&canonical_keys(&input.keys)?, &mut self.groups)?,
            None => {
                self.groups.resize(input.rows, 0);
                self.keyless_groups = 1;
            }
        }
        let groups = self.len();
        for ((accumulator, values), filter) in
            self.accumulators.iter_mut().zip(&input.values).zip(&input.filters)
        {
            match kind {
                InputKind::Rows => accumulator.update_batch(values, &self.groups, filter.as_ref(), groups)?,
                InputKind::States => accumulator.merge_batch(values, &self.groups, groups)?,
            }
        }
        Ok(())
    }

    /// Returns the number of groups.
    pub fn len(&self) -> usize {
        self.values.as_ref().map_or(self.keyless_groups, |values| values.len())
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let values = self.values.as_ref().map_or(0, |values| values.size());
        values + self.accumulators.iter().map(|accumulator| accumulator.size()).sum::<usize>()
    }

    /// Returns the key columns and the state columns of each aggregate.
    pub fn into_states(mut self) -> Result<(Vec<ArrayRef>, Vec<Vec<ArrayRef>>)> {
        let states = self.accumulators.iter_mut().map(|accumulator| accumulator.state(EmitTo::All));
        let states = states.collect::<Result<_>>()?;
        Ok((self.keys()?, states))
    }

    /// Returns the key columns and one result column per aggregate.
    pub fn into_results(mut self) -> Result<WindowResults> {
        let rows = self.len();
        let aggregates = self.accumulators.iter_mut().map(|accumulator| accumulator.evaluate(EmitTo::All));
        let aggregates = aggregates.collect::<Result<_>>()?;
        Ok(WindowResults { keys: self.keys()?, aggregates, rows })
    }

    fn keys(&mut self) -> Result<Vec<ArrayRef>> {
        self.values.as_mut().map_or_else(|| Ok(Vec::new()), |values| values.emit(EmitTo::All))
    }
}
