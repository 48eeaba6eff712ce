//! JSON objects as rows, with fields matched to columns by name.
//!
//! The values of some objects are parsed onto a small, reused tape of tokens, and appended from there column by
//! column.

mod value;
mod tape;
mod framing;
mod keys;
mod columns;
mod objects;
mod decode;
mod infer;
mod encode;

pub use self::decode::{JsonDecoder, JsonOptions};
pub(super) use self::{
    encode::{JsonWriter, timestamp_format},
    infer::JsonSample,
};
