//! Parses the text of CSV fields and JSON values straight into Arrow columns.

use std::{borrow::Cow, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BinaryBuilder, BooleanBuilder, NullArray, PrimitiveArray},
    buffer::{BooleanBuffer, NullBuffer},
    compute::{
        CastOptions, cast_with_options,
        kernels::cast_utils::{Parser, string_to_datetime, string_to_time_nanoseconds},
    },
    datatypes::{
        ArrowPrimitiveType, ArrowTimestampType, DataType, Date32Type, Decimal128Type, Float32Type,
        Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, Time32MillisecondType, Time64MicrosecondType,
        Time64NanosecondType, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType,
        TimestampNanosecondType,
    },
    error::ArrowError,
};
use chrono::{DateTime, Utc};
use thalweg_connector_core::options::TableOptions;
use thalweg_plan::functions::{conversion::parse_decimal, zone::Zone};

use crate::{
    bytes_text::BytesEncoding,
    options::session_zone,
    usual::{LastMinute, Text},
    views::Views,
};

/// The settings that decide what a value's text means.
#[derive(Debug, Clone, Copy)]
pub struct Spelling {
    /// The zone of a `TIMESTAMP_LTZ` whose text has none.
    pub zone: Zone,
    pub bytes: BytesEncoding,
    /// Whether base64 is only the default, and not the table's choice.
    pub may_be_hex: bool,
    /// Whether dates and times may be integers that count the column's unit, as in Debezium's events.
    pub numeric_times: bool,
}

impl Default for Spelling {
    fn default() -> Self {
        Self { zone: Zone::UTC, bytes: BytesEncoding::Base64, may_be_hex: true, numeric_times: false }
    }
}

impl Spelling {
    /// Reads the settings of the format named `format`.
    pub fn of(options: TableOptions<'_>, format: &str) -> Self {
        Self {
            zone: session_zone(options),
            bytes: BytesEncoding::of(options, format),
            may_be_hex: BytesEncoding::chosen(options, format).is_none(),
            numeric_times: false,
        }
    }
}

/// A value that a decoder has found in a text.
#[derive(Debug, Clone, Copy)]
pub enum Cell {
    Text {
        start: usize,
        end: usize,
    },
    Null,
    /// The decoder has to look closer, for example to resolve escapes.
    Other,
}

/// Builds a column of a type that is not nested.
pub trait ScalarBuilder: Send {
    /// Appends the value that `text` spells. Returns `false` and appends nothing if it spells none.
    fn push(&mut self, text: &str) -> bool;

    /// Appends a NULL in place of a missing value.
    fn push_null(&mut self);

    /// Returns the column of all appended values.
    fn finish(self: Box<Self>) -> Result<ArrayRef, ArrowError>;

    /// Appends cells as long as they are NULL or have a usual spelling, and returns their number. White space
    /// is usual only in a string.
    fn extend(&mut self, _text: &str, _cells: &[Cell]) -> usize {
        0
    }

    /// Makes room for a column like `last`, which saves copying the values as they grow.
    fn reserve_like(&mut self, _last: &ArrayRef) {}
}

/// A builder holds no more than this in a buffer that it may never fill.
const RESERVED_BYTES_MAX: usize = 1 << 20;

/// Returns how many values of `T` to reserve after a batch that had `count`.
fn capacity_after<T>(count: usize) -> usize {
    (count + count / 8).min(RESERVED_BYTES_MAX / size_of::<T>())
}

/// Creates the builder for a column of `data_type`.
pub fn builder(data_type: &DataType, spelling: Spelling) -> Box<dyn ScalarBuilder> {
    use TimeUnit::{Microsecond, Millisecond, Nanosecond};
    match *data_type {
        DataType::Boolean => Box::new(Booleans(BooleanBuilder::with_capacity(0))),
        DataType::Int8 => integers::<Int8Type>(),
        DataType::Int16 => integers::<Int16Type>(),
        DataType::Int32 => integers::<Int32Type>(),
        DataType::Int64 => integers::<Int64Type>(),
        DataType::Float32 => parsed::<Float32Type>(data_type, |text| text.float(), Float32Type::parse),
        DataType::Float64 => parsed::<Float64Type>(data_type, |text| text.double(), Float64Type::parse),
        DataType::Decimal128(precision, scale) => decimals(precision, scale),
        DataType::Date32 => {
            temporal::<Date32Type>(data_type, spelling, |text| text.date(), Date32Type::parse)
        }
        DataType::Time32(Millisecond) => times::<Time32MillisecondType>(spelling, 1_000_000),
        DataType::Time64(Microsecond) => times::<Time64MicrosecondType>(spelling, 1000),
        DataType::Time64(Nanosecond) => times::<Time64NanosecondType>(spelling, 1),
        DataType::Timestamp(Millisecond, _) => timestamps::<TimestampMillisecondType, 3>(data_type, spelling),
        DataType::Timestamp(Microsecond, _) => timestamps::<TimestampMicrosecondType, 6>(data_type, spelling),
        DataType::Timestamp(Nanosecond, _) => timestamps::<TimestampNanosecondType, 9>(data_type, spelling),
        DataType::Binary => Box::new(Binaries(BinaryBuilder::with_capacity(0, 0), spelling.bytes)),
        _ => {
            Box::new(Strings { values: Views::default(), nulls: Nulls::new(), data_type: data_type.clone() })
        }
    }
}

