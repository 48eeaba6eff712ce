//! How `BYTES` values are spelled in CSV and JSON.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use thalweg_connector_core::options::{TableOptions, ValueType};

/// The values of the option `<format>.bytes-encoding`.
pub const ENCODINGS: ValueType = ValueType::OneOf(&["base64", "hex"]);

const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";

/// The option `<format>.bytes-encoding`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BytesEncoding {
    /// What Flink reads and writes.
    Base64,
    /// What earlier releases wrote.
    Hex,
}

impl BytesEncoding {
    /// Reads the option of the format named `format`.
    pub fn of(options: TableOptions<'_>, format: &str) -> Self {
        Self::chosen(options, format).unwrap_or(Self::Base64)
    }

    /// Like [`Self::of`], but returns `None` if the option is unset.
    pub fn chosen(options: TableOptions<'_>, format: &str) -> Option<Self> {
        let name = options.text(&format!("{format}.bytes-encoding"))?;
        Some(if name.eq_ignore_ascii_case("hex") { Self::Hex } else { Self::Base64 })
    }

    /// Appends the text of `bytes`.
    pub fn encode(self, bytes: &[u8], text: &mut String) {
        match self {
            Self::Base64 => BASE64.encode_string(bytes, text),
            Self::Hex => {
                let nibbles = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
                text.extend(nibbles.map(|nibble| char::from(HEX_DIGITS[usize::from(nibble)])));
            }
        }
    }

    /// Returns the bytes that `text` spells, or `None` if it is not in this encoding.
    pub fn decode(self, text: &str) -> Option<Vec<u8>> {
        let nibble = |digit: &u8| char::from(*digit).to_digit(16).map(|nibble| nibble as u8);
        let byte = |pair: &[u8]| Some(nibble(&pair[0])? << 4 | nibble(pair.get(1)?)?);
        match self {
            // MIME encoders break long values into lines.
            Self::Base64 => {
                BASE64.decode(text).or_else(|_| BASE64.decode(text.replace(['\r', '\n'], ""))).ok()
            }
            Self::Hex => text.as_bytes().chunks(2).map(byte).collect(),
        }
    }
}
