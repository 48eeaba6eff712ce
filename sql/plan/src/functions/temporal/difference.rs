//! `TIMESTAMPDIFF` and the `OVERLAPS` predicate.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int32Array},
    compute::binary,
    datatypes::Int32Type,
};
use chrono::{Datelike, NaiveDateTime};
use datafusion::common::{Result, exec_datafusion_err, exec_err};

use super::{add::add, unit::Unit};
use crate::functions::{
    argument::{Call, booleans, numbers},
    date_time::DateTimes,
    prepared::Prepared,
    ticks::{SECOND_NANOS, Ticks},
    zone::Zone,
};

/// Implements the SQL function `TIMESTAMPDIFF(unit, from, to)`.
pub fn timestampdiff(call: &Call) -> Result<ArrayRef> {
    let (units, from, to) = (call.text(0)?, call.column(1)?, call.column(2)?);
    let zone = Zone::of_session(call.config);
    if let Some(differences) = Unit::constant(units).and_then(|unit| subtract_ticks(unit, &from, &to, zone)) {
        return Ok(Arc::new(differences));
    }
    let (mut units, from, to) =
        (Prepared::new(units), DateTimes::of(&from, zone)?, DateTimes::of(&to, zone)?);
    numbers::<Int32Type>(call.rows, |row| {
        let (Some(from), Some(to)) = (from.get(row)?, to.get(row)?) else { return Ok(None) };
        let Some(&mut unit) = units.try_get(row, Unit::named)? else { return Ok(None) };
        let difference = match (unit.months(), unit.nanos()) {
            (Some(months), _) => months_between(from, to) / i64::from(months),
            (None, Some(nanos)) if nanos % 1_000_000_000 == 0 => {
                seconds_between(from, to) / (nanos / 1_000_000_000)
            }
            (None, Some(nanos)) => {
                let between = to.signed_duration_since(from).num_nanoseconds();
                between.ok_or_else(|| {
                    exec_datafusion_err!("`{from}` and `{to}` are too far apart for {unit:?}")
                })? / nanos
            }
            (None, None) => return exec_err!("TIMESTAMPDIFF cannot count in {unit:?}"),
        };
        Ok(Some(difference as i32))
    })
}

/// Counts in a unit of fixed length that is at least a second.
fn subtract_ticks(unit: Unit, from: &ArrayRef, to: &ArrayRef, zone: Zone) -> Option<Int32Array> {
    let unit_nanos = unit.nanos().filter(|nanos| *nanos >= SECOND_NANOS)?;
    let (from, to) = (Ticks::of(from, zone)?, Ticks::of(to, zone)?);
    let nanos = unit_nanos.min(from.nanos).min(to.nanos);
    let (from, to) = (from.refine(nanos)?.counts, to.refine(nanos)?.counts);
    match unit_nanos / nanos {
        1 => binary(&from, &to, |from, to| (to - from) as i32).ok(),
        step => binary(&from, &to, |from, to| ((to - from) / step) as i32).ok(),
    }
}

fn seconds_between(from: NaiveDateTime, to: NaiveDateTime) -> i64 {
    to.signed_duration_since(from).num_seconds()
}

/// Returns the number of complete months between two values. It is negative if `to` is earlier than `from`.
fn months_between(from: NaiveDateTime, to: NaiveDateTime) -> i64 {
    if to < from {
        return -months_between(to, from);
    }
    let months = i64::from(to.year() - from.year()) * 12 + i64::from(to.month()) - i64::from(from.month());
    // Only a day that some months lack needs the calendar.
    let passed = match from.day() {
        ..=28 => (from.day(), from.time()) > (to.day(), to.time()),
        _ => add(from, Unit::Month, months).is_some_and(|reached| reached > to),
    };
    months - i64::from(passed)
}

/// Implements `(start, end) OVERLAPS (start, end)`. The bounds of a period can be in either order.
pub fn overlaps(call: &Call) -> Result<ArrayRef> {
    let zone = Zone::of_session(call.config);
    let ends = (0..4).map(|index| DateTimes::of(&call.column(index)?, zone)).collect::<Result<Vec<_>>>()?;
    booleans(call.rows, |row| {
        let mut at = [NaiveDateTime::MIN; 4];
        for (at, end) in at.iter_mut().zip(&ends) {
            let Some(date_time) = end.get(row)? else { return Ok(None) };
            *at = date_time;
        }
        Ok(Some(at[0].min(at[1]) <= at[2].max(at[3]) && at[2].min(at[3]) <= at[0].max(at[1])))
    })
}
