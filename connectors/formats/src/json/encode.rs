//! Writes rows as JSON lines from which Flink reads the same values.
//!
//! Arrow's encoders walk the rows and arrays. Numbers, times and strings have faster encoders here.
//! Bytes, numbers that are not finite and maps have encoders that follow Flink.

use std::sync::{Arc, LazyLock};

use arrow::{
    array::{Array, AsArray as _, BinaryArray, MapArray, RecordBatch, StructArray},
    compute::cast,
    datatypes::{DataType, Field, FieldRef, Float64Type},
    error::ArrowError,
    json::{
        Encoder, EncoderFactory, EncoderOptions,
        writer::{NullableEncoder, make_encoder},
    },
    util::display::{ArrayFormatter, FormatOptions},
};
use thalweg_connector_core::options::TableOptions;

use crate::{
    bytes_text::BytesEncoding,
    spelling::{Numbers, Strings, has_any},
};

const SQL_TIMESTAMP: &str = "%Y-%m-%d %H:%M:%S%.f";
const ISO_TIMESTAMP: &str = "%Y-%m-%dT%H:%M:%S%.f";

/// Returns the chrono format that the option `name` selects: `SQL` (the default) or `ISO-8601`.
pub fn timestamp_format(options: TableOptions<'_>, name: &str) -> &'static str {
    let standard = options.text(name).unwrap_or("SQL");
    if standard.eq_ignore_ascii_case("SQL") { SQL_TIMESTAMP } else { ISO_TIMESTAMP }
}

/// Appends JSON lines to a buffer.
#[derive(Debug, Clone, Copy)]
pub struct JsonWriter {
    pub timestamp_format: &'static str,
    /// Whether NULL fields are written.
    pub explicit_nulls: bool,
    pub bytes: BytesEncoding,
}

impl JsonWriter {
    /// Reads the options of the format named `format`.
    pub fn of(options: TableOptions<'_>, format: &str) -> Self {
        Self {
            timestamp_format: timestamp_format(options, &format!("{format}.timestamp-format.standard")),
            explicit_nulls: !options.is_set(&format!("{format}.encode.ignore-null-fields")),
            bytes: BytesEncoding::of(options, format),
        }
    }

    /// Appends one line for each row.
    pub fn write(&self, batch: &RecordBatch, out: &mut Vec<u8>) -> Result<(), ArrowError> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let options = EncoderOptions::default()
            .with_explicit_nulls(self.explicit_nulls)
            .with_timestamp_format(self.timestamp_format.to_owned())
            .with_timestamp_tz_format(format!("{}Z", self.timestamp_format))
            .with_encoder_factory(Arc::new(*self));
        let field = Arc::new(Field::new_struct("", batch.schema().fields().clone(), false));
        let rows = StructArray::from(batch.clone());
        let mut encoder = make_encoder(&field, &rows, &options)?;
        for row in 0..batch.num_rows() {
            encoder.encode(row, out);
            out.push(b'\n');
        }
        Ok(())
    }

    /// Returns what stands between the date and the time, unless the format is none of the standards.
    fn separator(&self) -> Option<u8> {
        match self.timestamp_format {
            SQL_TIMESTAMP => Some(b' '),
            ISO_TIMESTAMP => Some(b'T'),
            _ => None,
        }
    }
}

impl EncoderFactory for JsonWriter {
    fn make_default_encoder<'a>(
        &self,
        field: &'a FieldRef,
        array: &'a dyn Array,
        options: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>, ArrowError> {
        let encoder = match array.data_type() {
            DataType::Binary => binaries(array.as_binary(), self.bytes),
            DataType::Float32 | DataType::Float64 => floats(field, array)?,
            DataType::Map(..) => maps(field, array.as_map(), options)?,
            _ => match (Numbers::of(array, self.separator()), Strings::of(array)) {
                (Some(values), _) => numbers(values, array, options)?,
                (_, Some(values)) => strings(values),
                (None, None) => return Ok(None),
            },
        };
        Ok(Some(NullableEncoder::new(encoder, array.nulls().cloned())))
    }
}

