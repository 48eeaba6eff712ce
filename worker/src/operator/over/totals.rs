//! Running `COUNT` and `SUM`, from which `AVG` and `ROW_NUMBER` are computed too.

use std::sync::Arc;

use arrow::{
    array::{
        Array as _, ArrayRef, ArrowNativeTypeOp as _, ArrowPrimitiveType, AsArray as _, Float64Array,
        Int64Array, PrimitiveArray,
    },
    buffer::NullBuffer,
    datatypes::{DataType, Float64Type, Int64Type},
};
use datafusion::{common::internal_err, error::Result};
use thalweg_plan::functions::aggregate::FloatFrame;

use super::running::{Running, Slide};

/// The number of values in each key's frame that are not NULL.
#[derive(Default)]
pub struct Counts(Vec<i64>);

impl Running for Counts {
    fn resize(&mut self, keys: usize) {
        self.0.resize(keys, 0);
    }

    fn slide(&mut self, slide: &Slide<'_>) -> Result<ArrayRef> {
        let (added, dropped) = (slide.added[0].logical_nulls(), slide.dropped[0].logical_nulls());
        let counted = |nulls: &Option<NullBuffer>, row| {
            i64::from(nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)))
        };
        let counts = slide.keys.iter().enumerate().map(|(row, key)| {
            self.0[*key] += counted(&added, row);
            slide.dropped_by(row).for_each(|row| self.0[*key] -= counted(&dropped, row));
            self.0[*key]
        });
        Ok(Arc::new(Int64Array::from_iter_values(counts)))
    }

    fn state(&mut self, keys: &[usize]) -> Result<Vec<ArrayRef>> {
        Ok(vec![Arc::new(Int64Array::from_iter_values(keys.iter().map(|key| self.0[*key])))])
    }

    fn restore(&mut self, keys: &[usize], state: &[ArrayRef]) -> Result<()> {
        for (key, count) in keys.iter().zip(state[0].as_primitive::<Int64Type>().values()) {
            self.0[*key] = *count;
        }
        Ok(())
    }
}

/// The sum of each key's frame. It wraps around on overflow.
pub struct Sums<T: ArrowPrimitiveType> {
    data_type: DataType,
    /// Each sum with its number of values. Without values, it is NULL.
    keys: Vec<(T::Native, usize)>,
}

impl<T: ArrowPrimitiveType> Sums<T> {
    /// Creates the state for results of `data_type`.
    pub fn new(data_type: DataType) -> Self {
        Self { data_type, keys: Vec::new() }
    }
}

impl<T: ArrowPrimitiveType> Running for Sums<T> {
    fn resize(&mut self, keys: usize) {
        self.keys.resize(keys, Default::default());
    }

    fn slide(&mut self, slide: &Slide<'_>) -> Result<ArrayRef> {
        let dropped = slide.dropped[0].as_primitive::<T>();
        let sums = slide.added[0].as_primitive::<T>().iter().enumerate().map(|(row, added)| {
            let (sum, count) = &mut self.keys[slide.keys[row]];
            for row in slide.dropped_by(row).filter(|row| dropped.is_valid(*row)) {
                (*sum, *count) = (sum.sub_wrapping(dropped.value(row)), *count - 1);
            }
            if let Some(added) = added {
                *sum = if *count == 0 { added } else { sum.add_wrapping(added) };
                *count += 1;
            }
            (*count > 0).then_some(*sum)
        });
        Ok(Arc::new(sums.collect::<PrimitiveArray<T>>().with_data_type(self.data_type.clone())))
    }

    fn state(&mut self, keys: &[usize]) -> Result<Vec<ArrayRef>> {
        let sums = keys.iter().map(|key| self.keys[*key]).map(|(sum, count)| (count > 0).then_some(sum));
        Ok(vec![Arc::new(sums.collect::<PrimitiveArray<T>>().with_data_type(self.data_type.clone()))])
    }

    fn restore(&mut self, keys: &[usize], state: &[ArrayRef]) -> Result<()> {
        for (key, sum) in keys.iter().zip(state[0].as_primitive::<T>()) {
            self.keys[*key] = sum.map(|sum| (sum, 1)).unwrap_or_default();
        }
        Ok(())
    }
}

/// The sum of the floats in each key's bounded frame.
#[derive(Default)]
pub struct FloatSums(Vec<FloatFrame<f64>>);

impl Running for FloatSums {
    fn resize(&mut self, keys: usize) {
        self.0.resize_with(keys, FloatFrame::default);
    }

    fn slide(&mut self, slide: &Slide<'_>) -> Result<ArrayRef> {
        let dropped = slide.dropped[0].as_primitive::<Float64Type>();
        let sums = slide.added[0].as_primitive::<Float64Type>().iter().enumerate().map(|(row, added)| {
            let frame = &mut self.0[slide.keys[row]];
            for row in slide.dropped_by(row).filter(|row| dropped.is_valid(*row)) {
                frame.remove(dropped.value(row));
            }
            added.into_iter().for_each(|value| frame.push(value));
            frame.aggregate()
        });
        Ok(Arc::new(sums.collect::<Float64Array>()))
    }

    fn state(&mut self, _: &[usize]) -> Result<Vec<ArrayRef>> {
        internal_err!("a bounded frame is rebuilt from its rows")
    }

    fn restore(&mut self, _: &[usize], _: &[ArrayRef]) -> Result<()> {
        internal_err!("a bounded frame is rebuilt from its rows")
    }
}
