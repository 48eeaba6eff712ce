//! Timestamps as ORC and Parquet's INT96 store them: with nanoseconds, in any year. No Arrow unit has both.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, Int64Array},
    buffer::ScalarBuffer,
    datatypes::{DataType, TimeUnit},
    error::ArrowError,
};
use chrono::{DateTime, NaiveDateTime};

use crate::schema;

pub const NANOS_PER_SECOND: i64 = 1_000_000_000;
pub const SECONDS_PER_DAY: i64 = 86_400;

/// A time since the epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochTime {
    pub seconds: i64,
    /// Always from 0 to 999,999,999.
    pub nanos: i64,
}

impl EpochTime {
    /// Splits a value of an Arrow timestamp.
    pub fn of(ticks: i64, unit: TimeUnit) -> Self {
        let (per_second, nanos_each) = scale(unit);
        Self { seconds: ticks.div_euclid(per_second), nanos: ticks.rem_euclid(per_second) * nanos_each }
    }

    /// Moves the time between zones. Times far outside the years of SQL stay, as they stand for "never".
    pub fn shifted(self, shift: impl Fn(NaiveDateTime) -> NaiveDateTime) -> Self {
        let time = DateTime::from_timestamp(self.seconds, 0).filter(|_| self.seconds.abs() < 1 << 40);
        time.map_or(self, |time| Self { seconds: shift(time.naive_utc()).and_utc().timestamp(), ..self })
    }

    /// Returns the value of an Arrow timestamp. Digits beyond its unit are cut off.
    pub fn ticks(self, unit: TimeUnit) -> Result<i64, ArrowError> {
        let (per_second, nanos_each) = scale(unit);
        let ticks = i128::from(self.seconds) * i128::from(per_second) + i128::from(self.nanos / nanos_each);
        i64::try_from(ticks).map_err(|_| {
            ArrowError::CastError(
                "a timestamp is out of range: nanoseconds cover only the years 1677 to 2262; use a precision \
                 of 6 or less"
                    .to_owned(),
            )
        })
    }
}

/// Yields the values of an array of timestamps in `unit`.
pub fn all(array: &ArrayRef, unit: TimeUnit) -> impl Iterator<Item = Option<EpochTime>> {
    let (data, nulls) = (array.to_data(), array.nulls());
    let ticks = ScalarBuffer::<i64>::new(data.buffers()[0].clone(), data.offset(), data.len());
    (0..ticks.len()).map(move |row| {
        nulls.is_none_or(|nulls| nulls.is_valid(row)).then(|| EpochTime::of(ticks[row], unit))
    })
}

/// Builds an array of the timestamp type `to`. Digits beyond its unit are cut off.
pub fn timestamps(
    times: impl Iterator<Item = Option<EpochTime>>,
    to: &DataType,
) -> Result<ArrayRef, ArrowError> {
    let DataType::Timestamp(unit, _) = to else {
        return Err(ArrowError::CastError(format!("timestamps cannot be read as {to}")));
    };
    let ticks = times.map(|epoch_time| epoch_time.map(|epoch_time| epoch_time.ticks(*unit)).transpose());
    schema::cast(&(Arc::new(ticks.collect::<Result<Int64Array, _>>()?) as ArrayRef), to)
}

/// Returns the ticks per second and the nanoseconds per tick.
fn scale(unit: TimeUnit) -> (i64, i64) {
    match unit {
        TimeUnit::Second => (1, NANOS_PER_SECOND),
        TimeUnit::Millisecond => (1_000, 1_000_000),
        TimeUnit::Microsecond => (1_000_000, 1_000),
        TimeUnit::Nanosecond => (NANOS_PER_SECOND, 1),
    }
}
