//! The two encodings of request and response bodies.

use super::field::Value;

/// How messages are written on the wire.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Encoding {
    #[default]
    Protobuf,
    Json,
}

/// Bytes that are not the message or the record that they should be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

impl Encoding {
    /// Returns the `Content-Type`. The master compares it as a string, so it has no parameters.
    pub fn media_type(self) -> &'static str {
        match self {
            Self::Protobuf => "application/x-protobuf",
            Self::Json => "application/json",
        }
    }

    /// Returns the encoding that a `Content-Type` names. A proxy may have added a `charset`.
    pub fn of_media_type(header: &str) -> Option<Self> {
        let name = header.split(';').next()?.trim();
        [Self::Protobuf, Self::Json].into_iter().find(|known| known.media_type().eq_ignore_ascii_case(name))
    }

    pub(crate) fn encode(self, message: &(impl Value + prost::Message)) -> Vec<u8> {
        match self {
            Self::Protobuf => message.encode_to_vec(),
            Self::Json => message.to_json().to_string().into_bytes(),
        }
    }

    pub(crate) fn decode<M: Value + prost::Message>(self, bytes: &[u8]) -> Result<M, Malformed> {
        match self {
            Self::Protobuf => M::decode(bytes).map_err(|error| Malformed(error.to_string())),
            Self::Json => {
                // A task's message may hold any bytes, and the master copies them into its JSON.
                let json = serde_json::from_str(&String::from_utf8_lossy(bytes))
                    .map_err(|error| Malformed(format!("invalid JSON: {error}")))?;
                M::from_json(&json).map_err(Malformed)
            }
        }
    }
}
