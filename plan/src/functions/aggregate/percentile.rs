//! `PERCENTILE(number, fraction [, frequency])`: collects the numbers, and interpolates linearly between the
//! two nearest ranks.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, Float64Array, Float64Builder, ListBuilder, StructArray},
    buffer::{BooleanBuffer, NullBuffer},
    datatypes::{DataType, Field, Fields, Float64Type, Int64Type},
};
use datafusion::common::{Result, exec_err, plan_err};

use super::array_of;
use crate::{
    canonical_floats::Canonical,
    functions::argument::{Call, numbers},
};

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

/// `percentile_of(entries, fraction)`: computes the percentiles of the collected entries.
pub fn of(call: &Call) -> Result<ArrayRef> {
    let lists = call.column(0)?;
    let lists = lists.as_list::<i32>();
    let entries = lists.values().as_struct();
    let values = Canonical::NanLast.column(entries.column(0))?;
    let (values, counts) =
        (values.as_primitive::<Float64Type>(), entries.column(1).as_primitive::<Int64Type>());
    let collected = |row: usize| {
        let offsets = lists.value_offsets();
        let range = offsets[row] as usize..offsets[row + 1] as usize;
        (lists.is_valid(row) && !range.is_empty())
            .then(|| (&values.values()[range.clone()], &counts.values()[range]))
    };
    let sorted =
        |(values, counts): (&[f64], &[i64])| Sorted::of(values.iter().copied().zip(counts.iter().copied()));
    let fractions = call.column(1)?;
    if let Some(fractions) = fractions.as_list_opt::<i32>() {
        return percentile_arrays(call.rows, fractions, |row| collected(row).map(sorted));
    }
    let fractions = fractions.as_primitive::<Float64Type>();
    numbers::<Float64Type>(call.rows, |row| match collected(row).filter(|_| fractions.is_valid(row)) {
        Some((values, counts)) if counts.iter().all(|count| *count == 1) => {
            selected(values, fractions.value(row)).map(Some)
        }
        Some(weighted) => sorted(weighted).at(fractions.value(row)).map(Some),
        None => Ok(None),
    })
}

/// Returns one percentile of numbers that count once each, without sorting them.
fn selected(numbers: &[f64], fraction: f64) -> Result<f64> {
    // This maps the bits of floats to integers in the order of `total_cmp`, and back.
    let flipped = |bits: i64| bits ^ ((bits >> 63) as u64 >> 1) as i64;
    let number = |key: i64| f64::from_bits(flipped(key) as u64);
    let mut keys: Vec<i64> = numbers.iter().map(|number| flipped(number.to_bits() as i64)).collect();
    let rank = rank(fraction, keys.len() as i64)?;
    let (_, lower, above) = keys.select_nth_unstable(rank as usize);
    Ok(interpolated(rank, number(*lower), number(*above.iter().min().unwrap_or(lower))))
}

/// Returns the zero-based rank of a percentile among `count` numbers.
fn rank(fraction: f64, count: i64) -> Result<f64> {
    if !(0.0..=1.0).contains(&fraction) {
        return exec_err!("PERCENTILE takes a fraction from 0 to 1, not {fraction}");
    }
    Ok(fraction * (count - 1) as f64)
}

/// Returns the value at `rank`, given those at the whole ranks around it.
fn interpolated(rank: f64, lower: f64, upper: f64) -> f64 {
    match rank.fract() {
        0.0 => lower,
        fract => (1.0 - fract) * lower + fract * upper,
    }
}

fn percentile_arrays(
    rows: usize,
    fractions: &arrow::array::ListArray,
    sorted: impl Fn(usize) -> Option<Sorted>,
) -> Result<ArrayRef> {
    let mut lists = ListBuilder::new(Float64Builder::new());
    for row in 0..rows {
        let sorted = sorted(row).filter(|_| fractions.is_valid(row));
        if let Some(sorted) = &sorted {
            let of_row: &Float64Array = &fractions.value(row).as_primitive::<Float64Type>().clone();
            for fraction in of_row {
                lists.values().append_option(fraction.map(|fraction| sorted.at(fraction)).transpose()?);
            }
        }
        lists.append(sorted.is_some());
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
            for fraction in (-1..=25).map(|step| f64::from(step) / 24.0) {
                assert_eq!(
                    format!("{:?}", selected(numbers, fraction).ok()),
                    format!("{:?}", sorted.at(fraction).ok())
                );
            }
        }
    }
}