/// `usual` is a shortcut: where it gives a value, `parse` gives the same.
fn parsed<T: ArrowPrimitiveType>(
    data_type: &DataType,
    usual: impl Fn(Text<'_>) -> Option<T::Native> + Send + 'static,
    parse: impl Fn(&str) -> Option<T::Native> + Send + 'static,
) -> Box<dyn ScalarBuilder> {
    let data_type = data_type.clone();
    Box::new(Primitives::<T, _, _> { values: Vec::new(), nulls: Nulls::new(), data_type, usual, parse })
}

fn integers<T: Parser<Native: TryFrom<i64>>>() -> Box<dyn ScalarBuilder> {
    parsed::<T>(&T::DATA_TYPE, |text| text.integer(), T::parse)
}

fn decimals(precision: u8, scale: i8) -> Box<dyn ScalarBuilder> {
    let limit = 10_u128.pow(u32::from(precision.min(38)));
    parsed::<Decimal128Type>(
        &DataType::Decimal128(precision, scale),
        #[inline(always)]
        move |text| text.decimal(limit, scale),
        move |text| parse_decimal(text, precision, scale),
    )
}

fn temporal<T: ArrowPrimitiveType<Native: TryFrom<i64>>>(
    data_type: &DataType,
    spelling: Spelling,
    usual: impl Fn(Text<'_>) -> Option<T::Native> + Send + 'static,
    parse: impl Fn(&str) -> Option<T::Native> + Send + 'static,
) -> Box<dyn ScalarBuilder> {
    let count = move |text: &str| spelling.numeric_times.then(|| Int64Type::parse(text)?.try_into().ok())?;
    // Eight digits may also spell a date, as in `20240102`.
    let is_count = move |text: Text<'_>| {
        spelling.numeric_times && (text.exact().len() != 8 || T::DATA_TYPE != DataType::Date32)
    };
    let usual = move |text: Text<'_>| usual(text).or_else(|| is_count(text).then(|| text.integer())?);
    parsed::<T>(data_type, usual, move |text| parse(text).or_else(|| count(text)))
}

fn times<T: ArrowPrimitiveType<Native: TryFrom<i64>>>(
    spelling: Spelling,
    unit_ns: i64,
) -> Box<dyn ScalarBuilder> {
    let parse = move |text: &str| (string_to_time_nanoseconds(text).ok()? / unit_ns).try_into().ok();
    temporal::<T>(&T::DATA_TYPE, spelling, |_| None, parse)
}

/// The unit of `T` is `PLACES` decimal places of a second.
fn timestamps<T: ArrowTimestampType, const PLACES: usize>(
    data_type: &DataType,
    spelling: Spelling,
) -> Box<dyn ScalarBuilder> {
    let zone = if matches!(data_type, DataType::Timestamp(_, Some(_))) { spelling.zone } else { Zone::UTC };
    let is_utc = zone == Zone::UTC;
    let parse = move |text: &str| T::from_datetime(instant(text, zone)?);
    let last = LastMinute::default();
    temporal::<T>(data_type, spelling, move |text| text.timestamp(PLACES, is_utc, &last), parse)
}

/// Parses a timestamp in SQL or ISO 8601 form. `zone` applies if the text has no offset.
fn instant(text: &str, zone: Zone) -> Option<DateTime<Utc>> {
    let parsed = string_to_datetime(&Utc, &with_seconds(text)).ok()?;
    let mut time = text.bytes().skip("2024-01-02 ".len());
    let is_local = zone != Zone::UTC && time.all(|byte| matches!(byte, b'0'..=b'9' | b':' | b'.'));
    Some(if is_local { zone.instant(parsed.naive_utc()).and_utc() } else { parsed })
}

/// Adds the seconds to a timestamp that has none. Java leaves them out if they are zero.
pub fn with_seconds(text: &str) -> Cow<'_, str> {
    match text.split_at_checked("2024-01-02 03:04".len()) {
        Some((minute, zone)) if !zone.starts_with(':') && matches!(minute.as_bytes(), [.., b':', _, _]) => {
            Cow::Owned(format!("{minute}:00{zone}"))
        }
        _ => Cow::Borrowed(text),
    }
}

