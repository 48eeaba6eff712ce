//! Makes an encoder for each column of a batch, which writes values in one of Flink's two row formats.

use std::sync::{Arc, LazyLock};

use arrow::{
    array::{Array, AsArray as _, RecordBatch},
    compute::cast,
    datatypes::{DataType, FieldRef, IntervalMonthDayNanoType, IntervalUnit, IntervalYearMonthType},
    error::ArrowError,
    json::{
        EncoderFactory, EncoderOptions,
        writer::{NullableEncoder, make_encoder},
    },
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thalweg_client::cell::Column;
use thalweg_plan::functions::zone::Zone;
use thalweg_scheduler::result_store::json::{ResultEncoders, encoder, push_string};

/// Flink's clients and JavaScript read a JSON number as a double, which holds this many digits.
const DOUBLE_DIGITS: u8 = 15;

const DAY_MS: i64 = 86_400_000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum RowFormat {
    #[default]
    #[serde(alias = "json")]
    Json,
    /// Every value is a string, as the SQL client prints it.
    #[serde(alias = "plain_text")]
    PlainText,
}

pub struct Encoders {
    format: RowFormat,
    zone: Zone,
    options: EncoderOptions,
}

impl Encoders {
    pub fn new(format: RowFormat, zone: Zone) -> Self {
        let options = EncoderOptions::default().with_explicit_nulls(true);
        Self { format, zone, options: options.with_encoder_factory(Arc::new(FlinkJson { zone })) }
    }

    /// Returns the encoders of the first `count` columns.
    pub fn of<'a>(
        &'a self,
        batch: &'a RecordBatch,
        count: usize,
    ) -> Result<Vec<NullableEncoder<'a>>, ArrowError> {
        let columns = batch.schema_ref().fields().iter().zip(batch.columns()).take(count);
        columns.map(|(field, array)| self.of_column(field, array.as_ref())).collect()
    }

    fn of_column<'a>(
        &'a self,
        field: &'a FieldRef,
        array: &'a dyn Array,
    ) -> Result<NullableEncoder<'a>, ArrowError> {
        if self.format == RowFormat::Json || array.data_type().is_null() {
            return make_encoder(field, array, &self.options);
        }
        let (column, mut text) = (Column::of_field(field, array, self.zone)?, String::new());
        Ok(encoder(array, move |row, out| {
            text.clear();
            column.append(row, "", &mut text);
            push_string(&text, out);
        }))
    }
}

/// Encodes the types that Flink writes otherwise than Arrow does.
#[derive(Debug)]
struct FlinkJson {
    zone: Zone,
}

impl EncoderFactory for FlinkJson {
    fn make_default_encoder<'a>(
        &self,
        field: &'a FieldRef,
        array: &'a dyn Array,
        options: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>, ArrowError> {
        Ok(Some(match array.data_type() {
            DataType::Binary
            | DataType::LargeBinary
            | DataType::BinaryView
            | DataType::FixedSizeBinary(_) => {
                let values = cast(array, &DataType::Binary)?.as_binary::<i32>().clone();
                encoder(array, move |row, out| push_string(&BASE64_STANDARD.encode(values.value(row)), out))
            }
            DataType::Decimal128(precision, _) if *precision > DOUBLE_DIGITS => quoted(field, array)?,
            DataType::Timestamp(_, Some(_)) => local_timestamps(array, self.zone)?,
            DataType::Interval(IntervalUnit::YearMonth) => {
                let months = array.as_primitive::<IntervalYearMonthType>();
                encoder(array, move |row, out| out.extend(months.value(row).to_string().bytes()))
            }
            DataType::Interval(_) | DataType::Duration(_) => milliseconds(array)?,
            _ => return ResultEncoders.make_default_encoder(field, array, options),
        }))
    }
}

fn quoted<'a>(field: &'a FieldRef, array: &'a dyn Array) -> Result<NullableEncoder<'a>, ArrowError> {
    static PLAIN: LazyLock<EncoderOptions> = LazyLock::new(EncoderOptions::default);
    let mut numbers = make_encoder(field, array, &PLAIN)?;
    Ok(encoder(array, move |row, out| {
        out.push(b'"');
        numbers.encode(row, out);
        out.push(b'"');
    }))
}

/// Flink writes the time in the session's zone and yet appends `Z`. Its JDBC driver relies on that.
fn local_timestamps(array: &dyn Array, zone: Zone) -> Result<NullableEncoder<'_>, ArrowError> {
    let (column, mut text) = (Column::new(array, zone)?, String::new());
    Ok(encoder(array, move |row, out| {
        text.clear();
        column.append(row, "", &mut text);
        out.push(b'"');
        out.extend(text.bytes().map(|byte| if byte == b' ' { b'T' } else { byte }));
        out.extend(b"Z\"");
    }))
}

fn milliseconds(array: &dyn Array) -> Result<NullableEncoder<'_>, ArrowError> {
    let intervals = cast(array, &DataType::Interval(IntervalUnit::MonthDayNano))?;
    let intervals = intervals.as_primitive::<IntervalMonthDayNanoType>().clone();
    // The planner types a literal such as `INTERVAL '3' MONTH` as an interval of days.
    if intervals.iter().flatten().any(|interval| interval.months != 0) {
        let text = "a computed interval of months has no JSON form: cast it to STRING, or fetch `PLAIN_TEXT`";
        return Err(ArrowError::JsonError(text.to_owned()));
    }
    Ok(encoder(array, move |row, out| {
        let interval = intervals.value(row);
        let ms = i64::from(interval.days) * DAY_MS + interval.nanoseconds / 1_000_000;
        out.extend(ms.to_string().bytes());
    }))
}
