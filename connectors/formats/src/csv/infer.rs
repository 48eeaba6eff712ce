//! Infers a table's columns from CSV files. A column whose values agree on no type is `STRING`.

use arrow::datatypes::{DataType, Field, Fields};

use super::{
    advice::Examples,
    decode::wrong_width,
    fields::Splitter,
    header::{Header, announced_delimiter, check_delimiter},
    options::{CsvOptions, IGNORE_BLANK_ROWS, TRIM_SPACES},
    types::{type_in, widen},
};
use crate::{bad_values::utf8, records::Framing, sample::Sample};

/// More columns than this are only counted in the warnings.
const WARNED_COLUMNS_MAX: usize = 20;
const TOTAL_LABELS: [&str; 4] = ["total", "totals", "grand total", "sum"];

/// The columns seen so far.
pub struct CsvSample {
    options: CsvOptions,
    splitter: Splitter,
    columns: Vec<Column>,
    /// The current file's header, and for each of its fields the index in `columns`.
    file: Option<(Header, Vec<usize>)>,
    /// The rows above the current file's header that have not been read yet.
    rows_to_skip: usize,
    has_blank_rows: bool,
    ends_with_totals: bool,
}

struct Column {
    name: String,
    /// `Null` until a value is seen.
    data_type: DataType,
    /// Whether the header has only a trailing separator here. Without values, that is no column.
    is_trailing: bool,
    examples: Examples,
}

impl CsvSample {
    pub fn new(options: CsvOptions) -> Self {
        Self {
            splitter: Splitter::new(&options),
            options,
            columns: Vec::new(),
            file: None,
            rows_to_skip: 0,
            has_blank_rows: false,
            ends_with_totals: false,
        }
    }

    /// Lists the columns and rows that are probably not read as their author meant them.
    pub fn warnings(&self) -> Vec<String> {
        let warning = |column: &Column| {
            let advice = column.examples.advice(&self.options)?;
            let name = column.name.trim().escape_debug();
            Some(format!("column `{name}` is read as STRING and compares as text, because {advice}"))
        };
        let mut warnings: Vec<String> = self.columns.iter().filter_map(warning).collect();
        if warnings.len() > WARNED_COLUMNS_MAX {
            let count = warnings.len();
            warnings.truncate(WARNED_COLUMNS_MAX);
            warnings.push(format!("in all, {count} columns are read as STRING for such reasons"));
        }
        if self.has_blank_rows {
            warnings.push(format!(
                "lines of only separators or spaces are read as empty rows; to skip them, set \
                 '{IGNORE_BLANK_ROWS}' = 'true'"
            ));
        }
        if self.ends_with_totals {
            warnings
                .push("the last row seems to hold totals, and is read as data; exclude it with WHERE".into());
        }
        warnings
    }

    fn add_header(&mut self, header: Header) {
        let known = header.find(&self.columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>());
        let mut targets = Vec::new();
        for (position, name) in header.names.iter().enumerate() {
            targets.push(known.iter().position(|known| *known == Some(position)).unwrap_or_else(|| {
                let is_trailing = position >= header.width;
                self.columns.push(Column {
                    name: name.clone(),
                    data_type: DataType::Null,
                    is_trailing,
                    examples: Examples::default(),
                });
                self.columns.len() - 1
            }));
        }
        self.file = Some((header, targets));
    }

    /// Reads a record of a file whose columns are not known yet.
    fn add_leading(&mut self, record: &[u8]) -> Result<(), String> {
        if let Some(announced) = announced_delimiter(record) {
            return check_delimiter(announced, self.options.delimiter);
        }
        if self.rows_to_skip > 0 {
            self.rows_to_skip -= 1;
            return Ok(());
        }
        let Some(header) = Header::parse(&mut self.splitter, record)? else { return Ok(()) };
        if self.options.header {
            self.add_header(header);
            return utf8(record).map(drop);
        }
        self.add_header(Header::unnamed(header.names.len()));
        self.add(record)
    }
}

impl Sample for CsvSample {
    fn start_file(&mut self, _head: &[u8]) -> Framing {
        self.file = None;
        self.rows_to_skip = self.options.skip_rows;
        self.options.framing()
    }

    fn add(&mut self, record: &[u8]) -> Result<(), String> {
        let Some((header, targets)) = &self.file else { return self.add_leading(record) };
        let mut text = utf8(record)?;
        if !self.splitter.find_record(&mut text, false) {
            return Ok(());
        }
        if self.splitter.skip_blank(&mut text, header.width > 1) {
            self.has_blank_rows |= self.options.ignore_parse_errors && !self.options.ignores_blank_rows;
            return Ok(());
        }
        self.has_blank_rows |= self.splitter.past_blank(text, true).is_some();
        let line = text;
        let mut types = Vec::with_capacity(targets.len());
        let null = self.options.null_literal.as_deref();
        self.splitter.split(&mut text, |position, text| {
            let found =
                if Some(text) == null { DataType::Null } else { type_in(&self.options.notation, text) };
            if let Some(target) = targets.get(position) {
                self.columns[*target].examples.add(text, &found);
            }
            if position == 0 {
                self.ends_with_totals = TOTAL_LABELS.iter().any(|label| label.eq_ignore_ascii_case(text));
            }
            types.push(found);
        })?;
        if types.len() < header.width || types.iter().skip(targets.len()).any(|surplus| !surplus.is_null()) {
            let reason = wrong_width(header.width, types.len());
            let spaced_quote = format!("{} \"", char::from(self.options.delimiter));
            return Err(match !self.options.trims_spaces && line.contains(&spaced_quote) {
                true => format!("{reason} (a space before a quote needs `{TRIM_SPACES}`)"),
                false => reason,
            });
        }
        for (found, target) in types.into_iter().zip(targets) {
            widen(&mut self.columns[*target].data_type, found);
        }
        Ok(())
    }

    fn columns(&self) -> Fields {
        let field = |column: &Column| match &column.data_type {
            DataType::Null if column.is_trailing => None,
            DataType::Null => Some(Field::new(&column.name, DataType::Utf8, true)),
            data_type => Some(Field::new(&column.name, data_type.clone(), true)),
        };
        self.columns.iter().filter_map(field).collect()
    }
}