fn boolean(text: &str) -> Option<bool> {
    const WORDS: [(&str, &str); 6] =
        [("true", "false"), ("1", "0"), ("t", "f"), ("yes", "no"), ("y", "n"), ("on", "off")];
    let is = |word: &str| text.trim_ascii().eq_ignore_ascii_case(word);
    WORDS.iter().find_map(|(yes, no)| if is(yes) { Some(true) } else { is(no).then_some(false) })
}

/// The NULLs of a column. The other values cost nothing here.
struct Nulls(Vec<u8>);

impl Nulls {
    fn new() -> Self {
        Self(Vec::new())
    }

    #[inline]
    fn set(&mut self, row: usize) {
        if row / 8 >= self.0.len() {
            self.0.resize(row / 8 + 64, u8::MAX);
        }
        self.0[row / 8] &= !(1 << (row % 8));
    }

    fn finish(mut self, rows: usize) -> Option<NullBuffer> {
        (!self.0.is_empty()).then(|| {
            self.0.resize(rows.div_ceil(8), u8::MAX);
            BooleanBuffer::new(self.0.into(), 0, rows).into()
        })
    }
}

struct Primitives<T: ArrowPrimitiveType, Usual, Parse> {
    values: Vec<T::Native>,
    nulls: Nulls,
    data_type: DataType,
    usual: Usual,
    parse: Parse,
}

