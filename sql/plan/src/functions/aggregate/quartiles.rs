//! The quartiles of `SUMMARIZE`, from a sketch whose size grows with the logarithm of the input.
//!
//! The sketch has levels, and a number on level `n` stands for `2^n` numbers. A full level is sorted, and every
//! other number moves up (Manku, Rajagopalan and Lindsay, 1998). That shifts any rank by at most `2^n`, so the
//! error is at most `1 / LEVEL_NUMBERS` of the input for each level. Until the first level is full, the result
//! is that of `PERCENTILE`.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, ListArray},
    datatypes::{DataType, Field, FieldRef, Float64Type, Int64Type},
};
use datafusion::{
    common::{Result, ScalarValue},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
        function::{AccumulatorArgs, StateFieldsArgs},
    },
};

use super::{array_of, percentile::Sorted};
use crate::canonical_floats::Canonical;

/// The name of the aggregate. It takes a `DOUBLE` and returns an array of three.
pub const QUARTILES: &str = "summary_quartiles";

const LEVEL_NUMBERS: usize = 4096;

/// Returns the aggregate.
pub fn quartiles() -> Arc<AggregateUDF> {
    let signature = Signature::exact(vec![DataType::Float64], Volatility::Immutable);
    Arc::new(AggregateUDF::new_from_impl(Quartiles(signature)))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Quartiles(Signature);

impl AggregateUDFImpl for Quartiles {
    fn name(&self) -> &str {
        QUARTILES
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(array_of(DataType::Float64))
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let list = |part, item| Arc::new(Field::new(format!("{}[{part}]", args.name), array_of(item), true));
        Ok(vec![list("numbers", DataType::Float64), list("weights", DataType::Int64)])
    }

    fn accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::<Sketch>::default())
    }
}

#[derive(Debug, Default)]
struct Sketch {
    levels: Vec<Level>,
}

#[derive(Debug, Default)]
struct Level {
    numbers: Vec<f64>,
    /// Alternates, so that the errors of successive halvings cancel out.
    keeps_upper: bool,
}

impl Sketch {
    fn add(&mut self, number: f64, height: usize) {
        if self.levels.len() <= height {
            self.levels.resize_with(height + 1, Level::default);
        }
        let level = &mut self.levels[height];
        if level.numbers.len() == LEVEL_NUMBERS {
            let mut full = std::mem::take(&mut level.numbers);
            full.sort_unstable_by(f64::total_cmp);
            level.keeps_upper = !level.keeps_upper;
            for kept in full.into_iter().skip(usize::from(level.keeps_upper)).step_by(2) {
                self.add(kept, height + 1);
            }
        }
        self.levels[height].numbers.push(number);
    }

    /// Returns each number with the count of those that it stands for.
    fn weighted(&self) -> impl Iterator<Item = (f64, i64)> {
        let levels = self.levels.iter().enumerate();
        levels.flat_map(|(height, level)| level.numbers.iter().map(move |number| (*number, 1 << height)))
    }

    fn quartiles(&self) -> Result<Option<[f64; 3]>> {
        if self.levels.is_empty() {
            return Ok(None);
        }
        let sorted = Sorted::of(self.weighted());
        Ok(Some([sorted.at(0.25)?, sorted.at(0.5)?, sorted.at(0.75)?]))
    }
}

impl Accumulator for Sketch {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let values = Canonical::NanLast.column(&values[0])?;
        values.as_primitive::<Float64Type>().iter().flatten().for_each(|number| self.add(number, 0));
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let (numbers, weights): (Vec<_>, Vec<_>) = self.weighted().map(|(n, w)| (Some(n), Some(w))).unzip();
        let numbers = ListArray::from_iter_primitive::<Float64Type, _, _>([Some(numbers)]);
        let weights = ListArray::from_iter_primitive::<Int64Type, _, _>([Some(weights)]);
        Ok([numbers, weights].map(|list| ScalarValue::List(Arc::new(list))).into())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let [numbers, weights] = [0, 1].map(|part| states[part].as_list::<i32>().iter().flatten());
        for (numbers, weights) in numbers.zip(weights) {
            let numbers = numbers.as_primitive::<Float64Type>().values();
            for (number, weight) in numbers.iter().zip(weights.as_primitive::<Int64Type>().values()) {
                self.add(*number, weight.trailing_zeros() as usize);
            }
        }
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let quartiles = self.quartiles()?.map(|quartiles| quartiles.map(Some));
        Ok(ScalarValue::List(Arc::new(ListArray::from_iter_primitive::<Float64Type, _, _>([quartiles]))))
    }

    fn size(&self) -> usize {
        let numbers: usize = self.levels.iter().map(|level| level.numbers.capacity()).sum();
        size_of::<Self>() + numbers * size_of::<f64>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sketch(numbers: impl IntoIterator<Item = u64>) -> Sketch {
        let mut sketch = Sketch::default();
        numbers.into_iter().for_each(|number| sketch.add(number as f64, 0));
        sketch
    }

    #[test]
    fn few_numbers_have_exact_quartiles() {
        assert_eq!(sketch([]).quartiles().unwrap(), None);
        assert_eq!(sketch([7, 1, 4, 2]).quartiles().unwrap(), Some([1.75, 3.0, 4.75]));
        assert_eq!(sketch(0..4096).quartiles().unwrap(), Some([1023.75, 2047.5, 3071.25]));
    }

    #[test]
    fn merged_sketches_stay_small_and_near_the_true_ranks_in_any_order() {
        const COUNT: u64 = 1_000_000;
        // Each step is coprime to the count, so every number comes once.
        for step in [1, COUNT - 1, 7919] {
            let mut merged = Sketch::default();
            for part in [0..10, 10..10, 10..300_001, 300_001..COUNT] {
                let state = sketch(part.map(|n| n * step % COUNT)).state().unwrap();
                merged
                    .merge_batch(&state.iter().map(|part| part.to_array().unwrap()).collect::<Vec<_>>())
                    .unwrap();
            }
            assert_eq!(merged.weighted().map(|(_, weight)| weight as u64).sum::<u64>(), COUNT);
            assert!(merged.size() < 400_000, "{}", merged.size());
            for (found, exact) in merged.quartiles().unwrap().unwrap().into_iter().zip([0.25, 0.5, 0.75]) {
                assert!((found / COUNT as f64 - exact).abs() < 0.002, "{found} for {exact} with step {step}");
            }
        }
    }
}
