//! Casts with Flink's semantics, and `TYPEOF`.
//!
//! DataFusion's cast is kept if it behaves the same (see `rewrite::needs_own`). All other casts become calls
//! of the internal function `cast_to`.

mod decimal;
mod lost_digits;
mod nested;
mod fit;
mod from_text;
mod number;
mod rewrite;
mod common_decimals;
mod named;
mod short_text;
mod to_text;

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, new_null_array},
    compute::CastOptions,
    datatypes::DataType,
};
use datafusion::common::{Result, exec_err, plan_err};

use super::{
    argument::{Call, Kind, slices},
    builtin::Builtin,
    date_time::{DateTimes, per_second, timestamps},
    ticks::Ticks,
    zone::Zone,
};
use crate::sql_type::SqlType;

pub use super::exact::fits;
pub(crate) use common_decimals::{CommonDecimals, cast_or_fail, guarded_cast, has_decimal};
pub use decimal::{fraction_digits, parse_decimal, parse_decimal_to_odd};
pub use fit::{fit, pad};
pub use from_text::{parse_date, parse_timestamp};
pub use lost_digits::loses_digits;
pub use named::NamedCasts;
pub use nested::map_children;
pub use rewrite::{CastRewrite, cast_call, cast_expr, cast_parts, needs_own};
pub use to_text::{Writer, write_double};

/// Returns `TYPEOF` and the internal cast functions.
pub fn functions() -> Vec<Builtin> {
    vec![
        Builtin::new("typeof", "TYPEOF(value)", "The SQL type of a value.", type_of).takes(&[Kind::Any]),
        Builtin::internal("cast_to", cast_to)
            .takes_at_least(2, &[Kind::Any, Kind::Any, Kind::Boolean])
            .returns_by(second),
        Builtin::internal("try_cast_to", try_cast_to).takes(&[Kind::Any, Kind::Any]).returns_by(second),
        // Only stored job graphs call these two.
        Builtin::internal("cast_char", |call| fit_text(call, SqlType::Char))
            .takes(&[Kind::Text, Kind::Integer]),
        Builtin::internal("cast_varchar", |call| fit_text(call, SqlType::Varchar))
            .takes(&[Kind::Text, Kind::Integer]),
    ]
}

fn second(types: &[DataType]) -> Result<DataType> {
    match types {
        [_, target, ..] => Ok(target.clone()),
        _ => plan_err!("a cast takes a value and a type"),
    }
}

fn type_of(call: &Call) -> Result<ArrayRef> {
    let name = super::argument::type_name(&call.arguments[0].data_type());
    slices(call.rows, |_| Ok(Some(name.as_str())))
}

/// `cast_to(value, CAST(NULL AS type))`: implements `CAST`, which fails if a value cannot be converted.
/// With a third argument, it also fails if a decimal overflows.
fn cast_to(call: &Call) -> Result<ArrayRef> {
    let convert = if call.has(2) { cast_or_fail } else { cast };
    convert(
        &call.column(0)?,
        call.return_type,
        &Session { zone: Zone::of_session(call.config), lenient: false },
    )
}

/// `try_cast_to(value, CAST(NULL AS type))`: implements `TRY_CAST`, which returns NULL instead of failing.
fn try_cast_to(call: &Call) -> Result<ArrayRef> {
    cast(&call.column(0)?, call.return_type, &Session { zone: Zone::of_session(call.config), lenient: true })
}

/// The settings that affect a cast.
#[derive(Debug, Clone, Copy)]
pub struct Session {
    /// The session's time zone.
    pub zone: Zone,
    /// Whether a value that cannot be converted becomes NULL, rather than an error.
    pub lenient: bool,
}

impl Session {
    /// Turns a failed conversion (`None`) into an error, unless the cast is lenient.
    fn check_converted<T>(&self, converted: Option<T>, value: &str, target: &DataType) -> Result<Option<T>> {
        match converted {
            None if !self.lenient => {
                let target = super::argument::type_name(target);
                exec_err!("cannot cast '{value}' to {target}; TRY_CAST gives NULL instead")
            }
            converted => Ok(converted),
        }
    }
}

