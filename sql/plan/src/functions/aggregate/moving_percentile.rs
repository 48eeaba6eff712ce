//! `PERCENTILE` over the frames of a batch job. It keeps the numbers of the frame in order, where collecting
//! them again for each row would take quadratic time.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _},
    datatypes::{DataType, Float64Type, Int64Type},
};
use datafusion::{
    common::{Result, ScalarValue, internal_err},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility, function::AccumulatorArgs,
    },
};

use super::percentile::Sorted;
use crate::canonical_floats::ordered_bits;

/// Returns the aggregate of a `percentile_entry` and a constant fraction, or an array of fractions.
pub fn moving_percentile() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(MovingPercentile(Signature::any(2, Volatility::Immutable))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct MovingPercentile(Signature);

impl AggregateUDFImpl for MovingPercentile {
    fn name(&self) -> &str {
        "moving_percentile"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(arguments[1].clone())
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let null = ScalarValue::try_from(args.return_type())?;
        Ok(Box::new(Frame { frequencies: BTreeMap::new(), count: 0, cursors: None, null }))
    }
}

#[derive(Debug)]
struct Frame {
    /// The keys are the [`ordered_bits`] of numbers.
    frequencies: BTreeMap<i64, i128>,
    count: i128,
    /// One for each fraction. `None` before the first row, and if the argument is NULL.
    cursors: Option<Vec<Cursor>>,
    null: ScalarValue,
}

/// Where a percentile was last found. The next one is near.
#[derive(Debug)]
struct Cursor {
    fraction: Option<f64>,
    key: i64,
    /// The total frequency of the lower keys.
    below: i128,
}

impl Frame {
    fn change(&mut self, entries: &ArrayRef, sign: i128) {
        let entries = entries.as_struct();
        let numbers = entries.column(0).as_primitive::<Float64Type>();
        let frequencies = entries.column(1).as_primitive::<Int64Type>();
        for row in (0..entries.len()).filter(|row| entries.is_valid(*row)) {
            let number = if numbers.value(row).is_nan() { f64::NAN } else { numbers.value(row) };
            let (key, change) =
                (ordered_bits(number.to_bits() as i64), sign * i128::from(frequencies.value(row)));
            let frequency = self.frequencies.entry(key).or_default();
            *frequency += change;
            if *frequency == 0 {
                self.frequencies.remove(&key);
            }
            self.count += change;
            self.cursors.iter_mut().flatten().filter(|it| key < it.key).for_each(|it| it.below += change);
        }
    }
}

impl Cursor {
    fn percentile(&mut self, frequencies: &BTreeMap<i64, i128>, count: i64) -> Result<Option<f64>> {
        let Some(fraction) = self.fraction else { return Ok(None) };
        let rank = ((fraction * (count - 1) as f64) as i64).clamp(0, count - 1);
        let lower = self.seek(frequencies, rank);
        let upper = self.seek(frequencies, (rank + 1).min(count - 1));
        // Only the numbers at these two ranks matter.
        Sorted::of([(lower, rank + 1), (upper, count - rank - 1)].into_iter()).at(fraction).map(Some)
    }

    /// Returns the number at a zero-based rank, which must exist.
    fn seek(&mut self, frequencies: &BTreeMap<i64, i128>, rank: i64) -> f64 {
        let rank = i128::from(rank);
        if self.below > rank {
            for (key, frequency) in frequencies.range(..self.key).rev() {
                (self.key, self.below) = (*key, self.below - frequency);
                if self.below <= rank {
                    break;
                }
            }
        } else {
            for (key, frequency) in frequencies.range(self.key..) {
                self.key = *key;
                if self.below + frequency > rank {
                    break;
                }
                self.below += frequency;
            }
        }
        f64::from_bits(ordered_bits(self.key) as u64)
    }
}

impl Accumulator for Frame {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        if self.cursors.is_none() && !arguments[1].is_empty() && arguments[1].is_valid(0) {
            let one = || arguments[1].slice(0, 1);
            let fractions = arguments[1].as_list_opt::<i32>().map_or_else(one, |lists| lists.value(0));
            let cursor = |fraction| Cursor { fraction, key: i64::MIN, below: 0 };
            self.cursors = Some(fractions.as_primitive::<Float64Type>().iter().map(cursor).collect());
        }
        self.change(&arguments[0], 1);
        Ok(())
    }

    fn retract_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.change(&arguments[0], -1);
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let count = i64::try_from(self.count).unwrap_or(i64::MAX);
        let Some(cursors) = self.cursors.as_mut().filter(|_| count > 0) else { return Ok(self.null.clone()) };
        let percentile =
            |cursor: &mut Cursor| cursor.percentile(&self.frequencies, count).map(ScalarValue::Float64);
        let mut percentiles = cursors.iter_mut().map(percentile).collect::<Result<Vec<_>>>()?;
        Ok(match self.null {
            ScalarValue::List(_) => {
                ScalarValue::List(ScalarValue::new_list_nullable(&percentiles, &DataType::Float64))
            }
            _ => percentiles.swap_remove(0),
        })
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a frame has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        internal_err!("a frame has no partial state")
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.frequencies.len() * size_of::<(i64, i128)>()
    }
}
