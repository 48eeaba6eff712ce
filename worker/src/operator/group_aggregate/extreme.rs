//! `MIN` and `MAX` of primitive values over insert-only input.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, ArrowNativeTypeOp, AsArray as _, PrimitiveArray},
    datatypes::{ArrowPrimitiveType, DataType},
};
use datafusion::error::Result;

use super::accumulators::{Accumulators, Rows, gather};

/// The minimum or maximum of each group.
pub struct MinMax<T: ArrowPrimitiveType> {
    data_type: DataType,
    is_max: bool,
    best: Vec<T::Native>,
    has_value: Vec<bool>,
}

impl<T: ArrowPrimitiveType> MinMax<T> {
    /// Creates empty state for `MAX` if `is_max`, otherwise for `MIN`.
    pub fn new(data_type: DataType, is_max: bool) -> Self {
        Self { data_type, is_max, best: Vec::new(), has_value: Vec::new() }
    }
}

impl<T: ArrowPrimitiveType> Accumulators for MinMax<T>
where
    T::Native: ArrowNativeTypeOp,
{
    fn resize(&mut self, groups: usize) {
        self.best.resize(groups, T::Native::default());
        self.has_value.resize(groups, false);
    }

    fn update(&mut self, rows: &Rows<'_>) -> Result<()> {
        let values = rows.columns[0].as_primitive::<T>().values();
        let (best, has_value, is_max) = (&mut self.best, &mut self.has_value, self.is_max);
        rows.each(|row, group, _| {
            let value = values[row];
            let better = if is_max { value.is_gt(best[group]) } else { value.is_lt(best[group]) };
            if better || !has_value[group] {
                best[group] = value;
                has_value[group] = true;
            }
        });
        Ok(())
    }

    fn merge(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        // A partial minimum or maximum is aggregated like any input value.
        self.update(&Rows { groups, columns: states, filter: None, weights: None })
    }

    fn results(&mut self, groups: &[u32]) -> Result<ArrayRef> {
        let values = groups.iter().map(|group| {
            let group = *group as usize;
            self.has_value[group].then(|| self.best[group])
        });
        Ok(Arc::new(PrimitiveArray::<T>::from_iter(values).with_data_type(self.data_type.clone())))
    }

    fn state_types(&self) -> Vec<DataType> {
        vec![self.data_type.clone()]
    }

    fn states(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>> {
        Ok(vec![self.results(groups)?])
    }

    fn set(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        let values = states[0].as_primitive::<T>();
        groups.iter().zip(values.values()).for_each(|(group, value)| self.best[*group] = *value);
        match values.nulls() {
            None => groups.iter().for_each(|group| self.has_value[*group] = true),
            Some(nulls) => groups.iter().zip(nulls).for_each(|(group, valid)| self.has_value[*group] = valid),
        }
        Ok(())
    }

    fn extend(&mut self, _: usize, states: &[ArrayRef]) -> Result<()> {
        let values = states[0].as_primitive::<T>();
        self.best.extend_from_slice(values.values());
        match values.nulls() {
            None => self.has_value.resize(self.best.len(), true),
            Some(nulls) => self.has_value.extend(nulls),
        }
        Ok(())
    }

    fn clear_groups(&mut self, groups: &[u32]) -> Result<()> {
        groups.iter().for_each(|group| self.has_value[*group as usize] = false);
        Ok(())
    }

    fn keep(&mut self, groups: &[u32]) -> Result<()> {
        self.best = gather(&self.best, groups);
        self.has_value = gather(&self.has_value, groups);
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.best.capacity() * size_of::<T::Native>() + self.has_value.capacity()
    }
}
