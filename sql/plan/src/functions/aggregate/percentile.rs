//! `PERCENTILE(number, fraction [, frequency])`: collects the numbers, and interpolates linearly between the
//! two nearest ranks.

use std::{iter::repeat, sync::Arc};

use arrow::{
    array::{Array, ArrayRef, AsArray, Float64Array, Float64Builder, ListBuilder, StructArray},
    buffer::{BooleanBuffer, NullBuffer},
    datatypes::{DataType, Field, Fields, Float64Type, Int64Type},
};
use datafusion::common::{Result, exec_err, plan_err};

use super::array_of;
use crate::{
    canonical_floats::{Canonical, ordered_bits},
    functions::argument::{Call, numbers},
};

/// For more percentiles of one group than this, sorting it once is faster than selecting each.
const SELECTIONS_MAX: usize = 16;

/// Coerces the argument types: a number, a fraction or an array of fractions, and an optional integer
/// frequency.
pub fn arguments(given: &[DataType]) -> Result<Vec<DataType>> {
    let fraction = |given: &DataType| match given {
        DataType::List(item) if item.data_type().is_numeric() => Some(array_of(DataType::Float64)),
        given if given.is_numeric() => Some(DataType::Float64),
        _ => None,
    };
    match given {
        [number, fractions, frequency @ ..] if number.is_numeric() && frequency.len() <= 1 => {
            let Some(fractions) = fraction(fractions) else { return plan_err!("a fraction is needed") };
            if frequency.iter().any(|frequency| !frequency.is_integer()) {
                return plan_err!("the frequency must be an integer");
            }
            let frequency = frequency.iter().map(|_| DataType::Int64);
            Ok([DataType::Float64, fractions].into_iter().chain(frequency).collect())
        }
        _ => plan_err!("a number and a fraction are needed"),
    }
}

/// Returns the result type: DOUBLE for one fraction, or an array for an array of fractions.
pub fn result(types: &[DataType]) -> Result<DataType> {
    match types {
        [_, fractions, ..] => Ok(fractions.clone()),
        _ => plan_err!("a number and a fraction are needed"),
    }
}

/// Returns the type of a collected entry: a number and its frequency.
pub fn weighted_type() -> DataType {
    DataType::Struct(Fields::from(vec![
        Field::new("number", DataType::Float64, true),
        Field::new("frequency", DataType::Int64, true),
    ]))
}

/// `percentile_entry(number, frequency)`: builds an entry, or NULL if an argument is NULL or the frequency is
/// 0.
pub fn entry(call: &Call) -> Result<ArrayRef> {
    let (values, frequencies) = (call.column(0)?, call.column(1)?);
    let counts = frequencies.as_primitive::<Int64Type>();
    let mut counted = NullBuffer::union(values.nulls(), counts.nulls());
    if counts.values().iter().fold(false, |any, count| any | (*count <= 0)) {
        if let Some(count) = counts.iter().flatten().find(|count| *count < 0) {
            return exec_err!("PERCENTILE was given the negative frequency {count}");
        }
        let positive = BooleanBuffer::collect_bool(call.rows, |row| counts.value(row) > 0);
        counted = NullBuffer::union(counted.as_ref(), Some(&positive.into()));
    }
    let DataType::Struct(fields) = weighted_type() else {
        return plan_err!("expected a struct as the type of a percentile entry");
    };
    Ok(Arc::new(StructArray::try_new(fields, vec![values, frequencies], counted)?))
}

/// `percentile_of(entries, fraction)`: computes the percentiles of the collected entries. Bare numbers are
/// entries with a frequency of 1.
pub fn of(call: &Call) -> Result<ArrayRef> {
    let lists = call.column(0)?;
    let lists = lists.as_list::<i32>();
    let (values, counts) = match lists.values().as_struct_opt() {
        Some(entries) => (entries.column(0), Some(entries.column(1).as_primitive::<Int64Type>().values())),
        None => (lists.values(), None),
    };
    let values = Canonical::NanLast.column(values)?;
    let values = values.as_primitive::<Float64Type>().values();
    let collected = |row: usize, fraction_count: usize| {
        let offsets = lists.value_offsets();
        let range = offsets[row] as usize..offsets[row + 1] as usize;
        (lists.is_valid(row) && !range.is_empty())
            .then(|| Numbers::of(&values[range.clone()], counts.map(|counts| &counts[range]), fraction_count))
    };
    let fractions = call.column(1)?;
    if let Some(fractions) = fractions.as_list_opt::<i32>() {
        return percentile_arrays(call.rows, fractions, collected);
    }
    let fractions = fractions.as_primitive::<Float64Type>();
    numbers::<Float64Type>(call.rows, |row| {
        let numbers = collected(row, 1).filter(|_| fractions.is_valid(row));
        numbers.map(|mut numbers| numbers.at(fractions.value(row))).transpose()
    })
}

/// The numbers of one group.
pub(super) enum Numbers {
    /// Numbers that count once each, as integers with the same order.
    Unsorted(Vec<i64>),
    Sorted(Sorted),
}

