//! `SUM` of `DOUBLE` values that can be retracted.
//!
//! A plain total would stay NaN once an infinity is retracted, and lose the small values that were added
//! beside a large one. So infinities are counted apart, and the rounding errors have a sum of their own.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, Float64Array, Int64Array},
    datatypes::{DataType, Float64Type, Int64Type},
};
use datafusion::error::Result;

use super::accumulators::{Accumulators, Rows, gather};

#[derive(Clone, Copy, Default)]
struct Total {
    /// The sum of the finite values.
    sum: f64,
    /// The number of all values.
    count: i64,
    /// What `sum` has lost to rounding.
    error: f64,
    /// The numbers of positive and of negative infinities. NaN counts as both.
    infinities: [i64; 2],
}

impl Total {
    fn of(value: f64, weight: i64) -> Self {
        if value.is_finite() {
            return Self { sum: value * weight as f64, count: weight, ..Self::default() };
        }
        let infinities =
            [value > 0.0, value < 0.0].map(|has_sign| i64::from(has_sign || value.is_nan()) * weight);
        Self { count: weight, infinities, ..Self::default() }
    }

    fn of_state(states: &[ArrayRef], row: usize) -> Self {
        let float = |column: usize| states[column].as_primitive::<Float64Type>().value(row);
        let count = |column: usize| states[column].as_primitive::<Int64Type>().value(row);
        Self { sum: float(0), count: count(1), error: float(2), infinities: [count(3), count(4)] }
    }

    fn add(&mut self, other: Self) {
        // Knuth's TwoSum.
        let sum = self.sum + other.sum;
        let added = sum - self.sum;
        self.error += (self.sum - (sum - added)) + (other.sum - added) + other.error;
        self.sum = sum;
        self.count += other.count;
        self.infinities = [0, 1].map(|sign| self.infinities[sign] + other.infinities[sign]);
    }

    fn result(&self) -> Option<f64> {
        (self.count != 0).then(|| match self.infinities.map(|count| count > 0) {
            [true, true] => f64::NAN,
            [true, false] => f64::INFINITY,
            [false, true] => f64::NEG_INFINITY,
            // The error of a sum that has overflowed is NaN.
            [false, false] if !self.error.is_finite() => self.sum,
            [false, false] => self.sum + self.error,
        })
    }
}

/// The sum of each group, which is NULL if the group has no non-NULL values.
pub struct FloatSum {
    /// Whether a count of zero means that there are no values. In a mini-batch, retracting 3 and inserting 5
    /// leaves 2.
    has_all_rows: bool,
    totals: Vec<Total>,
}

impl FloatSum {
    /// Creates empty state. `has_all_rows` is false if rows can be retracted that were never added here.
    pub fn new(has_all_rows: bool) -> Self {
        Self { has_all_rows, totals: Vec::new() }
    }

    fn add(&mut self, group: usize, more: Total) {
        let total = &mut self.totals[group];
        total.add(more);
        if self.has_all_rows && total.count == 0 {
            *total = Total::default();
        }
    }
}

impl Accumulators for FloatSum {
    fn resize(&mut self, groups: usize) {
        self.totals.resize(groups, Total::default());
    }

    fn update(&mut self, rows: &Rows<'_>) -> Result<()> {
        let values = rows.columns[0].as_primitive::<Float64Type>().values();
        rows.each(|row, group, weight| self.add(group, Total::of(values[row], weight)));
        Ok(())
    }

    fn results(&mut self, groups: &[u32]) -> Result<ArrayRef> {
        Ok(Arc::new(
            groups.iter().map(|group| self.totals[*group as usize].result()).collect::<Float64Array>(),
        ))
    }

    fn state_types(&self) -> Vec<DataType> {
        use DataType::{Float64, Int64};
        vec![Float64, Int64, Float64, Int64, Int64]
    }

    fn added_state_columns(&self) -> usize {
        3
    }

    fn states(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>> {
        let totals = gather(&self.totals, groups);
        Ok(vec![
            Arc::new(Float64Array::from_iter_values(totals.iter().map(|total| total.sum))),
            Arc::new(Int64Array::from_iter_values(totals.iter().map(|total| total.count))),
            Arc::new(Float64Array::from_iter_values(totals.iter().map(|total| total.error))),
            Arc::new(Int64Array::from_iter_values(totals.iter().map(|total| total.infinities[0]))),
            Arc::new(Int64Array::from_iter_values(totals.iter().map(|total| total.infinities[1]))),
        ])
    }

    fn merge(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        groups.iter().enumerate().for_each(|(row, group)| self.add(*group, Total::of_state(states, row)));
        Ok(())
    }

    fn set(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        groups.iter().enumerate().for_each(|(row, group)| self.totals[*group] = Total::of_state(states, row));
        Ok(())
    }

    fn clear_groups(&mut self, groups: &[u32]) -> Result<()> {
        groups.iter().for_each(|group| self.totals[*group as usize] = Total::default());
        Ok(())
    }

    fn keep(&mut self, groups: &[u32]) -> Result<()> {
        self.totals = gather(&self.totals, groups);
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.totals.capacity() * size_of::<Total>()
    }
}
