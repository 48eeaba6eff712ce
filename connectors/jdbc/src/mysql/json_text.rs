//! Writes MySQL's binary JSON, which a binlog has, as the text that a query returns.

use std::{fmt::Write as _, io};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use mysql_async::{
    binlog::jsonb::{JsonDom, JsonNumber, JsonScalar, ObjectKey, OpaqueValue, Value},
    consts::ColumnType,
};

/// The server's own limit.
const DEPTH_MAX: usize = 100;
/// A stored byte gives at most the six characters of `\u0001`, unless elements share their bytes.
const EXPANSION_MAX: usize = 8;

/// Returns the text of a value that takes `stored_bytes` in the log.
pub fn of(value: &Value<'_>, stored_bytes: usize) -> io::Result<String> {
    let mut text = String::new();
    push(&mut text, value, 0, stored_bytes * EXPANSION_MAX)?;
    Ok(text)
}

fn push(out: &mut String, value: &Value<'_>, depth: usize, bytes_max: usize) -> io::Result<()> {
    if depth > DEPTH_MAX || out.len() > bytes_max {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut nested = |brackets, members: &mut dyn Iterator<Item = Member<'_>>| {
        push_all(out, brackets, members, depth + 1, bytes_max)
    };
    let _ = match value {
        Value::Null => write!(out, "null"),
        Value::Bool(value) => write!(out, "{value}"),
        Value::I16(number) => write!(out, "{number}"),
        Value::U16(number) => write!(out, "{number}"),
        Value::I32(number) => write!(out, "{number}"),
        Value::U32(number) => write!(out, "{number}"),
        Value::I64(number) => write!(out, "{number}"),
        Value::U64(number) => write!(out, "{number}"),
        Value::F64(number) if !number.is_finite() => return Err(io::ErrorKind::InvalidData.into()),
        Value::F64(number) => write!(out, "{}", double(*number)),
        Value::String(text) => write!(out, "{}", quoted(&text.str())),
        Value::SmallArray(array) => return nested("[]", &mut array.iter().map(|value| Ok((None, value?)))),
        Value::LargeArray(array) => return nested("[]", &mut array.iter().map(|value| Ok((None, value?)))),
        Value::SmallObject(object) => return nested("{}", &mut object.iter().map(with_key)),
        Value::LargeObject(object) => return nested("{}", &mut object.iter().map(with_key)),
        Value::Opaque(opaque) => write!(out, "{}", opaque_text(opaque)?),
    };
    Ok(())
}

type Member<'a> = io::Result<(Option<ObjectKey<'a>>, Value<'a>)>;

fn with_key<'a>(member: io::Result<(ObjectKey<'a>, Value<'a>)>) -> Member<'a> {
    member.map(|(key, value)| (Some(key), value))
}

fn push_all<'a>(
    out: &mut String,
    brackets: &str,
    members: impl Iterator<Item = Member<'a>>,
    depth: usize,
    bytes_max: usize,
) -> io::Result<()> {
    out.push_str(&brackets[..1]);
    for (position, member) in members.enumerate() {
        let (key, value) = member?;
        out.push_str(if position > 0 { ", " } else { "" });
        out.extend(key.map(|key| quoted(&key.value()) + ": "));
        push(out, &value, depth, bytes_max)?;
    }
    out.push_str(&brackets[1..]);
    Ok(())
}

/// `serde_json` escapes the same characters in the same way.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The server writes an exponent below 1e-15, and from 1e15 on unless the number has a fraction.
fn double(number: f64) -> String {
    let plain = number.to_string();
    let is_fixed = number == 0.0 || (number.abs() >= 1e-15 && (number.abs() < 1e15 || plain.contains('.')));
    match (is_fixed, plain.contains('.')) {
        (true, true) => plain,
        (true, false) => plain + ".0",
        (false, _) => format!("{number:e}"),
    }
}

fn opaque_text(opaque: &OpaqueValue<'_>) -> io::Result<String> {
    Ok(match Value::Opaque(opaque.clone()).parse()? {
        JsonDom::Scalar(JsonScalar::Number(JsonNumber::Decimal(decimal))) => {
            without_leading_zeros(&decimal.to_string()).ok_or(io::ErrorKind::InvalidData)?
        }
        JsonDom::Scalar(JsonScalar::DateTime(time)) if opaque.value_type() == ColumnType::MYSQL_TYPE_DATE => {
            format!("\"{time}\"")
        }
        JsonDom::Scalar(JsonScalar::DateTime(time)) => format!("\"{time:.6}\""),
        _ => {
            let encoded = BASE64_STANDARD.encode(opaque.data_raw());
            let lines = Vec::from_iter(encoded.as_bytes().chunks(76).map(String::from_utf8_lossy));
            format!("\"base64:type{}:{}\"", opaque.value_type() as u8, lines.join("\\n"))
        }
    })
}

/// `mysql_common` writes a decimal with up to as many whole digits as its type has. For a damaged one it may
/// write signs among them, which gives `None`.
pub fn without_leading_zeros(decimal: &str) -> Option<String> {
    let sign = if decimal.starts_with('-') { "-" } else { "" };
    let digits = decimal[sign.len()..].trim_start_matches('0');
    let zero = if digits.is_empty() || digits.starts_with('.') { "0" } else { "" };
    (!digits.contains('-')).then(|| format!("{sign}{zero}{digits}"))
}

#[cfg(test)]
mod tests {
    use mysql_common::io::ParseBuf;

    use super::*;

    /// Returns the text of nested arrays, whose `elements` all point to the same inner array.
    fn nested(levels: usize, elements: u8) -> Option<String> {
        let header_bytes = 4 + 3 * elements;
        let mut stored = vec![0, 0, 4, 0];
        for _ in 1..levels {
            let size = (stored.len() as u16 + u16::from(header_bytes)).to_le_bytes();
            let entries = [2, header_bytes, 0].repeat(elements.into());
            stored = [&[elements, 0], &size[..], &entries, &stored].concat();
        }
        stored.insert(0, 2);
        of(&ParseBuf(&stored).parse(()).unwrap(), stored.len()).ok()
    }

    #[test]
    fn depth_and_size_are_limited() {
        assert_eq!(nested(100, 1), Some("[".repeat(100) + &"]".repeat(100)));
        assert_eq!(nested(9_000, 1), None);
        assert_eq!(nested(60, 2), None);
    }
}
