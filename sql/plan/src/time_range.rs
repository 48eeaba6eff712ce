//! Finds dates and timestamps that are too far away to be formatted. Arrow's formatters would write the text of
//! their error in the place of the value.

use std::ops::RangeInclusive;

use arrow::{
    array::{Array, AsArray as _},
    compute::{cast, max, min},
    datatypes::{DataType, Int64Type, TimeUnit},
    error::ArrowError,
};

/// The days since 1970 that `chrono` has.
const DAYS: RangeInclusive<i64> = -96_465_292..=95_026_236;

/// Fails if a date or timestamp in `array` has no text. The children of a nested array are not checked.
pub fn check(array: &dyn Array) -> Result<(), ArrowError> {
    let ticks_per_day: i64 = match array.data_type() {
        DataType::Date32 => 1,
        DataType::Timestamp(TimeUnit::Second, _) => 86_400,
        DataType::Timestamp(TimeUnit::Millisecond, _) => 86_400_000,
        DataType::Timestamp(TimeUnit::Microsecond, _) => 86_400_000_000,
        _ => return Ok(()),
    };
    let ticks = cast(array, &DataType::Int64)?;
    let ticks = ticks.as_primitive::<Int64Type>();
    if [min(ticks), max(ticks)].into_iter().flatten().all(|end| DAYS.contains(&end.div_euclid(ticks_per_day)))
    {
        return Ok(());
    }
    let message = "a date or timestamp is out of range: only the years -262143 to 262142 can be written as text; \
                   filter such rows out";
    Err(ArrowError::CastError(message.to_owned()))
}

#[cfg(test)]
mod tests {
    use arrow::array::Date32Array;
    use chrono::{DateTime, NaiveDate};

    use super::*;

    #[test]
    fn only_days_that_have_a_text_pass() {
        for (end, beyond) in [(NaiveDate::MIN, -1), (NaiveDate::MAX, 1)] {
            let days = (end - DateTime::UNIX_EPOCH.date_naive()).num_days() as i32;
            check(&Date32Array::from(vec![None, Some(days)])).unwrap();
            assert!(check(&Date32Array::from(vec![0, days + beyond])).is_err());
        }
    }
}
