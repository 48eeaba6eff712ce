//! Rows as a part of a frame, and as text for an error.

use std::fmt::Write as _;

use arrow::{
    array::{ArrayRef, RecordBatch},
    buffer::Buffer,
    error::ArrowError,
    ipc::{reader::StreamDecoder, writer::StreamWriter},
    util::display::{ArrayFormatter, FormatOptions},
};

const TEXT_CHARS_MAX: usize = 300;

/// Encodes a batch as an Arrow IPC stream.
pub fn encode(batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
    let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema())?;
    writer.write(batch)?;
    writer.into_inner()
}

/// Decodes and validates the first batch of an Arrow IPC stream.
pub fn decode(mut stream: Buffer) -> Result<RecordBatch, ArrowError> {
    let batch = StreamDecoder::new().decode(&mut stream)?;
    batch.ok_or_else(|| ArrowError::IpcError("a message lacks its rows".to_owned()))
}

/// Formats one row's values for an error, such as `(7, /health)`. A long row is cut.
pub fn describe(columns: &[ArrayRef], row: usize) -> String {
    let options = FormatOptions::new().with_null("NULL");
    let mut text = String::new();
    for (at, column) in columns.iter().enumerate().filter(|(_, column)| row < column.len()) {
        text.push_str(if at == 0 { "" } else { ", " });
        if let Ok(formatter) = ArrayFormatter::try_new(column, &options) {
            let _ = write!(text, "{}", formatter.value(row));
        }
    }
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some((cut, _)) => format!("({}...)", &text[..cut]),
        None => format!("({text})"),
    }
}
