//! Mesos's messages as JSON values, read from and written to either of the API's encodings.

mod schema;
mod json;
mod protobuf;

use serde_json::Value;

/// The encoding of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// `application/json`
    Json,
    /// `application/x-protobuf`
    Protobuf,
}

impl Encoding {
    /// Both encodings, in the order in which the master prefers them.
    pub const ALL: [Self; 2] = [Self::Json, Self::Protobuf];

    /// Returns the value of `Content-Type`.
    pub fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Protobuf => "application/x-protobuf",
        }
    }

    /// Reads a message such as `scheduler.Call`. Unknown fields are dropped; an error is the master's text.
    pub fn decode(self, message: &str, body: &[u8]) -> Result<Value, String> {
        match self {
            Self::Json => {
                let value = serde_json::from_slice(body)
                    .map_err(|error| format!("Failed to parse body into JSON: {error}"))?;
                json::convert(message, &value)
                    .map_err(|error| format!("Failed to convert JSON into Call protobuf: {error}"))
            }
            Self::Protobuf => protobuf::decode(message, body)
                .filter(|value| schema::missing_fields(message, value).is_empty())
                .ok_or_else(|| "Failed to parse body into Call protobuf".to_owned()),
        }
    }

    /// Writes a message. Null fields are left out.
    pub fn encode(self, message: &str, value: &Value) -> Vec<u8> {
        let value = json::convert(message, value).expect("the caller's message follows the schema");
        match self {
            Self::Json => value.to_string().into_bytes(),
            Self::Protobuf => protobuf::encode(message, &value),
        }
    }
}

/// Reads fields as protobuf does: one that is absent has its type's empty value.
pub trait Fields {
    /// Returns a string or an enum's name.
    fn text(&self) -> &str;
    /// Returns the `value` of an id.
    fn id(&self) -> &str;
    /// Returns the items of a repeated field.
    fn items(&self) -> &[Value];
    /// Tells whether a field is set.
    fn has(&self, field: &str) -> bool;
}

impl Fields for Value {
    fn text(&self) -> &str {
        self.as_str().unwrap_or_default()
    }

    fn id(&self) -> &str {
        self["value"].text()
    }

    fn items(&self) -> &[Value] {
        self.as_array().map_or(&[], Vec::as_slice)
    }

    fn has(&self, field: &str) -> bool {
        !self[field].is_null()
    }
}
