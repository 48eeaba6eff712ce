//! What becomes of CSV and JSON values that do not fit their column: an error, or NULL.

use arrow::datatypes::DataType;

use crate::{inferred, schema::type_text};

/// A message shows this many characters of a value.
const SHOWN_CHARS: usize = 80;
/// A quarter of the characters of base64 are hexadecimal digits, so this many in a row are no accident.
const CERTAIN_HEX_DIGITS: usize = 24;
/// No more unknown fields are remembered, as some objects have data for keys.
const UNKNOWN_FIELDS_MAX: usize = 64;

/// Applies `ignore-parse-errors` to single values.
#[derive(Debug, Default)]
pub struct BadValues {
    pub are_null: bool,
    /// Whether the columns were [inferred](crate::inferred), so that a value which its type changes is bad.
    pub are_inferred: bool,
    /// The fields that inferred columns lack.
    pub unknown_fields: Vec<String>,
    warned_of_null: bool,
    warned_of_fraction: bool,
    warned_of_hex: bool,
}

impl BadValues {
    pub fn new(ignore_parse_errors: bool) -> Self {
        Self { are_null: ignore_parse_errors, ..Self::default() }
    }

    /// Returns `Ok` if the value is to be read as NULL, and logs the first such value.
    #[cold]
    pub fn tolerate(&mut self, column: &str, data_type: &DataType, text: &str) -> Result<(), String> {
        let reason = || {
            let (wanted, hint) = (type_text(data_type), hint(data_type, text));
            let hint = if self.are_inferred { inferred::HINT } else { hint };
            format!("column `{column}`: '{}' is not a value of {wanted}{hint}", shortened(text))
        };
        if !self.are_null {
            return Err(reason());
        }
        if !std::mem::replace(&mut self.warned_of_null, true) {
            tracing::warn!(first = reason(), "reading bad values as NULL, as `ignore-parse-errors` says");
        }
        Ok(())
    }

    /// Returns whether the column's type was inferred, and would lose a part of the value.
    #[inline]
    pub fn would_lose(&self, data_type: &DataType, text: &str) -> bool {
        self.are_inferred && inferred::would_lose(data_type, text.as_bytes())
    }

    /// Remembers a field that no column has, if the columns were inferred.
    #[inline]
    pub fn note_unknown(&mut self, name: &str) {
        if self.are_inferred
            && self.unknown_fields.len() < UNKNOWN_FIELDS_MAX
            && !self.unknown_fields.iter().any(|known| known == name)
        {
            self.unknown_fields.push(name.to_owned());
        }
    }

    /// Returns whether a `BYTES` value is plainly hexadecimal, as earlier releases wrote it, although it may
    /// be valid base64 too. Logs the first value that is too short to tell.
    pub fn is_hex(&mut self, column: &str, text: &str) -> bool {
        if text.is_empty() || !text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
            return false;
        }
        let is_certain = text.len() >= CERTAIN_HEX_DIGITS || !text.len().is_multiple_of(4);
        if !is_certain && !std::mem::replace(&mut self.warned_of_hex, true) {
            tracing::warn!(
                "column `{column}`: '{text}' is read as base64, but looks hexadecimal; set the format's \
                 option `bytes-encoding` to `hex` or `base64`"
            );
        }
        is_certain
    }

    /// Returns what an integer column keeps of a JSON number. Flink drops the fraction. The first loss is
    /// logged.
    pub fn whole_part(&mut self, column: &str, number: &str) -> Option<String> {
        let value: f64 = number.parse().ok()?;
        if value.fract().abs() > 0.0 && !std::mem::replace(&mut self.warned_of_fraction, true) {
            tracing::warn!(
                "column `{column}` drops the fraction of {number}; declare it as DOUBLE to keep it"
            );
        }
        match number.contains(['e', 'E']) {
            true => Some(format!("{:.0}", value.trunc())),
            false => number.split_once('.').map(|(whole, _)| whole.to_owned()),
        }
    }
}

fn hint(data_type: &DataType, text: &str) -> &'static str {
    match data_type {
        DataType::Binary => " (the format's option `bytes-encoding` chooses between `base64` and `hex`)",
        _ if data_type.is_temporal() && text.parse::<f64>().is_ok() => {
            " (a number has no unit: declare it as a number, and convert it with `TO_TIMESTAMP_LTZ`)"
        }
        _ => "",
    }
}

/// Returns the start of `text`, for a message.
pub fn shortened(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

/// Returns the reason why a row without a value for a `NOT NULL` column is malformed.
pub fn no_value(column: &str) -> String {
    format!("column `{column}` is NOT NULL, but has no value")
}

/// Checks that records are UTF-8.
pub fn utf8(bytes: &[u8]) -> Result<&str, String> {
    simdutf8::compat::from_utf8(bytes).map_err(|error| {
        format!("the text is not UTF-8: it has the byte {:#04x}", bytes[error.valid_up_to()])
    })
}
