//! The casts in which the dialects differ from the default SQL. The second argument is a NULL of the target type.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray as _, new_null_array},
    datatypes::{DataType, Decimal128Type, Float64Type, Int64Type},
};
use chrono::DateTime;
use datafusion::common::{Result, exec_err};
use thalweg_hiveql::Dialect;
use thalweg_plan::{
    bare_expr::RANK_AS_INT,
    functions::{
        argument::{Call, Kind, numbers, slices, type_name},
        builtin::{Builtin, Kernel},
        conversion::{self, Session, Writer, map_children},
        date_time::{DateTimes, timestamps},
        zone::Zone,
    },
};

use super::{
    date_texts::{check_unambiguous, local_time},
    from_text, to_text,
};

const SECOND_MICROS: i128 = 1_000_000;
/// Seconds since 1970, whose unscaled values are microseconds.
const SECONDS: DataType = DataType::Decimal128(38, 6);
/// About 250,000 years, which leaves room for a zone's offset within the range of chrono.
const MICROS_MAX: u128 = 7_900_000_000_000_000_000;

pub(super) fn functions() -> Vec<Builtin> {
    let to_type = |name: &'static str, kernel: Kernel| {
        let function = Builtin::internal(name, kernel).takes(&[Kind::Any, Kind::Any]);
        function.returns_by(|types| Ok(types.last().cloned().unwrap_or(DataType::Null)))
    };
    vec![
        to_type("hive_cast", |call| cast_argument(call, Dialect::Hive)),
        to_type("spark_cast", |call| cast_argument(call, Dialect::Spark)),
        to_type("hive_cast_to_micros", |call| {
            let zone = Zone::of_session(call.config);
            from_text::to_timestamps(call.text(0)?, call.rows, call.return_type, Dialect::Hive, zone, false)
        }),
        Builtin::internal(RANK_AS_INT, try_cast).takes(&[Kind::Any]).returns(DataType::Int32),
        to_type("spark_try_cast", try_cast),
        to_type("spark_assign", assign),
        to_type("spark_ansi_cast", ansi_cast),
        to_type("spark_ansi_result", ansi_result),
        Builtin::internal("spark_assign_text", assign_text).takes(&[Kind::Text, Kind::Integer]),
    ]
}

fn cast_argument(call: &Call, dialect: Dialect) -> Result<ArrayRef> {
    cast(&call.column(0)?, call.return_type, dialect, Zone::of_session(call.config))
}

/// Casts a column. `zone` is the session's.
pub(super) fn cast(column: &ArrayRef, target: &DataType, dialect: Dialect, zone: Zone) -> Result<ArrayRef> {
    let source = column.data_type();
    let epoch_zone = if dialect.has_zoned_timestamps() { zone } else { Zone::UTC };
    match (source, target) {
        _ if source == target => Ok(Arc::clone(column)),
        (DataType::Null, _) => Ok(new_null_array(target, column.len())),
        (DataType::Dictionary(_, values), _) => {
            cast(&arrow::compute::cast(column, values)?, target, dialect, zone)
        }
        _ if source.is_string() => from_text::cast(column, target, dialect, zone),
        _ if target.is_string() => Ok(arrow::compute::cast(&to_text::cast(column, dialect, zone)?, target)?),
        _ if source.is_nested() => {
            map_children(column, target, &|_, child, to| cast(child, to, dialect, zone))
        }
        (DataType::Date32, _) if target.is_numeric() => Ok(new_null_array(target, column.len())),
        (DataType::Timestamp(..), _) if target.is_numeric() => to_seconds(column, target, epoch_zone),
        (_, DataType::Timestamp(..)) if source.is_numeric() => {
            from_number(column, target, dialect, epoch_zone)
        }
        (DataType::Float32, DataType::Decimal128(..)) if dialect.casts_floats_by_text() => {
            from_text::cast(&to_text::cast(column, dialect, zone)?, target, dialect, zone)
        }
        (DataType::Decimal128(..), _) if target.is_integer() && !dialect.wraps_decimals() => {
            Ok(arrow::compute::cast(column, target)?)
        }
        _ => conversion::cast(column, target, &Session { zone, lenient: true }),
    }
}

fn to_seconds(column: &ArrayRef, target: &DataType, zone: Zone) -> Result<ArrayRef> {
    check_unambiguous(column, zone)?;
    let zone = if matches!(column.data_type(), DataType::Timestamp(_, Some(_))) { Zone::UTC } else { zone };
    let times = DateTimes::of(column, zone)?;
    let unit = if target.is_integer() { SECOND_MICROS } else { 1 };
    let micros = numbers::<Decimal128Type>(column.len(), |row| {
        let micros =
            times.get(row)?.map(|local| i128::from(zone.instant(local).and_utc().timestamp_micros()));
        Ok(micros.map(|micros| micros - micros.rem_euclid(unit)))
    })?;
    let seconds: ArrayRef = Arc::new(micros.as_primitive::<Decimal128Type>().clone().with_data_type(SECONDS));
    conversion::cast(&seconds, target, &Session { zone, lenient: true })
}