/// Casts a column to `target` with Flink's semantics.
pub fn cast(column: &ArrayRef, target: &DataType, session: &Session) -> Result<ArrayRef> {
    let source = column.data_type();
    if source == target {
        return Ok(Arc::clone(column));
    }
    if source.is_null() {
        return Ok(new_null_array(target, column.len()));
    }
    if !needs_own(source, target) {
        let options = CastOptions { safe: session.lenient, ..CastOptions::default() };
        return Ok(arrow::compute::cast_with_options(column, target, &options)?);
    }
    if target.is_string() {
        return Ok(arrow::compute::cast(&Writer::of(column, session.zone)?.write_all()?, target)?);
    }
    if source.is_string() {
        return from_text::cast(column, target, session);
    }
    match (source, target) {
        _ if source.is_nested() => from_nested(column, target, session),
        (DataType::Timestamp(_, from), DataType::Timestamp(unit, to)) if from.is_some() == to.is_some() => {
            Ok(arrow::compute::cast(&fit::cut_fraction(column, per_second(*unit))?, target)?)
        }
        (DataType::Timestamp(..) | DataType::Date32 | DataType::Time32(_) | DataType::Time64(_), _) => {
            from_date_time(column, target, session)
        }
        (DataType::Float32 | DataType::Float64, DataType::Decimal128(..)) if !session.lenient => {
            let decimals = number::cast(column, target)?;
            if decimals.null_count() > column.null_count() {
                crate::guarantees::warn(
                    "NaN, an infinity or too large a number is NULL as a DECIMAL; TRY_CAST does not warn",
                );
            }
            Ok(decimals)
        }
        _ => number::cast(column, target),
    }
}

/// Casts arrays, maps or rows. If one of its children cannot be converted, the whole value cannot.
fn from_nested(column: &ArrayRef, target: &DataType, session: &Session) -> Result<ArrayRef> {
    let strict = Session { lenient: false, ..*session };
    let convert = |values: &ArrayRef| map_children(values, target, &|_, child, to| cast(child, to, &strict));
    let whole = convert(column);
    // A NULL can hide children, whose failure does not count.
    if whole.is_ok() || !session.lenient && column.null_count() == 0 {
        return whole;
    }
    // This fails if the types have no cast, whatever the values.
    let mut rows = vec![convert(&column.slice(0, 0))?];
    for row in 0..column.len() {
        rows.push(match column.is_valid(row).then(|| convert(&column.slice(row, 1))) {
            Some(Ok(value)) => value,
            Some(Err(error)) if !session.lenient => return Err(error),
            _ => new_null_array(target, 1),
        });
    }
    Ok(arrow::compute::concat(&rows.iter().map(AsRef::as_ref).collect::<Vec<_>>())?)
}

fn from_date_time(column: &ArrayRef, target: &DataType, session: &Session) -> Result<ArrayRef> {
    if *target == DataType::Date32
        && let Some(dates) = Ticks::of(column, session.zone).and_then(|ticks| ticks.dates())
    {
        return Ok(dates);
    }
    let date_times = DateTimes::of(column, session.zone)?;
    if matches!(target, DataType::Timestamp(..)) {
        return timestamps(target, session.zone, column.len(), |row| date_times.get(row));
    }
    // Convert to a local timestamp first, then let Arrow extract the date or time.
    let local = DataType::Timestamp(arrow::datatypes::TimeUnit::Microsecond, None);
    let local = timestamps(&local, session.zone, column.len(), |row| date_times.get(row))?;
    Ok(arrow::compute::cast(&local, target)?)
}

fn fit_text(call: &Call, sql_type: fn(u32) -> SqlType) -> Result<ArrayRef> {
    let length = call.integers(1)?.get(0).and_then(|length| u32::try_from(length).ok());
    fit(&call.column(0)?, &sql_type(length.unwrap_or(0)))
}

/// Rejects casts between numbers and temporal types, as Flink does. The error suggests an alternative.
pub fn check_allowed(source: &DataType, target: &DataType) -> Result<()> {
    let advice = match (source, target) {
        (DataType::Timestamp(..), _) if target.is_numeric() => "use UNIX_TIMESTAMP(CAST(value AS STRING))",
        (_, DataType::Timestamp(..)) if source.is_numeric() => {
            "use TO_TIMESTAMP_LTZ(value, 3), or TO_TIMESTAMP(FROM_UNIXTIME(value))"
        }
        (DataType::Date32 | DataType::Time32(_) | DataType::Time64(_), _) if target.is_numeric() => {
            "use EXTRACT or TIMESTAMPDIFF"
        }
        (_, DataType::Date32 | DataType::Time32(_) | DataType::Time64(_)) if source.is_numeric() => {
            "use TO_DATE(FROM_UNIXTIME(value))"
        }
        _ => return Ok(()),
    };
    let name = |data_type| {
        SqlType::from_arrow(data_type).map_or_else(|_| data_type.to_string(), |name| name.to_string())
    };
    plan_err!("there is no cast from {} to {}; {advice}", name(source), name(target))
}
