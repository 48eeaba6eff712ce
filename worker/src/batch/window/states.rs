//! The states of counts, sums, variances, minima and maxima of numbers over a frame.

use std::{
    cmp::Ordering,
    collections::{VecDeque, hash_map::Entry},
    marker::PhantomData,
    ops::Range,
    sync::Arc,
};

use arrow::{
    array::{
        Array as _, ArrayRef, ArrowNativeTypeOp as _, ArrowPrimitiveType, BooleanArray, Float64Array,
        Int64Array, PrimitiveArray,
    },
    compute::{cast, is_not_null, sum},
    datatypes::{
        DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, DecimalType as _, Float64Type, Int64Type,
    },
};
use datafusion::{common::internal_err, error::Result};
use foldhash::HashMap;
use thalweg_plan::functions::aggregate::{FloatFrame, PartialAggregate};

use super::moving::FrameState;

/// A table of distinct values keeps room for this many from one partition to the next.
const KEPT_VALUES_MIN: usize = 64;

/// `COUNT` of one argument.
#[derive(Default)]
pub struct Count(usize);

impl FrameState for Count {
    type Block = BooleanArray;
    type Value = i64;

    fn columns(arguments: Vec<ArrayRef>) -> Result<Vec<ArrayRef>> {
        Ok(vec![Arc::new(is_not_null(&arguments[0])?)])
    }

    fn clear(&mut self) -> Result<()> {
        self.0 = 0;
        Ok(())
    }

    fn add(&mut self, are_valid: &BooleanArray, rows: Range<usize>) -> Result<()> {
        self.0 += rows.filter(|row| are_valid.value(*row)).count();
        Ok(())
    }

    fn remove(&mut self, are_valid: &BooleanArray, rows: Range<usize>) -> Result<()> {
        self.0 -= rows.filter(|row| are_valid.value(*row)).count();
        Ok(())
    }

    fn value(&mut self, _: bool) -> Result<i64> {
        Ok(self.0 as i64)
    }

    fn finish(counts: Vec<i64>, _: &DataType) -> Result<ArrayRef> {
        Ok(Arc::new(Int64Array::from(counts)))
    }
}

/// `COUNT(DISTINCT)` of integers, dates or timestamps. It has the number of rows with each value.
#[derive(Default)]
pub struct DistinctCount(HashMap<i64, usize>);

impl FrameState for DistinctCount {
    type Block = Int64Array;
    type Value = i64;

    fn columns(arguments: Vec<ArrayRef>) -> Result<Vec<ArrayRef>> {
        Ok(vec![cast(&arguments[0], &DataType::Int64)?])
    }

    fn clear(&mut self) -> Result<()> {
        // Clearing takes time for the whole capacity, which one large partition may have left.
        let used = self.0.len();
        self.0.clear();
        self.0.shrink_to(used.max(KEPT_VALUES_MIN));
        Ok(())
    }

    fn add(&mut self, block: &Int64Array, rows: Range<usize>) -> Result<()> {
        valid(block, rows).for_each(|value| *self.0.entry(value).or_default() += 1);
        Ok(())
    }

    fn remove(&mut self, block: &Int64Array, rows: Range<usize>) -> Result<()> {
        for value in valid(block, rows) {
            if let Entry::Occupied(rows) = self.0.entry(value).and_modify(|rows| *rows -= 1)
                && *rows.get() == 0
            {
                rows.remove();
            }
        }
        Ok(())
    }

    fn value(&mut self, _: bool) -> Result<i64> {
        Ok(self.0.len() as i64)
    }

    fn finish(counts: Vec<i64>, result: &DataType) -> Result<ArrayRef> {
        Count::finish(counts, result)
    }
}

/// `SUM` of integers, which wraps around, or of decimals, which is NULL while it has more than 38 digits.
pub struct ExactSum<T> {
    total: i128,
    /// How often the total has wrapped upwards, less how often downwards.
    carries: i64,
    count: usize,
    argument: PhantomData<fn(T)>,
}

impl<T> ExactSum<T> {
    /// Starts with no rows.
    pub fn new() -> Self {
        Self { total: 0, carries: 0, count: 0, argument: PhantomData }
    }

    #[inline(always)]
    fn change(&mut self, amount: i128) {
        let has_wrapped;
        (self.total, has_wrapped) = self.total.overflowing_add(amount);
        if has_wrapped {
            self.carries += amount.signum() as i64;
        }
    }
}

impl<T: ArrowPrimitiveType<Native: Into<i128>>> FrameState for ExactSum<T> {
    type Block = PrimitiveArray<T>;
    type Value = Option<i128>;

    fn clear(&mut self) -> Result<()> {
        *self = Self::new();
        Ok(())
    }

    fn add(&mut self, block: &Self::Block, rows: Range<usize>) -> Result<()> {
        for value in valid(block, rows) {
            self.change(value.into());
            self.count += 1;
        }
        Ok(())
    }

    fn remove(&mut self, block: &Self::Block, rows: Range<usize>) -> Result<()> {
        for value in valid(block, rows) {
            self.change(value.into().wrapping_neg());
            self.count -= 1;
        }
        Ok(())
    }

    fn value(&mut self, _: bool) -> Result<Option<i128>> {
        let fits = Decimal128Type::is_valid_decimal_precision(self.total, DECIMAL128_MAX_PRECISION);
        Ok((self.count > 0 && self.carries == 0 && fits).then_some(self.total))
    }