impl<T, Usual, Parse> ScalarBuilder for Primitives<T, Usual, Parse>
where
    T: ArrowPrimitiveType,
    Usual: Fn(Text<'_>) -> Option<T::Native> + Send,
    Parse: Fn(&str) -> Option<T::Native> + Send,
{
    fn push(&mut self, text: &str) -> bool {
        self.extend(text, &[Cell::Text { start: 0, end: text.len() }]) == 1
            || (self.parse)(text).map(|value| self.values.push(value)).is_some()
    }

    fn push_null(&mut self) {
        self.nulls.set(self.values.len());
        self.values.push(T::Native::default());
    }

    fn reserve_like(&mut self, last: &ArrayRef) {
        self.values.reserve(capacity_after::<T::Native>(last.len()));
    }

    fn finish(mut self: Box<Self>) -> Result<ArrayRef, ArrowError> {
        self.values.shrink_to_fit();
        let nulls = self.nulls.finish(self.values.len());
        Ok(Arc::new(PrimitiveArray::<T>::try_new(self.values.into(), nulls)?.with_data_type(self.data_type)))
    }

    fn extend(&mut self, text: &str, cells: &[Cell]) -> usize {
        let before = self.values.len();
        self.values.reserve(cells.len());
        for cell in cells {
            match *cell {
                Cell::Text { start, end } => match (self.usual)(Text::within(text, start, end)) {
                    Some(value) => self.values.push(value),
                    None => break,
                },
                Cell::Null => self.push_null(),
                Cell::Other => break,
            }
        }
        self.values.len() - before
    }
}

struct Booleans(BooleanBuilder);

impl ScalarBuilder for Booleans {
    fn push(&mut self, text: &str) -> bool {
        boolean(text).map(|value| self.0.append_value(value)).is_some()
    }

    fn push_null(&mut self) {
        self.0.append_null();
    }

    fn finish(mut self: Box<Self>) -> Result<ArrayRef, ArrowError> {
        Ok(Arc::new(self.0.finish()))
    }

    fn extend(&mut self, text: &str, cells: &[Cell]) -> usize {
        let usual = |cell: &Cell| match *cell {
            Cell::Text { start, end } => Text::within(text, start, end).boolean().map(Some),
            Cell::Null => Some(None),
            Cell::Other => None,
        };
        cells.iter().map_while(usual).fold(0, |count, value| {
            self.0.append_option(value);
            count + 1
        })
    }
}

struct Binaries(BinaryBuilder, BytesEncoding);

impl ScalarBuilder for Binaries {
    fn push(&mut self, text: &str) -> bool {
        self.1.decode(text).map(|value| self.0.append_value(value)).is_some()
    }

    fn push_null(&mut self) {
        self.0.append_null();
    }

    fn finish(mut self: Box<Self>) -> Result<ArrayRef, ArrowError> {
        Ok(Arc::new(self.0.finish()))
    }
}

/// Builds strings, and by a cast the rare types that have no parser above, such as intervals.
struct Strings {
    values: Views,
    nulls: Nulls,
    data_type: DataType,
}

impl ScalarBuilder for Strings {
    fn push(&mut self, text: &str) -> bool {
        self.values.push(text, 0, text.len());
        true
    }

    fn push_null(&mut self) {
        self.nulls.set(self.values.len());
        self.values.push_empty();
    }

    fn reserve_like(&mut self, last: &ArrayRef) {
        self.values.reserve(capacity_after::<u128>(last.len()));
        if let Some(buffer) = last.as_string_view_opt().and_then(|strings| strings.data_buffers().first()) {
            self.values.reserve_bytes(capacity_after::<u8>(buffer.len()));
        }
    }

    fn finish(self: Box<Self>) -> Result<ArrayRef, ArrowError> {
        let nulls = self.nulls.finish(self.values.len());
        let strings = self.values.finish(nulls);
        match &self.data_type {
            DataType::Null if strings.null_count() == strings.len() => {
                Ok(Arc::new(NullArray::new(strings.len())))
            }
            other => cast_with_options(&strings, other, &CastOptions { safe: false, ..Default::default() }),
        }
    }

    fn extend(&mut self, text: &str, cells: &[Cell]) -> usize {
        if !self.data_type.is_string() {
            return 0;
        }
        let before = self.values.len();
        self.values.reserve(cells.len());
        for cell in cells {
            match *cell {
                Cell::Text { start, end } => self.values.push(text, start, end),
                Cell::Null => self.push_null(),
                Cell::Other => break,
            }
        }
        self.values.len() - before
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Checks that `usual` gives what `general` does or nothing, whatever follows the text.
    fn agrees<T: PartialEq + std::fmt::Debug>(
        text: &str,
        usual: impl Fn(Text<'_>) -> Option<T>,
        general: Option<T>,
    ) -> bool {
        let found = ["", ".1234567890123456789"]
            .map(|rest| usual(Text::within(&[text, rest].concat(), 0, text.len())));
        assert!(found[0] == found[1] && (found[0].is_none() || found[0] == general), "{text}: {found:?}");
        found[0].is_some()
    }

    fn numbers_agree(text: &str, precision: u8, scale: i8) -> [bool; 4] {
        let limit = 10_u128.pow(precision.into());
        [
            agrees(text, |text| text.integer(), Int8Type::parse(text)),
            agrees(text, |text| text.integer(), Int64Type::parse(text)),
            agrees(text, |text| text.decimal(limit, scale), parse_decimal(text, precision, scale)),
            agrees(text, |text| text.double().map(f64::to_bits), text.parse().ok().map(f64::to_bits)),
        ]
    }

    fn times_agree(text: &str) -> [bool; 3] {
        let last = LastMinute::default();
        let instant = string_to_datetime(&Utc, text).ok();
        [
            agrees(text, |text| text.date(), Date32Type::parse(text)),
            agrees(text, |text| text.timestamp(3, true, &last), instant.map(|at| at.timestamp_millis())),
            agrees(
                text,
                |text| text.timestamp(9, true, &last),
                instant.and_then(|at| at.timestamp_nanos_opt()),
            ),
        ]
    }

    #[test]
    fn usual_spellings_take_the_shortcut() {
        assert_eq!(numbers_agree("-128", 5, 2), [true; 4]);
        assert_eq!(numbers_agree("9223372036854775807", 38, 18), [false, true, true, true]);
        assert_eq!(numbers_agree("-1234567.25", 9, 2), [false, false, true, true]);
        assert_eq!(times_agree("0000-01-01"), [true, false, false]);
        assert_eq!(times_agree("1969-12-31T23:59:59.9995Z"), [false, true, true]);
        assert_eq!(
            Text::within("2024-01-02 03:04:05", 0, 19).timestamp(3, false, &LastMinute::default()),
            None
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(3000))]

        #[test]
        fn shortcuts_agree_with_the_general_parsers(
            number in "-?([0-9]{0,4}|[0-9]{0,20})[-./:e ]?([0-9]{0,3}|[0-9]{0,20})",
            time in "(19|20|[0-9]{2})[0-9]{2}-[01][0-9]-[0-3][0-9]([ T][0-2][0-9]:[0-6][0-9]:[0-6][0-9](\\.[0-9]{0,10})?Z?)?",
            precision in 1..=38_u8,
            scale in 0..20_i8,
        ) {
            numbers_agree(&number, precision, scale);
            times_agree(&time);
        }
    }
}
