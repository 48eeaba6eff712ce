//! Writes rows as JSON lines from which Flink reads the same values.
//!
//! Arrow's writer does the work, except for bytes, numbers that are not finite, and maps.

use std::sync::{Arc, LazyLock};

use arrow::{
    array::{Array, AsArray as _, BinaryArray, MapArray, RecordBatch},
    compute::cast,
    datatypes::{DataType, FieldRef, Float64Type},
    error::ArrowError,
    json::{
        Encoder, EncoderFactory, EncoderOptions, WriterBuilder,
        writer::{LineDelimited, NullableEncoder, make_encoder},
    },
};

use crate::{format::bytes_text::BytesEncoding, options::TableOptions};

/// Returns the chrono format that the option `name` selects: `SQL` (the default) or `ISO-8601`.
pub fn timestamp_format(options: TableOptions<'_>, name: &str) -> &'static str {
    let standard = options.text(name).unwrap_or("SQL");
    if standard.eq_ignore_ascii_case("SQL") { "%Y-%m-%d %H:%M:%S%.f" } else { "%Y-%m-%dT%H:%M:%S%.f" }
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
        let mut writer = WriterBuilder::new()
            .with_explicit_nulls(self.explicit_nulls)
            .with_timestamp_format(self.timestamp_format.to_owned())
            .with_timestamp_tz_format(format!("{}Z", self.timestamp_format))
            .with_encoder_factory(Arc::new(*self))
            .build::<_, LineDelimited>(out);
        writer.write(batch)?;
        writer.finish()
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
            _ => return Ok(None),
        };
        Ok(Some(NullableEncoder::new(encoder, array.nulls().cloned())))
    }
}

fn binaries(array: &BinaryArray, encoding: BytesEncoding) -> Box<dyn Encoder + '_> {
    let mut text = String::new();
    encoder(move |row, out| {
        text.clear();
        encoding.encode(array.value(row), &mut text);
        out.push(b'"');
        out.extend_from_slice(text.as_bytes());
        out.push(b'"');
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
