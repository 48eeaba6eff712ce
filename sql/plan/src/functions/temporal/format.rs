//! The functions that format timestamps as strings: `DATE_FORMAT`, `FROM_UNIXTIME` and `CONVERT_TZ`.

use arrow::{
    array::{Array as _, ArrayRef, UInt32Array},
    compute::take,
    datatypes::DataType,
};
use chrono::DateTime;
use datafusion::{
    common::{Result, exec_datafusion_err},
    logical_expr::ColumnarValue,
};

use super::{
    formatter::Formatter,
    java_pattern::{DEFAULT_PATTERN, Dialect, default_parser},
};
use crate::functions::{
    argument::{Call, Text, texts},
    conversion::parse_timestamp,
    date_time::{DateTimes, counts, per_second, write_timestamp},
    prepared::Prepared,
    zone::Zone,
};

/// Implements the SQL function `DATE_FORMAT(timestamp | string, pattern)`.
pub fn date_format(call: &Call) -> Result<ArrayRef> {
    let Some(Runs { first_rows, run_of_row }) = Runs::of(call)? else { return format_each(call) };
    let firsts = take(&call.column(0)?, &first_rows, None)?;
    let arguments = [ColumnarValue::Array(firsts), call.arguments[1].clone()];
    let texts = format_each(&Call { arguments: &arguments, rows: first_rows.len(), ..*call })?;
    Ok(take(&texts, &run_of_row, None)?)
}

/// Neighbouring rows that get the same text, as most events of a stream do.
struct Runs {
    first_rows: UInt32Array,
    run_of_row: UInt32Array,
}

impl Runs {
    /// Shorter runs do not pay for finding them.
    const AVERAGE_ROWS_MIN: usize = 8;

    fn of(call: &Call) -> Result<Option<Self>> {
        let (ColumnarValue::Array(column), Text::Constant(Some(pattern))) =
            (&call.arguments[0], call.text(1)?)
        else {
            return Ok(None);
        };
        let seconds = Formatter::new(pattern, Dialect::DateTimeFormatter, None)
            .ok()
            .and_then(|formatter| formatter.period_seconds());
        let (DataType::Timestamp(unit, zone), Some(seconds), 0) =
            (column.data_type(), seconds, column.null_count())
        else {
            return Ok(None);
        };
        // A zone's offset can be any number of seconds.
        let period = per_second(*unit) * if zone.is_some() { 1 } else { seconds };
        let (mut first_rows, mut run_of_row, mut run) = (Vec::new(), Vec::with_capacity(call.rows), 0..0);
        for (row, count) in counts(column)?.values().iter().enumerate() {
            if !run.contains(count) {
                if first_rows.len() >= call.rows / Self::AVERAGE_ROWS_MIN {
                    return Ok(None);
                }
                let passed = count.rem_euclid(period);
                run = count.saturating_sub(passed)..count.saturating_add(period - passed);
                first_rows.push(row as u32);
            }
            run_of_row.push(first_rows.len() as u32 - 1);
        }
        Ok(Some(Self { first_rows: first_rows.into(), run_of_row: run_of_row.into() }))
    }
}

fn format_each(call: &Call) -> Result<ArrayRef> {
    let mut patterns = Prepared::new(call.text(1)?);
    let zone = Zone::of_session(call.config);
    let is_string = call.arguments[0].data_type().is_string();
    let dialect = if is_string { Dialect::SimpleDateFormat } else { Dialect::DateTimeFormatter };
    let text = is_string.then(|| call.text(0)).transpose()?;
    let date_times = match is_string {
        true => None,
        false => Some(DateTimes::of(&call.column(0)?, zone)?),
    };
    texts(call.rows, |row, out| {
        let date_time = match (&text, &date_times) {
            (Some(text), _) => text.get(row).filter(|text| text.contains(':')).and_then(parse_timestamp),
            (None, Some(date_times)) => date_times.get(row)?,
            (None, None) => None,
        };
        let formatter = patterns.try_get(row, |pattern| Formatter::new(pattern, dialect, None))?;
        let (Some(date_time), Some(formatter)) = (date_time, formatter) else { return Ok(None) };
        formatter.format(date_time, out).map(Some)
    })
}

/// Implements the SQL function `FROM_UNIXTIME(seconds [, pattern])`.
pub fn from_unixtime(call: &Call) -> Result<ArrayRef> {
    let seconds = call.integers(0)?;
    let default = Text::Constant(Some(DEFAULT_PATTERN));
    let mut patterns = Prepared::new(if call.has(1) { call.text(1)? } else { default });
    let zone = Zone::of_session(call.config);
    texts(call.rows, |row, out| {
        let Some(seconds) = seconds.get(row) else { return Ok(None) };
        let formatter = patterns
            .try_get(row, |pattern| Formatter::new(pattern, Dialect::SimpleDateFormat, Some(zone)))?;
        let Some(formatter) = formatter else { return Ok(None) };
        // `UNIX_TIMESTAMP` of an invalid string is the smallest BIGINT, which overflows to 0 in Flink.
        let instant = DateTime::from_timestamp(if seconds == i64::MIN { 0 } else { seconds }, 0);
        let instant = instant
            .ok_or_else(|| exec_datafusion_err!("FROM_UNIXTIME: {seconds} seconds are out of range"))?;
        formatter.format(zone.local(instant.naive_utc()), out).map(Some)
    })
}

/// Implements `CONVERT_TZ(string, from_zone, to_zone)`. Returns NULL if the string cannot be parsed. An
/// unknown zone is treated as UTC.
pub fn convert_tz(call: &Call) -> Result<ArrayRef> {
    let (text, mut from, mut to) =
        (call.text(0)?, Prepared::new(call.text(1)?), Prepared::new(call.text(2)?));
    let parse = default_parser()?;
    texts(call.rows, |row, out| {
        let zones = from.get(row, Zone::named_or_utc).zip(to.get(row, Zone::named_or_utc));
        let (Some(text), Some((from, to))) = (text.get(row), zones) else { return Ok(None) };
        let date_time = parse(text).map(|local| to.local(from.instant(local)));
        Ok(date_time.map(|date_time| write_timestamp(date_time, 0, out)))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::TimestampMillisecondArray;
    use datafusion::{common::config::ConfigOptions, scalar::ScalarValue};

    use super::*;

    #[test]
    fn runs_end_where_the_text_changes() -> Result<()> {
        let mut config = ConfigOptions::default();
        // Its offset was -00:44:30 in 1970.
        config.execution.time_zone = Some("Africa/Monrovia".into());
        let around = |millis: i64| (millis - 1500..millis + 1500).step_by(50);
        let times = [0, -86_400_000, 60_000, 2_670_000].into_iter().flat_map(around);
        let times = TimestampMillisecondArray::from_iter_values(times);
        for times in [times.clone(), times.with_timezone("UTC")] {
            for pattern in ["yyyy-MM-dd", "HH:mm", "'second' ss 'of the day' dd"] {
                let arguments =
                    [ColumnarValue::Array(Arc::new(times.clone())), ScalarValue::from(pattern).into()];
                let return_type = &DataType::Utf8View;
                let call = Call { arguments: &arguments, rows: times.len(), return_type, config: &config };
                assert!(Runs::of(&call)?.is_some());
                assert_eq!(&date_format(&call)?, &format_each(&call)?, "{pattern}");
            }
        }
        Ok(())
    }
}
