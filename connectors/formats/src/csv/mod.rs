//! CSV as defined by RFC 4180, with Flink's options.

mod options;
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
    options::{CsvOptions, check_columns, rows_may_span_lines},
};
pub(super) use self::{
    dialect::{Dialect, FirstRow},
    encode::CsvWriter,
    infer::CsvSample,
};
