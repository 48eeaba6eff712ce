//! A JSON value that borrows from the parsed text. Numbers keep their original digits.

use std::borrow::Cow;

use crate::{
    functions::numerals::{UPPER_HEX, push_hex},
    lanes::Lanes,
};

/// A parsed JSON value.
#[derive(Debug, Clone, PartialEq)]
pub enum Json<'a> {
    Null,
    Bool(bool),
    /// The original text of a number.
    Number(Cow<'a, str>),
    /// A string with its escapes decoded.
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    /// The members in input order. A lookup of a duplicate name finds the last one.
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
}

impl<'a> Json<'a> {
    /// Returns whether the value is neither an object nor an array.
    pub fn is_scalar(&self) -> bool {
        !matches!(self, Json::Array(_) | Json::Object(_))
    }

    /// Returns the value of a number.
    pub fn as_f64(&self) -> Option<f64> {
        if let Json::Number(digits) = self { digits.parse().ok() } else { None }
    }

    /// Returns the elements of an array.
    pub fn items(&self) -> Option<&[Json<'a>]> {
        if let Json::Array(items) = self { Some(items) } else { None }
    }

    /// Converts an index into an array, which counts from the end if it is negative, to a position.
    pub fn position(&self, index: i64) -> Option<usize> {
        usize::try_from(if index < 0 { self.items()?.len() as i64 + index } else { index }).ok()
    }

    /// Returns an array's element at the [position](Self::position) of `index`.
    pub fn item(&self, index: i64) -> Option<&Json<'a>> {
        self.items()?.get(self.position(index)?)
    }

    /// Returns the value of an object's member.
    pub fn member(&self, key: &str) -> Option<&Json<'a>> {
        let Json::Object(members) = self else { return None };
        members.iter().rfind(|(name, _)| name == key).map(|(_, value)| value)
    }

    /// Returns the elements of an array, or the values of an object's members.
    pub fn children(&self) -> impl Iterator<Item = &Json<'a>> {
        let members = if let Json::Object(members) = self { &members[..] } else { &[] };
        self.items().unwrap_or_default().iter().chain(members.iter().map(|(_, value)| value))
    }

    /// Appends the value as compact JSON, with object members sorted by name. The last duplicate wins.
    pub fn write(&self, out: &mut String) {
        match self {
            Json::Null => out.push_str("null"),
            Json::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Json::Number(digits) => write_number(digits, out),
            Json::String(text) => write_string(text, out),
            Json::Array(items) => {
                out.push('[');
                for (index, item) in items.iter().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    item.write(out);
                }
                out.push(']');
            }
            Json::Object(members) => {
                let mut sorted: Vec<_> = members.iter().rev().collect();
                sorted.sort_by(|(a, _), (b, _)| a.cmp(b));
                sorted.dedup_by(|(a, _), (b, _)| a == b);
                out.push('{');
                for (index, (name, value)) in sorted.into_iter().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    write_string(name, out);
                    out.push(':');
                    value.write(out);
                }
                out.push('}');
            }
        }
    }

    /// Appends a string without quotes or escapes, and any other value as JSON.
    pub fn write_text(&self, out: &mut String) {
        match self {
            Json::String(text) => out.push_str(text),
            other => other.write(out),
        }
    }
}

/// Appends a number, formatting its exponent like Java's `BigDecimal`.
fn write_number(digits: &str, out: &mut String) {
    match digits.bytes().position(|byte| byte.eq_ignore_ascii_case(&b'e')).map(|at| digits.split_at(at)) {
        Some((mantissa, exponent)) => {
            let exponent = exponent[1..].trim_start_matches('+');
            out.push_str(mantissa);
            out.push_str(if exponent.starts_with('-') { "E" } else { "E+" });
            out.push_str(exponent);
        }
        None => out.push_str(digits),
    }
}

/// Appends `text` as a quoted and escaped JSON string.
pub fn write_string(text: &str, out: &mut String) {
    out.push('"');
    let mut rest = text;
    while let Some(at) = find_special(rest) {
        out.push_str(&rest[..at]);
        match rest.as_bytes()[at] {
            b'"' => out.push_str("\\\""),
            b'\\' => out.push_str("\\\\"),
            b'\n' => out.push_str("\\n"),
            b'\r' => out.push_str("\\r"),
            b'\t' => out.push_str("\\t"),
            0x8 => out.push_str("\\b"),
            0xC => out.push_str("\\f"),
            control => {
                out.push_str("\\u00");
                push_hex(&[control], UPPER_HEX, out);
            }
        }
        rest = &rest[at + 1..];
    }
    out.push_str(rest);
    out.push('"');
}

/// Finds the first byte that a JSON string must escape.
#[inline]
pub fn find_special(text: &str) -> Option<usize> {
    let (chunks, rest) = text.as_bytes().as_chunks::<{ Lanes::BYTES }>();
    for (index, chunk) in chunks.iter().enumerate() {
        let lanes = Lanes::of(chunk);
        let found = lanes.between(0, b' ' - 1) | lanes.equal(b'"') | lanes.equal(b'\\');
        if found != 0 {
            return Some(index * Lanes::BYTES + found.trailing_zeros() as usize);
        }
    }
    let at = rest.iter().position(|byte| matches!(byte, ..b' ' | b'"' | b'\\'))?;
    Some(text.len() - rest.len() + at)
}
