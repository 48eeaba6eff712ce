//! CSV as defined by RFC 4180, with Flink's options.

mod notation;
mod options;
mod types;
mod advice;
mod fields;
mod header;
mod index;
mod column;
mod decode;
mod infer;
mod dialect;
mod encode;

pub use self::options::{SKIP_ROWS, has_clear_syntax};
pub use self::{
    decode::CsvDecoder,
    notation::check_notation,
    options::{CsvOptions, check_columns, check_writable, rows_may_span_lines},
};
pub(super) use self::{
    dialect::{Dialect, FirstRow},
    encode::CsvWriter,
    infer::CsvSample,
};
