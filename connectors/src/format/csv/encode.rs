//! Writes rows as CSV lines from which Flink reads the same values.

use arrow::{
    array::{Array, AsArray as _, RecordBatch},
    datatypes::{DataType, Schema},
    error::ArrowError,
    util::display::{ArrayFormatter, FormatOptions},
};

use super::options::CsvOptions;
use crate::{
    format::{bytes_text::BytesEncoding, records::Quoting},
    options::TableOptions,
};

const TIMES: FormatOptions<'static> = FormatOptions::new()
    .with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"))
    .with_timestamp_tz_format(Some("%Y-%m-%d %H:%M:%S%.fZ"));

/// Appends CSV lines to a buffer.
pub struct CsvWriter {
    quoting: Quoting,
    null_literal: String,
    bytes: BytesEncoding,
    /// For each byte, whether a field that has it needs quotes or escapes.
    is_special: [bool; 256],
}

impl CsvWriter {
    pub fn new(options: TableOptions<'_>) -> Self {
        let csv = CsvOptions::of(options);
        let quoting = csv.quoting();
        let mut is_special = [false; 256];
        for byte in [quoting.delimiter, b'\n', b'\r'].into_iter().chain(quoting.quote).chain(quoting.escape) {
            is_special[usize::from(byte)] = true;
        }
        let null_literal = csv.null_literal.unwrap_or_default();
        Self { quoting, null_literal, bytes: BytesEncoding::of(options, "csv"), is_special }
    }

    /// Appends the line of column names.
    pub fn write_header(&self, schema: &Schema, out: &mut Vec<u8>) {
        let start = out.len();
        for field in schema.fields() {
            self.write_field(field.name(), start, out);
        }
        self.end_line(start, out);
    }

    /// Appends one line for each row.
    pub fn write(&self, batch: &RecordBatch, out: &mut Vec<u8>) -> Result<(), ArrowError> {
        let mut columns = Vec::with_capacity(batch.num_columns());
        for array in batch.columns() {
            columns.push((array.as_ref(), array.logical_nulls(), ArrayFormatter::try_new(array, &TIMES)?));
        }
        let mut text = String::new();
        for row in 0..batch.num_rows() {
            let start = out.len();
            for (array, nulls, formatter) in &columns {
                match nulls {
                    Some(nulls) if nulls.is_null(row) => self.write_field(&self.null_literal, start, out),
                    _ => self.write_field(self.spell(*array, formatter, row, &mut text)?, start, out),
                }
            }
            self.end_line(start, out);
        }
        Ok(())
    }

    fn spell<'a>(
        &self,
        array: &dyn Array,
        formatter: &ArrayFormatter<'_>,
        row: usize,
        text: &'a mut String,
    ) -> Result<&'a str, ArrowError> {
        text.clear();
        let data_type = array.data_type();
        match data_type {
            DataType::Binary => self.bytes.encode(array.as_binary::<i32>().value(row), text),
            _ => formatter.value(row).write(text)?,
        }
        Ok(match (data_type.is_floating(), text.as_str()) {
            (true, "inf") => "Infinity",
            (true, "-inf") => "-Infinity",
            (_, text) => text,
        })
    }

    /// Appends a field and a delimiter to the line that begins at `line_start`.
    fn write_field(&self, text: &str, line_start: usize, out: &mut Vec<u8>) {
        let Quoting { quote, escape, delimiter, comment } = self.quoting;
        let bytes = text.as_bytes();
        let looks_like_comment =
            comment.is_some_and(|mark| out.len() == line_start && bytes.starts_with(&[mark]));
        if looks_like_comment || bytes.iter().any(|byte| self.is_special[*byte as usize]) {
            out.extend(quote);
            for &byte in bytes {
                let needs_escape = match quote {
                    Some(quote) => byte == quote || Some(byte) == escape,
                    None => self.is_special[usize::from(byte)] || Some(byte) == comment,
                };
                if needs_escape {
                    out.extend(escape.or(quote));
                }
                out.push(byte);
            }
            out.extend(quote);
        } else {
            out.extend_from_slice(bytes);
        }
        out.push(delimiter);
    }

    /// Replaces the last delimiter with a line end.
    fn end_line(&self, line_start: usize, out: &mut Vec<u8>) {
        out.truncate(out.len().saturating_sub(1).max(line_start));
        // Most readers skip an empty line.
        if let Some(quote) = self.quoting.quote.filter(|_| out.len() == line_start) {
            out.extend([quote, quote]);
        }
        out.push(b'\n');
    }
}