fn from_number(column: &ArrayRef, target: &DataType, dialect: Dialect, zone: Zone) -> Result<ArrayRef> {
    if dialect.has_nanoseconds() && !column.data_type().is_integer() {
        let nanos = conversion::cast(column, &DataType::Decimal128(38, 9), &Session { zone, lenient: true })?;
        if nanos.as_primitive::<Decimal128Type>().iter().flatten().any(|nanos| nanos % 1_000 != 0) {
            return exec_err!("nanoseconds are not supported in a cast to TIMESTAMP; round to six digits");
        }
    }
    let seconds = conversion::cast(column, &SECONDS, &Session { zone, lenient: true })?;
    let seconds = seconds.as_primitive::<Decimal128Type>();
    let doubles = column.as_primitive_opt::<Float64Type>().filter(|_| !dialect.has_nanoseconds());
    let is_millis = column.data_type().is_integer() && !dialect.has_zoned_timestamps();
    timestamps(target, zone, column.len(), |row| {
        if seconds.is_null(row) {
            return Ok(None);
        }
        let micros = match doubles {
            Some(doubles) => (doubles.value(row) * 1e6) as i128,
            None if is_millis => seconds.value(row) / 1_000,
            None => seconds.value(row),
        };
        match DateTime::from_timestamp_micros(micros as i64).filter(|_| micros.unsigned_abs() < MICROS_MAX) {
            Some(instant) => local_time(instant.naive_utc(), zone).map(Some),
            None => exec_err!(
                "{} seconds are too many for a timestamp; check the number's unit",
                micros / SECOND_MICROS
            ),
        }
    })
}

/// Casts to an integer type. Arrow's cast gives NULL for a number that does not fit.
fn try_cast(call: &Call) -> Result<ArrayRef> {
    let mut column = call.column(0)?;
    if column.data_type().is_string() {
        let text = call.text(0)?;
        column = numbers::<Int64Type>(call.rows, |row| {
            Ok(text.get(row).and_then(|text| from_text::trim(text).parse::<i64>().ok()))
        })?;
    }
    Ok(arrow::compute::cast(&column, call.return_type)?)
}

/// Casts a number for a column, and fails if it does not fit. NaN and the infinities are NULL as decimals.
fn assign(call: &Call) -> Result<ArrayRef> {
    let column = call.column(0)?;
    let is_integer = call.return_type.is_integer();
    let converted = if is_integer { try_cast(call)? } else { cast_argument(call, Dialect::Spark)? };
    if converted.null_count() == column.null_count() {
        return Ok(converted);
    }
    let writer = Writer::of(&column, Zone::UTC)?;
    for row in (0..call.rows).filter(|row| !writer.is_null(*row) && converted.is_null(*row)) {
        let mut number = String::new();
        writer.write(row, &mut number)?;
        if is_integer || !number.ends_with(char::is_alphabetic) {
            let target = type_name(call.return_type);
            return exec_err!(
                "{number} does not fit a column of type {target}; widen the column, or use TRY_CAST"
            );
        }
    }
    Ok(converted)
}

/// `spark_assign_text(text, length)`: fails if more than spaces would be cut.
fn assign_text(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let lengths = call.integers(1)?;
    slices(call.rows, |row| match text.get(row).zip(lengths.get(row)) {
        Some((text, length)) if text.trim_end_matches(' ').chars().count() as i64 > length => {
            exec_err!(
                "a string is too long for a column of {length} characters; widen the column, or use substr"
            )
        }
        _ => Ok(text.get(row)),
    })
}

/// Casts as ANSI mode does, which fails instead of giving NULL or wrapping around.
fn ansi_cast(call: &Call) -> Result<ArrayRef> {
    let converted =
        if call.return_type.is_integer() { try_cast(call)? } else { cast_argument(call, Dialect::Spark)? };
    if converted.logical_null_count() > call.column(0)?.logical_null_count() {
        let target = type_name(call.return_type);
        return exec_err!(
            "a value does not fit {target} in a view with Spark's ANSI mode; correct the data or the view"
        );
    }
    Ok(converted)
}

/// `spark_ansi_result(may_be_null, result)`: fails for any other NULL.
fn ansi_result(call: &Call) -> Result<ArrayRef> {
    let may_be_null = call.booleans(0)?;
    let result = call.column(1)?;
    if (0..call.rows).any(|row| result.is_null(row) && may_be_null.get(row) == Some(false)) {
        return exec_err!(
            "overflow or division by zero in a view with Spark's ANSI mode; correct the data or the view"
        );
    }
    Ok(result)
}
