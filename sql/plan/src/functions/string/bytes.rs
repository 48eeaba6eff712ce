//! Encoding functions: Base64, character sets, character codes, and binary and hexadecimal notation.

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, Int32Type},
};
use base64::{
    Engine,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig, general_purpose::STANDARD},
};
use datafusion::common::{Result, exec_datafusion_err, exec_err, plan_err};

use crate::functions::{
    argument::{Call, Kind, binaries, numbers, texts},
    characters::push_lossy,
    numerals::{UPPER_HEX, push_bits, push_hex},
    prepared::Prepared,
};

/// Accepts missing padding, like Java's basic Base64 decoder.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Implements the SQL function `TO_BASE64(string)`.
pub fn to_base64(call: &Call) -> Result<ArrayRef> {
    let bytes = call.bytes(0)?;
    let mut digits = Vec::new();
    texts(call.rows, |row, out| {
        let Some(bytes) = bytes.get(row) else { return Ok(None) };
        digits.resize(bytes.len().div_ceil(3) * 4, 0);
        STANDARD.encode_slice(bytes, &mut digits).expect("three bytes take four digits");
        push_lossy(&digits, out);
        Ok(Some(()))
    })
}

/// Implements the SQL function `FROM_BASE64(string)`.
pub fn from_base64(call: &Call) -> Result<ArrayRef> {
    let (text, mut bytes) = (call.text(0)?, Vec::new());
    texts(call.rows, |row, out| {
        let Some(text) = text.get(row) else { return Ok(None) };
        bytes.clear();
        let decoded = LENIENT.decode_vec(text, &mut bytes);
        decoded.map_err(|error| exec_datafusion_err!("FROM_BASE64 cannot decode '{text}': {error}"))?;
        push_lossy(&bytes, out);
        Ok(Some(()))
    })
}

/// Implements the SQL function `ASCII(string)`.
pub fn ascii(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    numbers::<Int32Type>(call.rows, |row| {
        Ok(text.get(row).map(|text| text.bytes().next().map_or(0, |byte| i32::from(byte as i8))))
    })
}

/// Implements the SQL function `CHR(integer)`.
pub fn chr(call: &Call) -> Result<ArrayRef> {
    let codes = call.integers(0)?;
    texts(call.rows, |row, out| {
        Ok(codes.get(row).map(|code| {
            if code >= 0 {
                out.push(char::from((code & 0xFF) as u8));
            }
        }))
    })
}

/// Implements the SQL function `ENCODE(string, charset)`.
pub fn encode(call: &Call) -> Result<ArrayRef> {
    let (text, mut charsets) = (call.text(0)?, Prepared::new(call.text(1)?));
    binaries(call.rows, |row, out| {
        let Some(text) = text.get(row) else { return Ok(None) };
        let Some(charset) = charsets.try_get(row, Charset::named)? else { return Ok(None) };
        match charset {
            Charset::Ascii => out.extend(text.chars().map(|c| if c.is_ascii() { c as u8 } else { b'?' })),
            Charset::Latin1 => out.extend(text.chars().map(|c| u8::try_from(c).unwrap_or(b'?'))),
            Charset::Utf8 => out.extend_from_slice(text.as_bytes()),
            Charset::Utf16Le => out.extend(text.encode_utf16().flat_map(u16::to_le_bytes)),
            Charset::Utf16Be => out.extend(text.encode_utf16().flat_map(u16::to_be_bytes)),
            Charset::Utf16 => {
                out.extend([0xFE, 0xFF]);
                out.extend(text.encode_utf16().flat_map(u16::to_be_bytes));
            }
        }
        Ok(Some(()))
    })
}

