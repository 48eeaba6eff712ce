//! Converts between protobuf's wire format and the canonical JSON form of a message.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use serde_json::{Value, json};

use super::{
    Fields as _,
    schema::{self, Field, Label, Type},
};

/// A field's value before its type is known.
#[derive(Clone, Copy)]
enum Raw<'a> {
    Varint(u64),
    Double(f64),
    Bytes(&'a [u8]),
    Float,
}

/// Like proto2, skips unknown fields, unknown enum values and fields of the wrong wire type.
pub fn decode(message: &str, body: &[u8]) -> Option<Value> {
    let mut decoded = json!({});
    for (number, raw) in split(body)? {
        let Some(field) = schema::fields(message).iter().find(|field| field.number == number) else {
            continue;
        };
        if let (Label::Map, Raw::Bytes(entry)) = (field.label, raw) {
            let [(1, key), (2, value)] = split(entry)?[..] else { return None };
            decoded[field.name][decode_one("string", key)?.text()] = decode_one(field.type_name, value)?;
            continue;
        }
        match (decode_one(field.type_name, raw)?, field.label) {
            (Value::Null, _) => {}
            (value, Label::Repeated) => match &mut decoded[field.name] {
                Value::Array(items) => items.push(value),
                absent => *absent = json!([value]),
            },
            (value, _) => decoded[field.name] = value,
        }
    }
    Some(decoded)
}

fn split(mut body: &[u8]) -> Option<Vec<(u32, Raw<'_>)>> {
    let mut fields = Vec::new();
    while !body.is_empty() {
        let (number, wire_type) = decode_key(&mut body).ok()?;
        let raw = match wire_type {
            WireType::Varint => Raw::Varint(decode_varint(&mut body).ok()?),
            WireType::SixtyFourBit => Raw::Double(f64::from_le_bytes(body.split_off(..8)?.try_into().ok()?)),
            WireType::ThirtyTwoBit => body.split_off(..4).map(|_| Raw::Float)?,
            WireType::LengthDelimited => {
                let length = decode_varint(&mut body).ok()?;
                Raw::Bytes(body.split_off(..usize::try_from(length).ok()?)?)
            }
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        fields.push((number, raw));
    }
    Some(fields)
}

fn decode_one(type_name: &str, raw: Raw<'_>) -> Option<Value> {
    Some(match (raw, schema::find(type_name), type_name) {
        (Raw::Bytes(bytes), Some(Type::Message(_)), _) => decode(type_name, bytes)?,
        (Raw::Bytes(bytes), _, "string") => json!(String::from_utf8_lossy(bytes)),
        (Raw::Bytes(bytes), _, "bytes") => json!(BASE64_STANDARD.encode(bytes)),
        (Raw::Varint(number), Some(Type::Enum(values)), _) => {
            json!(values.iter().find(|value| u64::from(value.number) == number).map(|value| value.name))
        }
        (Raw::Varint(number), _, "bool") => json!(number != 0),
        (Raw::Varint(number), _, "int32" | "int64") => json!(number as i64),
        (Raw::Varint(number), _, "uint32" | "uint64") => json!(number),
        (Raw::Double(number), _, "double") if number.is_finite() => json!(number),
        (Raw::Double(number), _, "double") => json!(number.to_string().replace("inf", "Infinity")),
        _ => Value::Null,
    })
}

pub fn encode(message: &str, value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    for Field { name, number, label, type_name } in schema::fields(message) {
        match &value[name] {
            Value::Null => {}
            Value::Array(items) => {
                items.iter().for_each(|item| encode_one(*number, type_name, item, &mut out))
            }
            Value::Object(entries) if *label == Label::Map => {
                for (key, item) in entries {
                    let mut entry = Vec::new();
                    encode_bytes(1, key.as_bytes(), &mut entry);
                    encode_one(2, type_name, item, &mut entry);
                    encode_bytes(*number, &entry, &mut out);
                }
            }
            item => encode_one(*number, type_name, item, &mut out),
        }
    }
    out
}

fn encode_one(number: u32, type_name: &str, value: &Value, out: &mut Vec<u8>) {
    let varint = match (schema::find(type_name), type_name) {
        (Some(Type::Message(_)), _) => return encode_bytes(number, &encode(type_name, value), out),
        (_, "string") => return encode_bytes(number, value.text().as_bytes(), out),
        (_, "bytes") => {
            return encode_bytes(number, &BASE64_STANDARD.decode(value.text()).unwrap_or_default(), out);
        }
        (_, "double") => {
            encode_key(number, WireType::SixtyFourBit, out);
            let double = value.as_f64().or_else(|| value.text().parse().ok());
            return out.extend(double.unwrap_or_default().to_le_bytes());
        }
        (Some(Type::Enum(values)), _) => {
            values.iter().find(|known| value == known.name).map(|known| known.number.into())
        }
        (_, "bool") => value.as_bool().map(u64::from),
        _ => value.as_u64().or_else(|| value.as_i64().map(|signed| signed as u64)),
    };
    encode_key(number, WireType::Varint, out);
    encode_varint(varint.unwrap_or_default(), out);
}

fn encode_bytes(number: u32, bytes: &[u8], out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend(bytes);
}
