//! The functions that format timestamps as strings: `DATE_FORMAT`, `FROM_UNIXTIME` and `CONVERT_TZ`.

use arrow::array::ArrayRef;
use chrono::DateTime;
use datafusion::common::{Result, exec_datafusion_err};

use super::formatter::Formatter;
use crate::functions::{
    argument::{Call, Text, texts},
    conversion::parse_timestamp,
    moment::{Moments, write_timestamp},
    prepared::Prepared,
    zone::Zone,
};

/// Implements the SQL function `DATE_FORMAT(timestamp | string, pattern)`.
pub fn date_format(call: &Call) -> Result<ArrayRef> {
    let mut patterns = Prepared::new(call.text(1)?);
    let zone = Zone::of_session(call.config);
    let is_string = call.arguments[0].data_type().is_string();
    let text = is_string.then(|| call.text(0)).transpose()?;
    let moments = match is_string {
        true => None,
        false => Some(Moments::of(&call.column(0)?, zone)?),
    };
    texts(call.rows, |row, out| {
        let moment = match (&text, &moments) {
            (Some(text), _) => text.get(row).filter(|text| text.contains(':')).and_then(parse_timestamp),
            (None, Some(moments)) => moments.get(row)?,
            (None, None) => None,
        };
        let formatter = patterns.try_get(row, |pattern| Formatter::new(pattern, None))?;
        let (Some(moment), Some(formatter)) = (moment, formatter) else { return Ok(None) };
        formatter.format(moment, out).map(Some)
    })
}

/// Implements the SQL function `FROM_UNIXTIME(seconds [, pattern])`.
pub fn from_unixtime(call: &Call) -> Result<ArrayRef> {
    let seconds = call.integers(0)?;
    let default = Text::Constant(Some("yyyy-MM-dd HH:mm:ss"));
    let mut patterns = Prepared::new(if call.has(1) { call.text(1)? } else { default });
    let zone = Zone::of_session(call.config);
    texts(call.rows, |row, out| {
        let Some(seconds) = seconds.get(row) else { return Ok(None) };
        let formatter = patterns.try_get(row, |pattern| Formatter::new(pattern, Some(zone)))?;
        let Some(formatter) = formatter else { return Ok(None) };
        let instant = DateTime::from_timestamp(seconds, 0);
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
    texts(call.rows, |row, out| {
        let zones = from.get(row, Zone::named_or_utc).zip(to.get(row, Zone::named_or_utc));
        let (Some(text), Some((from, to))) = (text.get(row), zones) else { return Ok(None) };
        let moment = parse_timestamp(text).map(|local| to.local(from.instant(local)));
        Ok(moment.map(|moment| write_timestamp(moment, 0, out)))
    })
}