    fn finish(totals: Vec<Option<i128>>, result: &DataType) -> Result<ArrayRef> {
        match result {
            DataType::Int64 => {
                column::<Int64Type>(totals.iter().map(|total| total.map(|it| it as i64)), result)
            }
            _ => column::<Decimal128Type>(totals, result),
        }
    }
}

/// `SUM` of floats over frames that do not slide.
#[derive(Default)]
pub struct RunningFloatSum(Option<f64>);

impl FrameState for RunningFloatSum {
    type Block = Float64Array;
    type Value = Option<f64>;

    fn clear(&mut self) -> Result<()> {
        self.0 = None;
        Ok(())
    }

    fn add(&mut self, block: &Float64Array, rows: Range<usize>) -> Result<()> {
        let added = if rows.len() == 1 {
            valid(block, rows).next()
        } else {
            sum(&block.slice(rows.start, rows.len()))
        };
        if let Some(added) = added {
            *self.0.get_or_insert(0.0) += added;
        }
        Ok(())
    }

    fn remove(&mut self, _: &Float64Array, _: Range<usize>) -> Result<()> {
        internal_err!("a running sum cannot remove rows")
    }

    fn value(&mut self, _: bool) -> Result<Option<f64>> {
        Ok(self.0)
    }

    fn finish(totals: Vec<Option<f64>>, result: &DataType) -> Result<ArrayRef> {
        column::<Float64Type>(totals, result)
    }
}

/// `SUM` or a variance of floats over frames that slide.
pub struct SlidingFloats<P> {
    frame: FloatFrame<P>,
    result: fn(P) -> Option<f64>,
}

impl<P: PartialAggregate> SlidingFloats<P> {
    /// Starts with no rows.
    pub fn new(result: fn(P) -> Option<f64>) -> Self {
        Self { frame: FloatFrame::default(), result }
    }
}

impl<P: PartialAggregate> FrameState for SlidingFloats<P> {
    type Block = Float64Array;
    type Value = Option<f64>;

    fn clear(&mut self) -> Result<()> {
        self.frame = FloatFrame::default();
        Ok(())
    }

    fn add(&mut self, block: &Float64Array, rows: Range<usize>) -> Result<()> {
        valid(block, rows).for_each(|value| self.frame.push(value));
        Ok(())
    }

    fn remove(&mut self, block: &Float64Array, rows: Range<usize>) -> Result<()> {
        valid(block, rows).for_each(|value| self.frame.remove(value));
        Ok(())
    }

    fn value(&mut self, _: bool) -> Result<Option<f64>> {
        Ok(self.frame.aggregate().and_then(self.result))
    }

    fn finish(totals: Vec<Option<f64>>, result: &DataType) -> Result<ArrayRef> {
        column::<Float64Type>(totals, result)
    }
}

/// `MIN` or `MAX` of an argument that `T` can hold, by a monotonic queue.
pub struct MinMax<T: ArrowPrimitiveType> {
    /// The values that no later one beats. The first is the result.
    candidates: VecDeque<T::Native>,
    /// How a value compares with one that it beats.
    beats: Ordering,
    slides: bool,
}

impl<T: ArrowPrimitiveType> MinMax<T> {
    /// Starts with no rows.
    pub fn new(beats: Ordering, slides: bool) -> Self {
        Self { candidates: VecDeque::new(), beats, slides }
    }
}

impl<T: ArrowPrimitiveType> FrameState for MinMax<T> {
    type Block = PrimitiveArray<T>;
    type Value = Option<T::Native>;

    fn columns(arguments: Vec<ArrayRef>) -> Result<Vec<ArrayRef>> {
        let is_wide = PrimitiveArray::<T>::is_compatible(arguments[0].data_type());
        Ok(if is_wide { arguments } else { vec![cast(&arguments[0], &T::DATA_TYPE)?] })
    }

    fn clear(&mut self) -> Result<()> {
        self.candidates.clear();
        Ok(())
    }

    fn add(&mut self, block: &Self::Block, rows: Range<usize>) -> Result<()> {
        for value in valid(block, rows) {
            while self.candidates.pop_back_if(|last| value.compare(*last) == self.beats).is_some() {}
            if self.slides || self.candidates.is_empty() {
                self.candidates.push_back(value);
            }
        }
        Ok(())
    }

    fn remove(&mut self, block: &Self::Block, rows: Range<usize>) -> Result<()> {
        for value in valid(block, rows) {
            self.candidates.pop_front_if(|first| first.is_eq(value));
        }
        Ok(())
    }

    fn value(&mut self, _: bool) -> Result<Self::Value> {
        Ok(self.candidates.front().copied())
    }

    fn finish(values: Vec<Self::Value>, result: &DataType) -> Result<ArrayRef> {
        column::<T>(values, result)
    }
}

/// Returns the values of the rows that are not NULL.
#[inline(always)]
fn valid<T: ArrowPrimitiveType>(
    block: &PrimitiveArray<T>,
    rows: Range<usize>,
) -> impl Iterator<Item = T::Native> {
    rows.filter(|row| block.is_valid(*row)).map(|row| block.values()[row])
}

fn column<T: ArrowPrimitiveType>(
    values: impl IntoIterator<Item = Option<T::Native>>,
    result: &DataType,
) -> Result<ArrayRef> {
    let values = PrimitiveArray::<T>::from_iter(values);
    Ok(match PrimitiveArray::<T>::is_compatible(result) {
        true => Arc::new(values.with_data_type(result.clone())),
        false => cast(&values, result)?,
    })
}
