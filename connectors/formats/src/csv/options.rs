//! The options of the CSV format, and the columns that it can hold.

use arrow::datatypes::Schema;
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use super::notation::{DATE_FORMAT, DECIMAL_SEPARATOR, Notation, THOUSANDS_SEPARATOR, TIMESTAMP_FORMAT};
use crate::{
    records::{Framing, Quoting},
    schema::type_text,
};

/// The option for rows above the header, such as a title.
pub const SKIP_ROWS: &str = "csv.skip-rows";
pub const TRIM_SPACES: &str = "csv.trim-spaces";
pub const IGNORE_BLANK_ROWS: &str = "csv.ignore-blank-rows";

/// The `csv.*` options, shared by the reader and the writer.
#[derive(Debug, Clone)]
pub struct CsvOptions {
    pub delimiter: u8,
    /// The quote character. `None` disables quoting.
    pub quote: Option<u8>,
    /// Makes the next byte literal.
    pub escape: Option<u8>,
    /// Whether to skip lines that start with `#`.
    pub allow_comments: bool,
    /// Whether to read bad values as NULL and skip malformed rows.
    pub ignore_parse_errors: bool,
    /// The string that represents NULL.
    pub null_literal: Option<String>,
    /// Whether a field may hold line ends. If not, each line is a record, whatever its quotes.
    pub multi_line: bool,
    /// Whether the first line holds the column names.
    pub header: bool,
    /// The rows to skip at the start of a file, before any header. Empty ones count.
    pub skip_rows: usize,
    /// Whether spaces and tabs around a field are removed.
    pub trims_spaces: bool,
    /// Whether to skip lines of only delimiters and spaces.
    pub ignores_blank_rows: bool,
    pub notation: Notation,
}

impl CsvOptions {
    /// Reads the settings from a table's validated options.
    pub fn of(options: TableOptions<'_>) -> Self {
        let quote = options.character("csv.quote-character").unwrap_or(b'"');
        Self {
            delimiter: options.character("csv.field-delimiter").unwrap_or(b','),
            quote: (!options.is_set("csv.disable-quote-character")).then_some(quote),
            escape: options.character("csv.escape-character"),
            allow_comments: options.is_set("csv.allow-comments"),
            ignore_parse_errors: options.is_set("csv.ignore-parse-errors"),
            null_literal: options.text("csv.null-literal").map(str::to_owned),
            multi_line: options.value("csv.multi-line").unwrap_or(!options.is_set(TRIM_SPACES)),
            header: options.is_set("csv.header"),
            skip_rows: options.value::<u64>(SKIP_ROWS).unwrap_or(0).min(u32::MAX.into()) as usize,
            trims_spaces: options.is_set(TRIM_SPACES),
            ignores_blank_rows: options.is_set(IGNORE_BLANK_ROWS),
            notation: Notation::of(options),
        }
    }

    /// Returns how a file is divided into records.
    pub(crate) fn framing(&self) -> Framing {
        Framing::Lines(if self.multi_line { self.quoting() } else { Quoting::default() })
    }

    pub(crate) fn quoting(&self) -> Quoting {
        Quoting {
            quote: self.quote,
            // A quote that escapes itself is what RFC 4180 has anyway.
            escape: self.escape.filter(|_| self.escape != self.quote),
            delimiter: self.delimiter,
            comment: self.allow_comments.then_some(b'#'),
        }
    }
}

/// Returns whether fields may contain newlines, in which case a line need not be a record.
pub fn rows_may_span_lines(options: TableOptions<'_>) -> bool {
    let csv = CsvOptions::of(options);
    (csv.quote.is_some() || csv.escape.is_some()) && csv.multi_line
}

/// Returns whether records can be found from the middle of a file, even if they span lines.
pub fn has_clear_syntax(options: TableOptions<'_>) -> bool {
    CsvOptions::of(options).quoting().is_unambiguous()
}

/// Rejects the options that only readers follow, because the table would not read back what it wrote.
pub fn check_writable(options: TableOptions<'_>) -> Result<()> {
    let notation = [DECIMAL_SEPARATOR, THOUSANDS_SEPARATOR, DATE_FORMAT, TIMESTAMP_FORMAT];
    let flag = [TRIM_SPACES, IGNORE_BLANK_ROWS].into_iter().find(|name| options.is_set(name));
    match notation.into_iter().find(|name| options.contains_key(*name)).or(flag) {
        None => Ok(()),
        Some(name) => Err(Error::Unsupported(format!(
            "a table with `{name}` cannot be written, because the option applies only to reading; declare \
             another table without it"
        ))),
    }
}

/// Rejects nested column types, which CSV cannot represent.
pub fn check_columns(schema: &Schema) -> Result<()> {
    match schema.fields().iter().find(|field| field.data_type().is_nested()) {
        None => Ok(()),
        Some(field) => Err(Error::Unsupported(format!(
            "column `{}` of type {} cannot be stored in a CSV file; use the format `json` or `parquet`",
            field.name(),
            type_text(field.data_type())
        ))),
    }
}