impl Numbers {
    pub(super) fn of(numbers: &[f64], counts: Option<&[i64]>, fraction_count: usize) -> Self {
        let numbers = numbers.iter().copied();
        match counts.filter(|counts| counts.iter().any(|count| *count != 1)) {
            Some(counts) => Self::Sorted(Sorted::of(numbers.zip(counts.iter().copied()))),
            None if fraction_count > SELECTIONS_MAX => Self::Sorted(Sorted::of(numbers.zip(repeat(1)))),
            None => Self::Unsorted(numbers.map(|number| ordered_bits(number.to_bits() as i64)).collect()),
        }
    }

    pub(super) fn at(&mut self, fraction: f64) -> Result<f64> {
        let keys = match self {
            Self::Unsorted(keys) => keys,
            Self::Sorted(sorted) => return sorted.at(fraction),
        };
        let number = |key: i64| f64::from_bits(ordered_bits(key) as u64);
        let rank = rank(fraction, keys.len() as i64)?;
        let (_, lower, above) = keys.select_nth_unstable(rank as usize);
        Ok(interpolated(rank, number(*lower), number(above.iter().copied().min().unwrap_or(*lower))))
    }
}

/// Returns the zero-based rank of a percentile among `count` numbers.
pub(super) fn rank(fraction: f64, count: i64) -> Result<f64> {
    if !(0.0..=1.0).contains(&fraction) {
        return exec_err!("PERCENTILE takes a fraction from 0 to 1, not {fraction}");
    }
    Ok(fraction * (count - 1) as f64)
}

/// Returns the value at `rank`, given those at the whole ranks around it.
pub(super) fn interpolated(rank: f64, lower: f64, upper: f64) -> f64 {
    match rank.fract() {
        0.0 => lower,
        fract => (1.0 - fract) * lower + fract * upper,
    }
}

fn percentile_arrays(
    rows: usize,
    fractions: &arrow::array::ListArray,
    collected: impl Fn(usize, usize) -> Option<Numbers>,
) -> Result<ArrayRef> {
    let mut lists = ListBuilder::new(Float64Builder::new());
    for row in 0..rows {
        let fraction_count = fractions.value_length(row) as usize;
        let mut numbers = collected(row, fraction_count).filter(|_| fractions.is_valid(row));
        if let Some(numbers) = &mut numbers {
            let of_row: &Float64Array = &fractions.value(row).as_primitive::<Float64Type>().clone();
            for fraction in of_row {
                lists.values().append_option(fraction.map(|fraction| numbers.at(fraction)).transpose()?);
            }
        }
        lists.append(numbers.is_some());
    }
    Ok(Arc::new(lists.finish()))
}

/// Numbers in ascending order, each with its cumulative frequency.
pub(super) struct Sorted(Vec<(f64, i64)>);

impl Sorted {
    pub(super) fn of(entries: impl Iterator<Item = (f64, i64)>) -> Self {
        let mut entries: Vec<_> = entries.collect();
        entries.sort_by(|(left, _), (right, _)| left.total_cmp(right));
        let mut count = 0i64;
        for (_, frequency) in &mut entries {
            count = count.saturating_add(*frequency);
            *frequency = count;
        }
        Self(entries)
    }

    /// Returns the interpolated value at the zero-based rank `fraction * (count - 1)`.
    pub(super) fn at(&self, fraction: f64) -> Result<f64> {
        let rank = rank(fraction, self.0.last().map_or(0, |(_, count)| *count))?;
        Ok(interpolated(rank, self.nth(rank.floor() as i64), self.nth(rank.ceil() as i64)))
    }

    fn nth(&self, rank: i64) -> f64 {
        self.0[self.0.partition_point(|(_, upto)| *upto <= rank)].0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_interpolated_between_ranks() {
        let sorted = Sorted::of([(7.0, 1), (1.0, 1), (4.0, 1), (2.0, 1)].into_iter());
        assert_eq!(sorted.at(0.5).expect("a value"), 3.0);
        assert_eq!(sorted.at(1.0).expect("a value"), 7.0);
        let weighted = Sorted::of([(9.0, 1), (1.0, 1), (2.0, 5)].into_iter());
        assert_eq!(weighted.at(0.5).expect("a value"), 2.0);
        assert!(sorted.at(1.5).is_err());
    }

    #[test]
    fn selecting_gives_what_sorting_gives() {
        let numbers =
            [3.5, -0.0, f64::MAX, -2.0, 0.0, 3.5, f64::NEG_INFINITY, -7.25, f64::NAN, f64::INFINITY];
        for numbers in (1..=numbers.len()).map(|count| &numbers[..count]) {
            let sorted = Sorted::of(numbers.iter().map(|number| (*number, 1)));
            let mut unsorted = Numbers::of(numbers, None, 1);
            for fraction in (-1..=25).map(|step| f64::from(step) / 24.0) {
                assert_eq!(
                    format!("{:?}", unsorted.at(fraction).ok()),
                    format!("{:?}", sorted.at(fraction).ok())
                );
            }
        }
    }
}
