//! Makes rows of any type from a seed, with NULLs, repeats, sorted stretches and extreme values.

use std::sync::Arc;

use arrow::{
    array::{
        ArrayRef, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array,
        IntervalMonthDayNanoArray, IntervalYearMonthArray, ListArray, MapArray, RecordBatch, StringViewArray,
        StructArray,
    },
    buffer::{NullBuffer, OffsetBuffer},
    compute::{cast, nullif},
    datatypes::{DataType, Field, Fields, IntervalMonthDayNano, IntervalUnit, SchemaRef, TimeUnit},
};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

use crate::{epoch_time::NANOS_PER_SECOND, schema::children};

/// Returns a batch, and the same rows in slices of several sizes.
pub fn rows(schema: &SchemaRef, count: usize, seed: u64) -> (RecordBatch, Vec<RecordBatch>) {
    let mut random = Random(StdRng::seed_from_u64(seed));
    let batch = RecordBatch::try_new(Arc::clone(schema), random.columns(schema.fields(), count)).unwrap();
    let (mut slices, mut start) = (Vec::new(), 0);
    while start < count {
        let rows = random.0.random_range(0..=count - start);
        slices.push(batch.slice(start, rows));
        start += rows;
    }
    (batch, slices)
}

struct Random(StdRng);

impl Random {
    fn columns(&mut self, fields: &Fields, count: usize) -> Vec<ArrayRef> {
        fields.iter().map(|field| self.column(field, count)).collect()
    }

    fn column(&mut self, field: &Field, count: usize) -> ArrayRef {
        // A slice, because encoders must mind its offset.
        let values = self.values(field.data_type(), count + 3).slice(3, count);
        let share = [0.0, 0.0, 0.2, 0.2, 1.0][self.0.random_range(0..5)];
        if !field.is_nullable() || share == 0.0 {
            return values;
        }
        nullif(&values, &(0..count).map(|_| Some(self.0.random_bool(share))).collect()).unwrap()
    }

    fn values(&mut self, data_type: &DataType, count: usize) -> ArrayRef {
        const DAY_MS: i64 = 86_400_000;
        let mut integers = |bits: u32| self.integers(count, bits).into_iter();
        let typed = |values: &mut dyn Iterator<Item = i64>, through: DataType| {
            cast(&cast(&Int64Array::from_iter_values(values), &through).unwrap(), data_type).unwrap()
        };
        match data_type {
            DataType::Boolean => {
                Arc::new(integers(8).map(|value| Some(value % 2 == 0)).collect::<BooleanArray>())
            }
            DataType::Float32 | DataType::Float64 => {
                let floats =
                    integers(64).map(|value| if value == i64::MAX { f64::NAN } else { value as f64 / 8.0 });
                cast(&Float64Array::from_iter_values(floats), data_type).unwrap()
            }
            DataType::Utf8View => Arc::new(StringViewArray::from_iter_values(integers(64).map(text))),
            DataType::Binary => Arc::new(BinaryArray::from_iter_values(integers(64).map(text))),
            DataType::Decimal128(precision, _) => {
                let digits = integers(64).map(|value| {
                    i128::from(value).pow(2) * i128::from(value.signum()) % 10_i128.pow((*precision).into())
                });
                Arc::new(Decimal128Array::from_iter_values(digits).with_data_type(data_type.clone()))
            }
            DataType::Date32 => typed(&mut integers(20), DataType::Int32),
            DataType::Time32(_) => {
                typed(&mut integers(64).map(|value| value.rem_euclid(DAY_MS)), DataType::Int32)
            }
            DataType::Time64(_) => {
                typed(&mut integers(64).map(|value| value.rem_euclid(DAY_MS * 1000)), DataType::Int64)
            }
            DataType::Timestamp(unit, _) => {
                // ORC cannot hold the second before 1970.
                let earlier = |ticks: i64| {
                    if (-NANOS_PER_SECOND..0).contains(&ticks) { ticks - NANOS_PER_SECOND } else { ticks }
                };
                let bits = if *unit == TimeUnit::Millisecond { 46 } else { 56 };
                typed(&mut integers(bits).map(earlier), DataType::Int64)
            }
            DataType::Interval(IntervalUnit::YearMonth) => {
                Arc::new(IntervalYearMonthArray::from_iter_values(integers(32).map(|value| value as i32)))
            }
            DataType::Interval(_) => {
                let interval =
                    |value: i64| IntervalMonthDayNano::new(0, (value % 1000) as i32, value % DAY_MS);
                Arc::new(IntervalMonthDayNanoArray::from_iter_values(integers(64).map(interval)))
            }
            DataType::Struct(fields) => {
                Arc::new(StructArray::new(fields.clone(), self.columns(fields, count), None))
            }
            DataType::List(item) => {
                let (offsets, items) = self.offsets(count);
                Arc::new(ListArray::new(Arc::clone(item), offsets, self.column(item, items), None))
            }
            DataType::Map(field, _) => {
                let ((offsets, items), pair) = (self.offsets(count), Fields::from(children(data_type)));
                let entries = StructArray::new(pair.clone(), self.columns(&pair, items), None::<NullBuffer>);
                Arc::new(MapArray::new(Arc::clone(field), offsets, entries, None, false))
            }
            _ => typed(&mut integers(8 * data_type.primitive_width().unwrap() as u32), DataType::Int64),
        }
    }

    fn integers(&mut self, count: usize, bits: u32) -> Vec<i64> {
        let mut values = Vec::new();
        while values.len() < count {
            let (length, shift) =
                (self.0.random_range(1..=count.min(700)), self.0.random_range(64 - bits..64));
            let mut stretch: Vec<i64> = (0..length).map(|_| self.0.random::<i64>() >> shift).collect();
            match self.0.random_range(0..6) {
                0 => stretch = vec![stretch[0]; length],
                1 => stretch.sort_unstable(),
                2 => stretch.sort_unstable_by(|one, other| other.cmp(one)),
                3 => stretch = [i64::MIN, i64::MAX, -1, 0].map(|value| value >> (64 - bits)).into(),
                _ => {}
            }
            values.extend(stretch);
        }
        values.truncate(count);
        values
    }

    fn offsets(&mut self, count: usize) -> (OffsetBuffer<i32>, usize) {
        let lengths: Vec<usize> = (0..count).map(|_| self.0.random_range(0..4)).collect();
        (OffsetBuffer::from_lengths(lengths.clone()), lengths.iter().sum())
    }
}

fn text(value: i64) -> String {
    format!("{value}é😀").repeat(value.rem_euclid(4) as usize)
}
