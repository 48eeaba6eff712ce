//! How one field of a message is written and read, in protobuf and in Mesos's JSON.
//!
//! The Rust type says what the `.proto` file says: `T` is required, `Option<T>` optional, `Vec<T>` repeated.
//! A required field that is absent reads as its default.

use std::fmt;

use base64::{Engine, prelude::BASE64_STANDARD};
use prost::encoding::{self, DecodeContext, WireType};
use serde_json::Value as Json;

/// The rest of a protobuf message, after the key of a field.
pub(crate) struct Input<'a, B> {
    pub buffer: &'a mut B,
    pub wire_type: WireType,
    pub context: DecodeContext,
}

/// A scalar, an enum or a message.
pub(crate) trait Value: Default {
    fn write(&self, number: u32, out: &mut impl bytes::BufMut);
    fn length(&self, number: u32) -> usize;
    fn read(&mut self, input: Input<impl bytes::Buf>) -> Result<(), prost::DecodeError>;
    fn to_json(&self) -> Json;
    /// The error says what was expected, and where.
    fn from_json(json: &Json) -> Result<Self, String>;
}

/// None, one or many values under one field number.
pub(crate) trait Field: Default {
    type Value: Value;

    fn values(&self) -> &[Self::Value];
    /// Returns where the next value from the wire goes.
    fn slot(&mut self) -> &mut Self::Value;
    fn field_to_json(&self) -> Option<Json> {
        self.values().first().map(Value::to_json)
    }
    fn field_from_json(json: &Json) -> Result<Self, String> {
        let mut field = Self::default();
        *field.slot() = Value::from_json(json)?;
        Ok(field)
    }
}

impl<T: Value> Field for T {
    type Value = T;

    fn values(&self) -> &[T] {
        std::slice::from_ref(self)
    }

    fn slot(&mut self) -> &mut T {
        self
    }
}

impl<T: Value> Field for Option<T> {
    type Value = T;

    fn values(&self) -> &[T] {
        self.as_slice()
    }

    fn slot(&mut self) -> &mut T {
        self.get_or_insert_default()
    }
}

impl<T: Value> Field for Vec<T> {
    type Value = T;

    fn values(&self) -> &[T] {
        self
    }

    fn slot(&mut self) -> &mut T {
        self.push_mut(T::default())
    }

    fn field_to_json(&self) -> Option<Json> {
        (!self.is_empty()).then(|| self.iter().map(T::to_json).collect())
    }

    fn field_from_json(json: &Json) -> Result<Self, String> {
        json.as_array().ok_or("expected an array")?.iter().map(T::from_json).collect()
    }
}

/// A `bytes` field. `Debug` shows only its length, for it may be a secret.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Blob(pub Vec<u8>);

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "<{} bytes>", self.0.len())
    }
}

/// A string that `Debug` does not show.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Hidden(pub String);

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("<hidden>")
    }
}

macro_rules! scalar {
    ($type:ty $(| $inner:tt)?, $codec:ident, $expected:literal, $to_json:expr, $from_json:expr) => {
        impl Value for $type {
            fn write(&self, number: u32, out: &mut impl bytes::BufMut) {
                encoding::$codec::encode(number, &(*self)$(.$inner)?, out);
            }

            fn length(&self, number: u32) -> usize {
                encoding::$codec::encoded_len(number, &(*self)$(.$inner)?)
            }

            fn read(&mut self, input: Input<impl bytes::Buf>) -> Result<(), prost::DecodeError> {
                encoding::$codec::merge(input.wire_type, &mut (*self)$(.$inner)?, input.buffer, input.context)
            }

            fn to_json(&self) -> Json {
                $to_json((*self)$(.$inner)?.to_owned())
            }

            fn from_json(json: &Json) -> Result<Self, String> {
                $from_json(json).ok_or_else(|| concat!("expected ", $expected).to_owned())
            }
        }
    };
}

scalar!(bool, bool, "true or false", Json::from, Json::as_bool);
scalar!(i32, int32, "a whole number", Json::from, number);
scalar!(i64, int64, "a whole number", Json::from, number);
scalar!(u32, uint32, "a whole number", Json::from, number);
scalar!(u64, uint64, "a whole number", Json::from, number);
scalar!(f64, double, "a number", double_to_json, number);
scalar!(Hidden | 0, string, "a string", Json::from, |json| text(json).map(Hidden));
scalar!(Blob | 0, bytes, "base64", |bytes| Json::from(BASE64_STANDARD.encode(bytes)), blob);

impl Value for String {
    fn write(&self, number: u32, out: &mut impl bytes::BufMut) {
        encoding::string::encode(number, self, out);
    }

    fn length(&self, number: u32) -> usize {
        encoding::string::encoded_len(number, self)
    }

    /// Proto2 does not check UTF-8. An update with other bytes would else end every subscription anew.
    fn read(&mut self, input: Input<impl bytes::Buf>) -> Result<(), prost::DecodeError> {
        let mut blob = Blob::default();
        blob.read(input)?;
        *self = String::from_utf8_lossy(&blob.0).into();
        Ok(())
    }

    fn to_json(&self) -> Json {
        self.as_str().into()
    }

    fn from_json(json: &Json) -> Result<Self, String> {
        text(json).ok_or_else(|| "expected a string".into())
    }
}

fn text(json: &Json) -> Option<String> {
    json.as_str().map(str::to_owned)
}

fn blob(json: &Json) -> Option<Blob> {
    BASE64_STANDARD.decode(json.as_str()?).ok().map(Blob)
}

/// Protobuf's JSON allows a number to be a string, and `Infinity` has to be one.
fn number<T: std::str::FromStr>(json: &Json) -> Option<T> {
    match json {
        Json::Number(number) => number.to_string().parse().ok(),
        Json::String(text) => text.parse().ok(),
        _ => None,
    }
}

fn double_to_json(value: f64) -> Json {
    match value {
        f64::INFINITY => "Infinity".into(),
        f64::NEG_INFINITY => "-Infinity".into(),
        _ if value.is_nan() => "NaN".into(),
        _ => value.into(),
    }
}
