//! A user's aggregate function, whose accumulators are bytes that only the function reads.

use std::any::Any;

use arrow::{
    array::{ArrayRef, BooleanArray},
    datatypes::DataType,
};
use datafusion::{
    common::internal_err, error::Result, logical_expr::GroupsAccumulator,
    physical_expr::aggregate::AggregateFunctionExpr,
};
use thalweg_functions::Groups;

use super::accumulators::{Accumulators, Rows};

/// The accumulators of a function that can retract, or whose input never does.
pub struct UserAggregate(Groups);

impl UserAggregate {
    /// Creates empty state for `function`.
    pub fn new(function: &AggregateFunctionExpr) -> Result<Self> {
        let groups: Box<dyn Any> = function.create_groups_accumulator()?;
        match groups.downcast::<Groups>() {
            Ok(groups) => Ok(Self(groups.without_kept_rows())),
            Err(_) => internal_err!("`{}` is not a user's function", function.name()),
        }
    }
}

impl Accumulators for UserAggregate {
    fn resize(&mut self, groups: usize) {
        self.0.resize(groups);
    }

    fn update(&mut self, rows: &Rows<'_>) -> Result<()> {
        let (mut positions, mut retractions) = (Vec::new(), Vec::new());
        // Unlike the built-in aggregates, the function sees rows with NULL.
        let all = Rows { columns: &[], filter: rows.filter.clone(), ..*rows };
        all.each(|row, _, weight| {
            positions.resize(positions.len() + weight.unsigned_abs() as usize, row as u32);
            retractions.resize(positions.len(), weight < 0);
        });
        let retractions = retractions.contains(&true).then(|| BooleanArray::from(retractions));
        self.0.apply(rows.columns, rows.groups, positions, retractions.as_ref())
    }

    fn results(&mut self, groups: &[u32]) -> Result<ArrayRef> {
        self.0.results(&ids(groups))
    }

    fn state_types(&self) -> Vec<DataType> {
        vec![DataType::Binary]
    }

    fn states(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>> {
        Ok(vec![self.0.states(&ids(groups))?])
    }

    fn merge(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        self.0.merge(groups, &states[0])
    }

    fn set(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        for (row, group) in groups.iter().enumerate() {
            self.0.clear(*group);
            self.0.merge(&[*group], &states[0].slice(row, 1))?;
        }
        Ok(())
    }

    fn clear_groups(&mut self, groups: &[u32]) -> Result<()> {
        groups.iter().for_each(|group| self.0.clear(*group as usize));
        Ok(())
    }

    fn keep(&mut self, groups: &[u32]) -> Result<()> {
        self.0.retain(ids(groups).into_iter());
        Ok(())
    }

    fn bytes(&self) -> usize {
        GroupsAccumulator::size(&self.0)
    }
}

fn ids(groups: &[u32]) -> Vec<usize> {
    groups.iter().map(|group| *group as usize).collect()
}
