//! Encodes the values of results that Arrow's JSON writer would lose or refuse.

use std::sync::LazyLock;

use arrow::{
    array::{Array, AsArray as _, MapArray},
    compute::cast,
    compute::{CastOptions, cast_with_options},
    datatypes::{DataType, FieldRef, Float64Type},
    error::ArrowError,
    json::{
        Encoder, EncoderFactory, EncoderOptions,
        writer::{NullableEncoder, make_encoder},
    },
    util::display::FormatOptions,
};

/// Writes NaN and the infinities as strings instead of `null`, and the keys of any map as strings.
#[derive(Debug)]
pub struct ResultEncoders;

impl EncoderFactory for ResultEncoders {
    fn make_default_encoder<'a>(
        &self,
        field: &'a FieldRef,
        array: &'a dyn Array,
        options: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>, ArrowError> {
        Ok(match array.data_type() {
            DataType::Float32 | DataType::Float64 => Some(floats(field, array)?),
            DataType::Map(..) => Some(maps(field, array.as_map(), options)?),
            DataType::Date32 | DataType::Timestamp(..) => Some(times(field, array, options)?),
            _ => None,
        })
    }
}

/// Formats the values in advance, because Arrow's encoder would write the text of an error as the value.
fn times<'a>(
    field: &FieldRef,
    array: &dyn Array,
    options: &EncoderOptions,
) -> Result<NullableEncoder<'a>, ArrowError> {
    let format_options = FormatOptions::new()
        .with_timestamp_format(options.timestamp_format())
        .with_timestamp_tz_format(options.timestamp_tz_format());
    let texts = cast_with_options(array, &DataType::Utf8, &CastOptions { safe: false, format_options });
    let texts = texts.map_err(|_| {
        let name = field.name();
        ArrowError::JsonError(format!(
            "`{name}` has a year that is out of range for text; filter such rows out"
        ))
    })?;
    let texts = texts.as_string::<i32>().clone();
    Ok(encoder(array, move |row, out| push_string(texts.value(row), out)))
}

/// Makes the encoder of `array` from a function that appends the value of a row that is not NULL.
pub fn encoder<'a>(array: &dyn Array, encode: impl FnMut(usize, &mut Vec<u8>) + 'a) -> NullableEncoder<'a> {
    struct FromFn<F>(F);

    impl<F: FnMut(usize, &mut Vec<u8>)> Encoder for FromFn<F> {
        fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
            self.0(row, out);
        }
    }
    NullableEncoder::new(Box::new(FromFn(encode)), array.nulls().cloned())
}

/// Appends `text` as a JSON string.
pub fn push_string(text: &str, out: &mut Vec<u8>) {
    serde_json::to_writer(out, text).expect("a string is always written to a vector");
}

fn floats<'a>(field: &'a FieldRef, array: &'a dyn Array) -> Result<NullableEncoder<'a>, ArrowError> {
    static PLAIN: LazyLock<EncoderOptions> = LazyLock::new(EncoderOptions::default);
    let mut finite = make_encoder(field, array, &PLAIN)?;
    let values = cast(array, &DataType::Float64)?.as_primitive::<Float64Type>().values().clone();
    Ok(encoder(array, move |row, out| match values[row] {
        value if value.is_finite() => finite.encode(row, out),
        f64::INFINITY => push_string("Infinity", out),
        f64::NEG_INFINITY => push_string("-Infinity", out),
        _ => push_string("NaN", out),
    }))
}

fn maps<'a>(
    field: &'a FieldRef,
    array: &'a MapArray,
    options: &'a EncoderOptions,
) -> Result<NullableEncoder<'a>, ArrowError> {
    let mut keys = make_encoder(field, array.keys(), options)?;
    let mut values = make_encoder(field, array.values(), options)?;
    let (offsets, mut key) = (array.value_offsets(), Vec::new());
    Ok(encoder(array, move |row, out| {
        out.push(b'{');
        for (number, entry) in (offsets[row] as usize..offsets[row + 1] as usize).enumerate() {
            out.extend((number > 0).then_some(b','));
            key.clear();
            keys.encode(entry, &mut key);
            match key.first() {
                Some(b'"') => out.extend_from_slice(&key),
                _ => push_string(&String::from_utf8_lossy(&key), out),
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
