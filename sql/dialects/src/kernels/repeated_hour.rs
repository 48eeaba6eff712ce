//! Finds the local times in the hour that repeats when daylight saving time ends.

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _},
    compute::nullif,
    datatypes::{DataType, TimeUnit},
};
use chrono::{NaiveDateTime, TimeDelta};
use datafusion::common::Result;
use thalweg_plan::functions::{
    argument::{Call, Kind, booleans},
    builtin::Builtin,
    date_time::timestamps,
    zone::Zone,
};

use super::date_texts::{instants, local_time};

const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

pub(super) fn functions() -> Vec<Builtin> {
    vec![
        Builtin::internal("spark_compared_time", compared_time)
            .takes(&[Kind::Any, Kind::Any])
            .returns_by(|types| Ok(types.first().cloned().unwrap_or(DataType::Null))),
        Builtin::internal("spark_repeated_time", repeated_time)
            .takes(&[Kind::Any])
            .returns_by(|types| Ok(types.first().cloned().unwrap_or(DataType::Null))),
        Builtin::internal("spark_nested_time", nested_time)
            .takes_many(&[Kind::Integer, Kind::Any])
            .returns(TIMESTAMP),
    ]
}

/// `spark_compared_time(time, other)`: returns `time`, and fails if both are in the same repeated hour.
fn compared_time(call: &Call) -> Result<ArrayRef> {
    let zone = Zone::of_session(call.config);
    let column = call.column(0)?;
    let times = instants(&column, Zone::UTC)?;
    let others = instants(&call.column(1)?, Zone::UTC)?;
    let hour = TimeDelta::hours(1);
    let check = |local: NaiveDateTime| local_time(zone.instant(local) + hour, zone);
    for row in 0..call.rows {
        if let Some((time, other)) = times(row)?.zip(others(row)?)
            && (time - other).abs() < hour
            && check(other).is_err()
        {
            check(time)?;
        }
    }
    Ok(column)
}

/// `spark_repeated_time(time)`: returns `time` if it is in a repeated hour, and else NULL.
fn repeated_time(call: &Call) -> Result<ArrayRef> {
    let zone = Zone::of_session(call.config);
    let column = call.column(0)?;
    let instant = instants(&column, zone)?;
    let is_unique = booleans(call.rows, |row| {
        Ok(instant(row)?.map(|first| local_time(first + TimeDelta::hours(1), zone).is_ok()))
    })?;
    Ok(nullif(&column, is_unique.as_boolean())?)
}

/// `spark_nested_time(n, value, ..)`: returns the timestamp in a repeated hour that is number `n` within the
/// values, from 0, or else NULL.
fn nested_time(call: &Call) -> Result<ArrayRef> {
    let zone = Zone::of_session(call.config);
    let numbers = call.integers(0)?;
    let mut found = Vec::new();
    for index in 1..call.count() {
        found.extend(repeated_within(&call.column(index)?, zone)?);
    }
    found.sort_by_key(|(row, _)| *row);
    timestamps(&TIMESTAMP, Zone::UTC, call.rows, |row| {
        let first = found.partition_point(|(other, _)| *other < row);
        let wanted = numbers.get(row).and_then(|number| found.get(first + number as usize));
        Ok(wanted.filter(|(other, _)| *other == row).map(|(_, time)| *time))
    })
}

/// Returns the timestamps in a repeated hour at any depth of a column, each with its row.
fn repeated_within(column: &ArrayRef, zone: Zone) -> Result<Vec<(usize, NaiveDateTime)>> {
    let in_parents = |offsets: &[i32], children: &ArrayRef| -> Result<Vec<_>> {
        let parent = |(child, time): (usize, NaiveDateTime)| {
            let row = offsets.partition_point(|start| *start as usize <= child).checked_sub(1)?;
            (row < column.len()).then_some((row, time))
        };
        Ok(repeated_within(children, zone)?.into_iter().filter_map(parent).collect())
    };
    let mut found = Vec::new();
    match column.data_type() {
        DataType::Timestamp(_, None) => {
            let times = instants(column, Zone::UTC)?;
            let is_repeated =
                |time: &NaiveDateTime| local_time(zone.instant(*time) + TimeDelta::hours(1), zone).is_err();
            for row in 0..column.len() {
                found.extend(times(row)?.filter(is_repeated).map(|time| (row, time)));
            }
        }
        DataType::Struct(_) => {
            for field in column.as_struct().columns() {
                found.extend(repeated_within(field, zone)?);
            }
        }
        DataType::List(_) => {
            let lists = column.as_list::<i32>();
            found = in_parents(lists.value_offsets(), lists.values())?;
        }
        DataType::Map(..) => {
            let maps = column.as_map();
            found = in_parents(maps.value_offsets(), maps.keys())?;
            found.extend(in_parents(maps.value_offsets(), maps.values())?);
        }
        _ => {}
    }
    found.retain(|(row, _)| column.is_valid(*row));
    Ok(found)
}
