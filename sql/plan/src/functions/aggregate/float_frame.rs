//! Sums and variances of floats over a sliding frame.
//!
//! Subtracting a value that leaves would not remove an infinity, a NaN or the rounding error of a large value.
//! So a frame is a queue of two stacks, which only adds, in constant amortized time.

use std::{collections::VecDeque, fmt::Debug};

use arrow::{
    array::{ArrayRef, AsArray as _},
    datatypes::Float64Type,
};
use datafusion::{
    common::{Result, ScalarValue, internal_err},
    logical_expr::Accumulator,
};

/// The partial aggregate of consecutive values.
pub trait PartialAggregate: Copy + Debug + Send + Sync + 'static {
    /// The aggregate of no values.
    const EMPTY: Self;

    /// Returns the aggregate of one value.
    fn of(value: f64) -> Self;

    /// Appends the values of `later`.
    fn merge(self, later: Self) -> Self;
}

/// A sum.
impl PartialAggregate for f64 {
    // `0.0 + -0.0` would lose the sign.
    const EMPTY: Self = -0.0;

    fn of(value: f64) -> Self {
        value
    }

    fn merge(self, later: Self) -> Self {
        self + later
    }
}

/// The state of a variance, merged by the formula of Chan, Golub and LeVeque.
#[derive(Debug, Clone, Copy)]
pub struct Moments {
    count: f64,
    mean: f64,
    /// The sum of the squared distances from the mean.
    squares: f64,
}

impl PartialAggregate for Moments {
    const EMPTY: Self = Self { count: 0.0, mean: 0.0, squares: 0.0 };

    fn of(value: f64) -> Self {
        Self { count: 1.0, mean: value, squares: if value.is_finite() { 0.0 } else { f64::NAN } }
    }

    #[inline]
    fn merge(self, later: Self) -> Self {
        if self.count == 0.0 || later.count == 0.0 {
            return if self.count == 0.0 { later } else { self };
        }
        let (count, distance) = (self.count + later.count, later.mean - self.mean);
        let step = distance * later.count / count;
        let squares = self.squares + later.squares + distance * step * self.count;
        Self { count, mean: self.mean + step, squares }
    }
}

impl Moments {
    /// Returns how the result of `function` is computed, if it is a variance or a standard deviation.
    pub fn result_of(function: &str) -> Option<fn(Self) -> Option<f64>> {
        Some(match function {
            "var_pop" => Self::population_variance,
            "var_samp" => Self::sample_variance,
            "stddev_pop" => |moments: Self| moments.population_variance().map(f64::sqrt),
            "stddev_samp" => |moments: Self| moments.sample_variance().map(f64::sqrt),
            _ => return None,
        })
    }

    fn population_variance(self) -> Option<f64> {
        Some(if self.count == 1.0 { 0.0 } else { self.squares / self.count })
    }

    fn sample_variance(self) -> Option<f64> {
        (self.count > 1.0).then(|| self.squares / (self.count - 1.0))
    }
}

/// The values of a frame that are not NULL, with their aggregate.
#[derive(Debug)]
pub struct FloatFrame<P> {
    values: VecDeque<f64>,
    /// Covers the oldest values. The top has the aggregate of all of these, and each entry below lacks one more.
    older: Vec<P>,
    /// The aggregate of the other values.
    newer: P,
}

impl<P: PartialAggregate> Default for FloatFrame<P> {
    fn default() -> Self {
        Self { values: VecDeque::new(), older: Vec::new(), newer: P::EMPTY }
    }
}

impl<P: PartialAggregate> FloatFrame<P> {
    /// Adds the newest value.
    pub fn push(&mut self, value: f64) {
        self.values.push_back(value);
        self.newer = self.newer.merge(P::of(value));
    }

    /// Removes the oldest copy of `value`. Only with `DISTINCT` can that be another than the oldest value.
    pub fn remove(&mut self, value: f64) {
        let Some(index) = self.values.iter().position(|held| held.to_bits() == value.to_bits()) else {
            return;
        };
        if index == 0 {
            self.values.pop_front()
        } else {
            self.values.remove(index)
        };
        if index == 0 && self.older.pop().is_some() {
            return;
        }
        self.older.clear();
        self.older.extend(self.values.iter().rev().scan(P::EMPTY, |later, value| {
            *later = P::of(*value).merge(*later);
            Some(*later)
        }));
        self.newer = P::EMPTY;
    }

    /// Returns `None` if the frame has no values.
    pub fn aggregate(&self) -> Option<P> {
        let older = self.older.last().copied().unwrap_or(P::EMPTY);
        (!self.values.is_empty()).then(|| older.merge(self.newer))
    }
}

/// Returns the sliding accumulator of `function` for a DOUBLE argument, if it is a sum or a variance.
pub(super) fn accumulator(function: &str) -> Option<Box<dyn Accumulator>> {
    fn sliding<P: PartialAggregate>(result: fn(P) -> Option<f64>) -> Box<dyn Accumulator> {
        Box::new(Sliding { frame: FloatFrame::default(), result })
    }
    if function == "sum" { Some(sliding::<f64>(Some)) } else { Moments::result_of(function).map(sliding) }
}

#[derive(Debug)]
struct Sliding<P> {
    frame: FloatFrame<P>,
    result: fn(P) -> Option<f64>,
}

impl<P: PartialAggregate> Accumulator for Sliding<P> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        values[0].as_primitive::<Float64Type>().iter().flatten().for_each(|value| self.frame.push(value));
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        values[0].as_primitive::<Float64Type>().iter().flatten().for_each(|value| self.frame.remove(value));
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64(self.frame.aggregate().and_then(self.result)))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a sliding frame has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        internal_err!("a sliding frame has no partial state")
    }

    fn size(&self) -> usize {
        let FloatFrame { values, older, .. } = &self.frame;
        size_of::<Self>() + values.capacity() * size_of::<f64>() + older.capacity() * size_of::<P>()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// A step adds its number, or removes the value at that index.
        #[test]
        fn a_frame_has_the_aggregates_of_its_values(steps in prop::collection::vec((0..4_u8, 0..20_u8), 0..60)) {
            let (mut sums, mut moments) = (FloatFrame::<f64>::default(), FloatFrame::<Moments>::default());
            let mut values = Vec::new();
            for (kind, number) in steps {
                if kind < 2 || values.is_empty() {
                    values.push(f64::from(number));
                    sums.push(f64::from(number));
                    moments.push(f64::from(number));
                } else {
                    let value = values.remove(if kind == 2 { 0 } else { usize::from(number) % values.len() });
                    sums.remove(value);
                    moments.remove(value);
                }
                let (count, sum) = (values.len() as f64, values.iter().sum::<f64>());
                prop_assert_eq!(sums.aggregate(), (count > 0.0).then_some(sum));
                let squares: f64 = values.iter().map(|value| (value - sum / count).powi(2)).sum();
                prop_assert!((moments.aggregate().map_or(0.0, |found| found.squares) - squares).abs() < 1e-9);
            }
        }
    }
}
