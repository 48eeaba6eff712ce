//! Reads the statistics of a column in a stripe or a row group, as values of the table's type.

use arrow::{
    compute::kernels::cast_utils::parse_decimal,
    datatypes::{DataType, Decimal128Type, TimeUnit},
};
use datafusion::common::ScalarValue;
use orc_rust::schema::DataType as OrcType;

use self::numbers::*;
use super::{
    columns::FileColumn,
    message::{self, Field},
};
use crate::{epoch_time::EpochTime, rebase, varint};

/// Field numbers from the specification.
pub mod numbers {
    pub const VALUES: u64 = 1;
    pub const INTEGERS: u64 = 2;
    pub const DOUBLES: u64 = 3;
    pub const STRINGS: u64 = 4;
    pub const BOOLEANS: u64 = 5;
    pub const DECIMALS: u64 = 6;
    pub const DATES: u64 = 7;
    pub const BINARIES: u64 = 8;
    pub const TIMESTAMPS: u64 = 9;
    pub const HAS_NULL: u64 = 10;
    pub const COLLECTIONS: u64 = 12;
    pub const MINIMUM: u64 = 1;
    pub const MAXIMUM: u64 = 2;
    pub const SUM: u64 = 3;
    /// The only field of the statistics of booleans and of bytes.
    pub const TOTAL: u64 = 1;
    pub const LOWER_BOUND: u64 = 4;
    pub const UPPER_BOUND: u64 = 5;
    pub const MINIMUM_UTC: u64 = 3;
    pub const MAXIMUM_UTC: u64 = 4;
    pub const MINIMUM_NANOS: u64 = 5;
    pub const MAXIMUM_NANOS: u64 = 6;
}

/// The bounds of timestamps are widened: they lack the nanoseconds, and may be a second off before 1970.
const ROUNDING_MS: i64 = 2_000;
/// Outside UTC, they also depend on the offsets that the writer knew.
const OFFSET_MS_MAX: i64 = 26 * 3_600_000;

/// What is known of a column in some rows.
#[derive(Default)]
pub struct ColumnBounds {
    /// No value is below the first or above the second.
    pub range: Option<[ScalarValue; 2]>,
    /// Known only if no row is NULL, or all are.
    pub nulls: Option<u64>,
}

impl ColumnBounds {
    /// Parses the message `ColumnStatistics`.
    pub fn decode(encoded: &[u8], column: &FileColumn, rows: u64, is_in_utc: bool) -> Self {
        let fields = message::fields(encoded).unwrap_or_default();
        let range = range(&fields, column, if is_in_utc { ROUNDING_MS } else { OFFSET_MS_MAX });
        let range = range.and_then(|range| {
            both(range, |bound| match bound.data_type() == column.data_type {
                true => Some(bound),
                false => bound.cast_to(&column.data_type).ok(),
            })
        });
        let nulls = match both([VALUES, HAS_NULL], |number| Some(message::find(&fields, number)?.integer)) {
            Some([values, 0]) if values == rows => Some(0),
            Some([0, 1]) if range.is_none() => Some(rows),
            _ => None,
        };
        Self { range: range.filter(|[min, max]| min <= max), nulls }
    }
}

fn range(fields: &[Field<'_>], column: &FileColumn, margin_ms: i64) -> Option<[ScalarValue; 2]> {
    let part = |number| message::fields(message::bytes(fields, number)).ok();
    let pair = |number, ends| {
        let part = part(number)?;
        both(ends, |end| message::find(&part, end))
    };
    let integers = |number, ends| Some(pair(number, ends)?.map(|end| varint::signed(end.integer)));
    let ends = [MINIMUM, MAXIMUM];
    match (&column.stored, &column.data_type) {
        (OrcType::Byte { .. }, _) => {
            both(integers(INTEGERS, ends)?, |end| Some(i8::try_from(end).ok()?.into()))
        }
        (OrcType::Int { .. }, DataType::Int32) => {
            both(integers(INTEGERS, ends)?, |end| Some(i32::try_from(end).ok()?.into()))
        }
        (OrcType::Short { .. } | OrcType::Int { .. } | OrcType::Long { .. }, to) if to.is_numeric() => {
            Some(integers(INTEGERS, ends)?.map(ScalarValue::from))
        }
        (OrcType::Date { .. }, _) => both(integers(DATES, ends)?, |day| {
            let day = i32::try_from(day).ok().filter(|day| *day >= rebase::FIRST_GREGORIAN_DAY)?;
            Some(ScalarValue::Date32(Some(day)))
        }),
        (OrcType::Float { .. } | OrcType::Double { .. }, _) => {
            let part = part(DOUBLES)?;
            let number = |field| {
                Some(f64::from_le_bytes(message::bytes(&part, field).try_into().ok()?))
                    .filter(|value| !value.is_nan())
            };
            // Only the sum shows a NaN. A bound of zero may have either sign.
            number(SUM)?;
            let [min, max] = both(ends, number)?;
            let ends = [if min == 0.0 { -0.0 } else { min }, if max == 0.0 { 0.0 } else { max }];
            // A writer may take the bounds before it rounds the values.
            let is_single = matches!(column.stored, OrcType::Float { .. });
            Some(ends.map(|end| if is_single { (end as f32).into() } else { end.into() }))
        }
        (OrcType::String { .. } | OrcType::Varchar { .. }, _) => {
            both(pair(STRINGS, ends)?, |end| Some(ScalarValue::new_utf8view(str::from_utf8(end.bytes).ok()?)))
        }
        (OrcType::Decimal { precision, scale, .. }, _) => both(pair(DECIMALS, ends)?, |end| {
            let text = str::from_utf8(end.bytes)
                .ok()
                .filter(|text| text.len() <= 41 && !text.contains(['e', 'E']))?;
            let value = parse_decimal::<Decimal128Type>(text, *precision as u8, *scale as i8).ok()?;
            Some(ScalarValue::Decimal128(Some(value), *precision as u8, *scale as i8))
        }),
        (
            OrcType::Timestamp { .. } | OrcType::TimestampWithLocalTimezone { .. },
            DataType::Timestamp(_, zone),
        ) => {
            let [min, max] = integers(TIMESTAMPS, [MINIMUM_UTC, MAXIMUM_UTC])?;
            both([min.checked_sub(margin_ms)?, max.checked_add(margin_ms)?], |millis| {
                let is_kept = !rebase::affects(EpochTime::of(millis, TimeUnit::Millisecond));
                is_kept.then(|| ScalarValue::TimestampMillisecond(Some(millis), zone.clone()))
            })
        }
        _ => None,
    }
}

fn both<T, U>([first, second]: [T; 2], convert: impl Fn(T) -> Option<U>) -> Option<[U; 2]> {
    Some([convert(first)?, convert(second)?])
}
