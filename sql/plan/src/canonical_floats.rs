//! Gives floats and intervals that SQL counts as one value the same bits.
//!
//! Arrow compares, sorts and hashes floats by their bits. A NaN with the sign bit, which `0E0 / 0E0` returns on
//! x86, would then be the smallest value and differ from other NaNs, and `-0.0` would differ from `0.0`.
//! Intervals are compared field by field, so that 25 hours would be less than one day.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, make_array},
    datatypes::{
        ArrowPrimitiveType, DataType, Float32Type, Float64Type, IntervalMonthDayNano,
        IntervalMonthDayNanoType, IntervalUnit,
    },
};
use datafusion::common::Result;

const DAY_NANOS: i128 = 86_400_000_000_000;

/// Maps the bits of floats to integers in the order of `total_cmp`, and back.
#[inline]
pub fn ordered_bits(bits: i64) -> i64 {
    bits ^ ((bits >> 63) as u64 >> 1) as i64
}

/// Returns an integer that orders floats as DataFusion's comparisons do: by their bits, but with equal zeros.
#[inline]
pub fn float_ordinal(value: f64) -> i64 {
    ordered_bits((value + 0.0).to_bits() as i64)
}

/// The form that a use of floats needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Canonical {
    /// For equality, groups and sorts: one NaN that is the largest value, and one zero.
    Key,
    /// For choosing a value: one NaN that is the largest value. Zeros keep their signs.
    NanLast,
    /// One NaN that is the smallest value, so that `a < b` is false if `b` is NaN.
    NanFirst,
}

impl Canonical {
    /// Converts the floats and intervals of a column, also in arrays, maps and rows. Copies nothing if none changes.
    pub fn column(self, column: &ArrayRef) -> Result<ArrayRef> {
        macro_rules! converted {
            ($arrow:ty, $float:ty) => {{
                let nan = if self == Self::NanFirst { -<$float>::NAN } else { <$float>::NAN };
                // `-0.0 + 0.0` is `0.0`, and adding `-0.0` changes nothing.
                let zero = if self == Self::Key { 0.0 } else { -0.0 };
                let convert = |value: $float| if value.is_nan() { nan } else { value + zero };
                replace::<$arrow>(column, convert, |value| convert(value).to_bits() != value.to_bits())
            }};
        }
        Ok(match column.data_type() {
            DataType::Float32 => converted!(Float32Type, f32),
            DataType::Float64 => converted!(Float64Type, f64),
            DataType::Interval(IntervalUnit::MonthDayNano) => {
                replace::<IntervalMonthDayNanoType>(column, normalized_interval, |value| {
                    normalized_interval(value) != value
                })
            }
            nested if has_several_forms(nested) => {
                let data = column.to_data();
                let convert = |child: &_| Ok(self.column(&make_array(Clone::clone(child)))?.to_data());
                let children = data.child_data().iter().map(convert).collect::<Result<_>>()?;
                make_array(data.into_builder().child_data(children).build()?)
            }
            _ => Arc::clone(column),
        })
    }
}

/// Converts key columns to [`Canonical::Key`].
pub fn canonical_keys(columns: &[ArrayRef]) -> Result<Vec<ArrayRef>> {
    columns.iter().map(|column| Canonical::Key.column(column)).collect()
}

/// Returns whether values of this type can contain a float or an interval.
pub fn has_several_forms(data_type: &DataType) -> bool {
    match data_type {
        DataType::List(child) | DataType::Map(child, _) => has_several_forms(child.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_several_forms(field.data_type())),
        DataType::Float32 | DataType::Float64 | DataType::Interval(IntervalUnit::MonthDayNano) => true,
        _ => false,
    }
}

/// Leaves less than a day in the nanoseconds of an interval, with the sign of its days.
pub fn normalized_interval(interval: IntervalMonthDayNano) -> IntervalMonthDayNano {
    interval_of(interval.months, i128::from(interval.days) * DAY_NANOS + i128::from(interval.nanoseconds))
}

/// Builds an interval in the form of [`normalized_interval`].
pub fn interval_of(months: i32, nanos: i128) -> IntervalMonthDayNano {
    let days = (nanos / DAY_NANOS).clamp(i32::MIN.into(), i32::MAX.into());
    IntervalMonthDayNano::new(months, days as i32, (nanos % DAY_NANOS) as i64)
}

fn replace<T: ArrowPrimitiveType>(
    column: &ArrayRef,
    convert: impl Fn(T::Native) -> T::Native,
    changes: impl Fn(T::Native) -> bool,
) -> ArrayRef {
    let values = column.as_primitive::<T>();
    // Without an early exit, the loop is vectorized.
    match values.values().iter().fold(false, |any, value| any | changes(*value)) {
        true => Arc::new(values.unary::<_, T>(convert)),
        false => Arc::clone(column),
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{Float64Array, ListArray};

    use super::*;

    const GIVEN: [f64; 4] = [-f64::NAN, f64::from_bits(u64::MAX >> 1), -0.0, -1.5];

    fn bits(column: &ArrayRef) -> Vec<u64> {
        column.as_primitive::<Float64Type>().values().iter().map(|value| value.to_bits()).collect()
    }

    #[test]
    fn each_form_has_one_nan() {
        let given: ArrayRef = Arc::new(Float64Array::from(GIVEN.to_vec()));
        for (form, expected) in [
            (Canonical::Key, [f64::NAN, f64::NAN, 0.0, -1.5]),
            (Canonical::NanLast, [f64::NAN, f64::NAN, -0.0, -1.5]),
            (Canonical::NanFirst, [-f64::NAN, -f64::NAN, -0.0, -1.5]),
        ] {
            assert_eq!(bits(&form.column(&given).unwrap()), expected.map(f64::to_bits), "{form:?}");
        }
    }

    #[test]
    fn a_slice_of_arrays_keeps_its_rows() {
        let lists = ListArray::from_iter_primitive::<Float64Type, _, _>(GIVEN.map(|item| Some([Some(item)])));
        let converted = Canonical::Key.column(&(Arc::new(lists.slice(2, 2)) as ArrayRef)).unwrap();
        let rows: Vec<_> = converted.as_list::<i32>().iter().flatten().map(|items| bits(&items)).collect();
        assert_eq!(rows, [[0.0_f64.to_bits()], [(-1.5_f64).to_bits()]]);
    }
}