/// Implements `DECODE(binary, charset)`. Malformed input becomes U+FFFD.
pub fn decode(call: &Call) -> Result<ArrayRef> {
    let (bytes, mut charsets) = (call.bytes(0)?, Prepared::new(call.text(1)?));
    texts(call.rows, |row, out| {
        let Some(bytes) = bytes.get(row) else { return Ok(None) };
        let Some(charset) = charsets.try_get(row, Charset::named)? else { return Ok(None) };
        match charset {
            Charset::Ascii => {
                out.extend(bytes.iter().map(|b| if b.is_ascii() { char::from(*b) } else { '\u{FFFD}' }))
            }
            Charset::Latin1 => out.extend(bytes.iter().map(|b| char::from(*b))),
            Charset::Utf8 => push_lossy(bytes, out),
            Charset::Utf16Le => utf16(bytes, u16::from_le_bytes, out),
            Charset::Utf16Be => utf16(bytes, u16::from_be_bytes, out),
            Charset::Utf16 => match bytes {
                [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes, out),
                [0xFE, 0xFF, rest @ ..] | rest => utf16(rest, u16::from_be_bytes, out),
            },
        }
        Ok(Some(()))
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16, out: &mut String) {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units = pairs.iter().map(|pair| unit(*pair));
    out.extend(char::decode_utf16(units).map(|character| character.unwrap_or(char::REPLACEMENT_CHARACTER)));
    if !rest.is_empty() {
        out.push(char::REPLACEMENT_CHARACTER);
    }
}

/// The character sets that every JVM supports.
enum Charset {
    Ascii,
    Latin1,
    Utf8,
    Utf16,
    Utf16Le,
    Utf16Be,
}

impl Charset {
    fn named(name: &str) -> Result<Self> {
        Ok(match name.to_ascii_uppercase().as_str() {
            "US-ASCII" | "ASCII" => Charset::Ascii,
            "ISO-8859-1" | "LATIN1" => Charset::Latin1,
            "UTF-8" | "UTF8" => Charset::Utf8,
            "UTF-16" => Charset::Utf16,
            "UTF-16LE" => Charset::Utf16Le,
            "UTF-16BE" => Charset::Utf16Be,
            _ => {
                return exec_err!(
                    "unknown character set `{name}`; use one of US-ASCII, ISO-8859-1, UTF-8, UTF-16, UTF-16LE, UTF-16BE"
                );
            }
        })
    }
}

/// Implements the SQL function `BIN(integer)`.
pub fn bin(call: &Call) -> Result<ArrayRef> {
    let values = call.integers(0)?;
    texts(call.rows, |row, out| {
        Ok(values.get(row).map(|value| push_bits::<1>(value.cast_unsigned(), UPPER_HEX, out)))
    })
}

/// Coerces the argument of [`hex`], which is a string, a binary value or an integer.
pub fn hex_argument(given: &[DataType]) -> Result<Vec<DataType>> {
    let [given] = given else { return plan_err!("one argument") };
    let kinds = [Kind::TextOrBytes, Kind::Integer];
    match kinds.iter().find_map(|kind| kind.coerce(given)) {
        Some(coerced) => Ok(vec![coerced]),
        None => plan_err!("a number or text"),
    }
}

/// Implements the SQL function `HEX(integer | string)`.
pub fn hex(call: &Call) -> Result<ArrayRef> {
    if call.arguments[0].data_type().is_integer() {
        let values = call.integers(0)?;
        return texts(call.rows, |row, out| {
            Ok(values.get(row).map(|value| push_bits::<4>(value.cast_unsigned(), UPPER_HEX, out)))
        });
    }
    let bytes = call.bytes(0)?;
    texts(call.rows, |row, out| Ok(bytes.get(row).map(|bytes| push_hex(bytes, UPPER_HEX, out))))
}

/// Implements `UNHEX(string)`. If the number of digits is odd, the first digit forms a byte by itself.
pub fn unhex(call: &Call) -> Result<ArrayRef> {
    const MALFORMED: u8 = 16;
    let text = call.text(0)?;
    let values: [u8; 256] = std::array::from_fn(|byte| {
        char::from(byte as u8).to_digit(16).map_or(MALFORMED, |value| value as u8)
    });
    binaries(call.rows, |row, out| {
        let Some(text) = text.get(row) else { return Ok(None) };
        let mut all = 0;
        let mut value = |digit: &u8| {
            all |= values[usize::from(*digit)];
            values[usize::from(*digit)]
        };
        let (first, pairs) = text.as_bytes().as_rchunks();
        out.extend(first.iter().map(&mut value));
        out.extend(pairs.iter().map(|[high, low]| value(high) << 4 | value(low)));
        Ok((all < MALFORMED).then_some(()))
    })
}
