//! Encodes the values of results that Arrow's JSON writer would lose or refuse.

use std::sync::LazyLock;

use arrow::{
    array::{Array, AsArray as _, Int64Array, MapArray},
    compute::{cast, max, min},
    datatypes::{DataType, FieldRef, Float64Type, Int64Type},
    error::ArrowError,
    json::{
        Encoder, EncoderFactory, EncoderOptions,
        writer::{NullableEncoder, make_encoder},
    },
    util::display::{ArrayFormatter, FormatOptions},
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
        check_time_range(array)?;
        Ok(match array.data_type() {
            DataType::Float32 | DataType::Float64 => Some(floats(field, array)?),
            DataType::Map(..) => Some(maps(field, array.as_map(), options)?),
            _ => None,
        })
    }
}

/// Fails for a date or timestamp in whose place Arrow would print the text of an error.
pub fn check_time_range(array: &dyn Array) -> Result<(), ArrowError> {
    if !matches!(array.data_type(), DataType::Date32 | DataType::Timestamp(..)) {
        return Ok(());
    }
    let ticks = cast(array, &DataType::Int64)?;
    let ticks = ticks.as_primitive::<Int64Type>();
    let extremes = cast(&Int64Array::from(vec![min(ticks), max(ticks)]), array.data_type())?;
    let options = FormatOptions::new();
    let formatter = ArrayFormatter::try_new(&extremes, &options)?;
    if (0..2).all(|row| formatter.value(row).try_to_string().is_ok()) {
        return Ok(());
    }
    Err(ArrowError::InvalidArgumentError(
        "a date or timestamp is out of the range that has a text, about 262,000 years; filter such rows out"
            .to_owned(),
    ))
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
