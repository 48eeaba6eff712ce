//! Thrift's values, without a schema. A struct therefore keeps the fields that a newer Hive has added.

use std::collections::BTreeMap;

/// The codes of types in the binary protocol.
pub mod kind {
    pub const STOP: u8 = 0;
    pub const BOOL: u8 = 2;
    pub const BYTE: u8 = 3;
    pub const DOUBLE: u8 = 4;
    pub const I16: u8 = 6;
    pub const I32: u8 = 8;
    pub const I64: u8 = 10;
    pub const BINARY: u8 = 11;
    pub const STRUCT: u8 = 12;
    pub const MAP: u8 = 13;
    pub const SET: u8 = 14;
    pub const LIST: u8 = 15;
}

/// A value of any type. A container has the types of its elements, because an empty one must state them too.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Bool(bool),
    Byte(u8),
    Double(f64),
    I16(i16),
    I32(i32),
    I64(i64),
    Binary(Vec<u8>),
    Struct(Struct),
    Map(u8, u8, Vec<(Value, Value)>),
    Set(u8, Vec<Value>),
    List(u8, Vec<Value>),
}

/// The fields of a Thrift struct, by their ids.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Struct(pub(crate) BTreeMap<i16, Value>);

impl Value {
    pub fn kind(&self) -> u8 {
        match self {
            Self::Bool(_) => kind::BOOL,
            Self::Byte(_) => kind::BYTE,
            Self::Double(_) => kind::DOUBLE,
            Self::I16(_) => kind::I16,
            Self::I32(_) => kind::I32,
            Self::I64(_) => kind::I64,
            Self::Binary(_) => kind::BINARY,
            Self::Struct(_) => kind::STRUCT,
            Self::Map(..) => kind::MAP,
            Self::Set(..) => kind::SET,
            Self::List(..) => kind::LIST,
        }
    }
}

impl Struct {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn with<T: Encode + ?Sized>(mut self, id: i16, value: &T) -> Self {
        self.0.insert(id, value.encode());
        self
    }

    /// Leaves out an empty text. For an absent location, the server chooses one.
    pub(crate) fn with_optional(self, id: i16, text: &str) -> Self {
        if text.is_empty() { self } else { self.with(id, text) }
    }

    /// Removes a field. An absent one has the default value.
    pub(crate) fn take<T: Decode>(&mut self, id: i16) -> T {
        self.0.remove(&id).map(T::decode).unwrap_or_default()
    }

    pub(crate) fn into_field<T: Decode>(mut self, id: i16) -> T {
        self.take(id)
    }
}

/// A type that is sent as a Thrift value.
pub trait Encode {
    const KIND: u8;
    fn encode(&self) -> Value;
}

/// A type that is received as a Thrift value. As in Thrift's generated code, a value of another type counts as absent.
pub trait Decode: Default {
    fn decode(value: Value) -> Self;
}

macro_rules! convert_directly {
    ($($type:ty: $variant:ident, $kind:ident;)*) => {$(
        impl Encode for $type {
            const KIND: u8 = kind::$kind;
            fn encode(&self) -> Value {
                Value::$variant(self.to_owned())
            }
        }

        impl Decode for $type {
            fn decode(value: Value) -> Self {
                if let Value::$variant(value) = value { value } else { Self::default() }
            }
        }
    )*};
}

convert_directly! {
    bool: Bool, BOOL;
    i16: I16, I16;
    i32: I32, I32;
    i64: I64, I64;
    Struct: Struct, STRUCT;
}

impl Decode for () {
    fn decode(_: Value) {}
}

impl Encode for str {
    const KIND: u8 = kind::BINARY;
    fn encode(&self) -> Value {
        Value::Binary(self.into())
    }
}

impl Encode for String {
    const KIND: u8 = kind::BINARY;
    fn encode(&self) -> Value {
        self.as_str().encode()
    }
}

impl Decode for String {
    fn decode(value: Value) -> Self {
        if let Value::Binary(bytes) = value {
            String::from_utf8_lossy(&bytes).into_owned()
        } else {
            Self::new()
        }
    }
}

impl<T: Encode> Encode for [T] {
    const KIND: u8 = kind::LIST;
    fn encode(&self) -> Value {
        Value::List(T::KIND, self.iter().map(T::encode).collect())
    }
}

impl<T: Decode> Decode for Vec<T> {
    fn decode(value: Value) -> Self {
        if let Value::List(_, items) = value {
            items.into_iter().map(T::decode).collect()
        } else {
            Self::new()
        }
    }
}

impl Encode for BTreeMap<String, String> {
    const KIND: u8 = kind::MAP;
    fn encode(&self) -> Value {
        let entries = self.iter().map(|(key, value)| (key.encode(), value.encode()));
        Value::Map(kind::BINARY, kind::BINARY, entries.collect())
    }
}

impl Decode for BTreeMap<String, String> {
    fn decode(value: Value) -> Self {
        let Value::Map(_, _, entries) = value else { return Self::new() };
        entries.into_iter().map(|(key, value)| (String::decode(key), String::decode(value))).collect()
    }
}