fn numbers<'a>(
    values: Numbers<'a>,
    array: &'a dyn Array,
    options: &'a EncoderOptions,
) -> Result<Box<dyn Encoder + 'a>, ArrowError> {
    let formats = FormatOptions::new()
        .with_timestamp_format(options.timestamp_format())
        .with_timestamp_tz_format(options.timestamp_tz_format());
    let formatter = ArrayFormatter::try_new(array, &formats)?;
    thalweg_plan::time_range::check(array)?;
    let write = move |row, out: &mut Vec<u8>| {
        if !values.write(row, out) {
            out.extend_from_slice(formatter.value(row).to_string().as_bytes());
        }
    };
    Ok(match array.data_type().is_temporal() {
        true => encoder(move |row, out| quoted(out, |out| write(row, out))),
        false => encoder(write),
    })
}

fn strings(values: Strings<'_>) -> Box<dyn Encoder + '_> {
    encoder(move |row, out| {
        let text = values.value(row);
        match has_any(text.as_bytes(), |byte| (byte < b' ') | (byte == b'"') | (byte == b'\\')) {
            true => serde_json::to_writer(out, text).expect("a string is always written to a vector"),
            false => quoted(out, |out| out.extend_from_slice(text.as_bytes())),
        }
    })
}

#[inline]
fn quoted(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    out.push(b'"');
    write(out);
    out.push(b'"');
}

fn binaries(array: &BinaryArray, encoding: BytesEncoding) -> Box<dyn Encoder + '_> {
    let mut text = String::new();
    encoder(move |row, out| {
        text.clear();
        encoding.encode(array.value(row), &mut text);
        quoted(out, |out| out.extend_from_slice(text.as_bytes()));
    })
}

/// Arrow would write NaN and the infinities as `null`.
fn floats<'a>(field: &'a FieldRef, array: &'a dyn Array) -> Result<Box<dyn Encoder + 'a>, ArrowError> {
    static PLAIN: LazyLock<EncoderOptions> = LazyLock::new(EncoderOptions::default);
    let mut finite = make_encoder(field, array, &PLAIN)?;
    let values = cast(array, &DataType::Float64)?.as_primitive::<Float64Type>().values().clone();
    Ok(encoder(move |row, out| match values[row] {
        value if value.is_finite() => finite.encode(row, out),
        f64::INFINITY => out.extend_from_slice(b"\"Infinity\""),
        f64::NEG_INFINITY => out.extend_from_slice(b"\"-Infinity\""),
        _ => out.extend_from_slice(b"\"NaN\""),
    }))
}

/// Arrow would drop the entries with a NULL value where NULL fields are omitted, and takes only string keys.
fn maps<'a>(
    field: &'a FieldRef,
    array: &'a MapArray,
    options: &'a EncoderOptions,
) -> Result<Box<dyn Encoder + 'a>, ArrowError> {
    if array.key_type().is_nested() {
        return Err(ArrowError::JsonError("the keys of a map cannot be rows, arrays or maps".to_owned()));
    }
    let mut keys = make_encoder(field, array.keys(), options)?;
    let mut values = make_encoder(field, array.values(), options)?;
    let offsets = array.value_offsets();
    Ok(encoder(move |row, out| {
        out.push(b'{');
        for (number, entry) in (offsets[row] as usize..offsets[row + 1] as usize).enumerate() {
            out.extend((number > 0).then_some(b','));
            let key_start = out.len();
            keys.encode(entry, out);
            if out[key_start] != b'"' {
                out.insert(key_start, b'"');
                out.push(b'"');
            }
            out.push(b':');
            match values.is_null(entry) {
                true => out.extend_from_slice(b"null"),
                false => values.encode(entry, out),
            }
        }
        out.push(b'}');
    }))
}

fn encoder<'a>(encode: impl FnMut(usize, &mut Vec<u8>) + 'a) -> Box<dyn Encoder + 'a> {
    struct FromFn<F>(F);

    impl<F: FnMut(usize, &mut Vec<u8>)> Encoder for FromFn<F> {
        fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
            self.0(row, out);
        }
    }
    Box::new(FromFn(encode))
}
