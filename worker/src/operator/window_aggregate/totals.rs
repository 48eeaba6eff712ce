//! The count or the sum of each group's distinct values. Retracting a value leaves no rounding error.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, Decimal128Array, Float64Array, Int64Array},
    datatypes::{DataType, Decimal128Type, Float64Type, Int64Type},
};
use smallvec::SmallVec;

/// No sum of smaller floats overflows.
const LARGE_FLOAT: f64 = 1e290;

/// The results of one aggregate, by group.
#[derive(Clone)]
pub struct DistinctTotals {
    counts: Vec<i64>,
    sums: GroupSums,
}

#[derive(Clone)]
enum GroupSums {
    None,
    Integers(Vec<i64>),
    Decimals(Vec<i128>, DataType),
    Floats(Vec<FloatSum>),
}

impl DistinctTotals {
    /// Returns `None` unless `function` is a count, or a sum of a supported type.
    pub fn new(function: &str, values: &DataType) -> Option<Self> {
        let sums = match (function, values) {
            ("count", _) => GroupSums::None,
            ("sum", DataType::Int64) => GroupSums::Integers(Vec::new()),
            ("sum", DataType::Decimal128(..)) => GroupSums::Decimals(Vec::new(), values.clone()),
            ("sum", DataType::Float64) => GroupSums::Floats(Vec::new()),
            _ => return None,
        };
        Some(Self { counts: Vec::new(), sums })
    }

    pub fn resize(&mut self, groups: usize) {
        self.counts.resize(groups, 0);
        match &mut self.sums {
            GroupSums::None => {}
            GroupSums::Integers(sums) => sums.resize(groups, 0),
            GroupSums::Decimals(sums, _) => sums.resize(groups, 0),
            GroupSums::Floats(sums) => sums.resize_with(groups, FloatSum::default),
        }
    }

    /// Adds the values of `rows` if `sign` is 1, and retracts them if it is -1.
    pub fn add(
        &mut self,
        values: &ArrayRef,
        groups: &[u32],
        rows: impl Iterator<Item = usize> + Clone,
        sign: i64,
    ) {
        let rows = rows.map(|row| (row, groups[row] as usize));
        rows.clone().for_each(|(_, group)| self.counts[group] += sign);
        match &mut self.sums {
            GroupSums::None => {}
            GroupSums::Integers(sums) => {
                let values = values.as_primitive::<Int64Type>();
                for (row, group) in rows {
                    sums[group] = sums[group].wrapping_add(values.value(row).wrapping_mul(sign));
                }
            }
            GroupSums::Decimals(sums, _) => {
                let values = values.as_primitive::<Decimal128Type>();
                for (row, group) in rows {
                    sums[group] = sums[group].wrapping_add(values.value(row).wrapping_mul(sign.into()));
                }
            }
            GroupSums::Floats(sums) => {
                let values = values.as_primitive::<Float64Type>();
                rows.for_each(|(row, group)| sums[group].add(values.value(row), sign));
            }
        }
    }

    /// Returns the results of `groups`. The sum of no values is NULL.
    pub fn results(&self, groups: &[usize]) -> ArrayRef {
        let filled = groups.iter().map(|group| (self.counts[*group] > 0).then_some(*group));
        match &self.sums {
            GroupSums::None => {
                Arc::new(Int64Array::from_iter_values(groups.iter().map(|group| self.counts[*group])))
            }
            GroupSums::Integers(sums) => {
                Arc::new(Int64Array::from_iter(filled.map(|group| Some(sums[group?]))))
            }
            GroupSums::Decimals(sums, data_type) => {
                let sums = Decimal128Array::from_iter(filled.map(|group| Some(sums[group?])));
                Arc::new(sums.with_data_type(data_type.clone()))
            }
            GroupSums::Floats(sums) => {
                Arc::new(Float64Array::from_iter(filled.map(|group| Some(sums[group?].result()))))
            }
        }
    }

    pub fn bytes(&self) -> usize {
        let sum_bytes = match self.sums {
            GroupSums::None => 0,
            GroupSums::Integers(_) | GroupSums::Decimals(..) => size_of::<i128>(),
            GroupSums::Floats(_) => size_of::<FloatSum>(),
        };
        self.counts.capacity() * (size_of::<i64>() + sum_bytes)
    }
}

#[derive(Clone, Default)]
struct FloatSum {
    /// Floats whose bits do not overlap, smallest first. Their sum is exact.
    terms: SmallVec<f64, 3>,
    /// NaN, infinities and the values that could make the terms overflow.
    large: Vec<f64>,
}

impl FloatSum {
    fn add(&mut self, value: f64, sign: i64) {
        if value.abs() < LARGE_FLOAT {
            let mut sum = value * sign as f64;
            self.terms.retain_mut(|term| {
                // Knuth's TwoSum: the term becomes the rounding error.
                let rounded = sum + *term;
                let added = rounded - sum;
                *term = (sum - (rounded - added)) + (*term - added);
                sum = rounded;
                *term != 0.0
            });
            self.terms.push(sum);
        } else if sign > 0 {
            self.large.push(value);
        } else {
            self.large.retain(|other| if value.is_nan() { !other.is_nan() } else { *other != value });
        }
    }

    fn result(&self) -> f64 {
        self.large.iter().chain(self.terms.iter().rev()).fold(0.0, |sum, term| sum + term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retracted_floats_leave_no_error() {
        let retracted = [1e200, 1e100, 3e16, 0.7, f64::NAN, f64::INFINITY, f64::MAX, 1e308];
        let mut sum = FloatSum::default();
        retracted.iter().chain(&[0.1]).for_each(|value| sum.add(*value, 1));
        assert!(sum.result().is_nan());
        retracted.iter().for_each(|value| sum.add(*value, -1));
        assert_eq!(sum.result(), 0.1);
    }
}
