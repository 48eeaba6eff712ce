//! Works out from the start of a CSV file how it was saved: its delimiter, the rows of a title, and whether
//! it has a header.
//!
//! A row that is taken for a header or a title is missing from the result. So in doubt a row that holds a
//! number, a date or a boolean is data.

use arrow::datatypes::DataType;
use thalweg_connector_core::options::TableOptions;

use super::{
    fields::Splitter,
    header::announced_delimiter,
    options::{CsvOptions, SKIP_ROWS},
    types::{type_of, widen},
};

/// If several fit equally well, the first wins: a comma is more often part of a value than a tab or a
/// semicolon is. Hive separates fields by the byte 1.
const DELIMITERS: [u8; 5] = [1, b'\t', b';', b',', b'|'];
const RECORDS_MAX: usize = 200;
const TITLE_ROWS_MAX: usize = 20;

type Record = Vec<String>;

/// How one file was saved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dialect {
    pub delimiter: u8,
    /// The rows above the header, empty ones included.
    pub skip_rows: usize,
    pub first_row: FirstRow,
}

/// What the first row below any title holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FirstRow {
    /// It has words above columns of other types.
    Names,
    /// It has words above words, and begins with this one. Most such files have a header.
    Words(String),
    Values,
}

impl Dialect {
    /// Judges the whole lines at a file's start. The options that are `given` are not questioned. Returns
    /// `None` for a file without records.
    pub fn of(head: &str, given: TableOptions<'_>) -> Option<Self> {
        let announced = announced_delimiter(head.as_bytes());
        let head = if announced.is_some() { past_first_line(head) } else { head };
        let read = |delimiter| Reading::of(head, CsvOptions { delimiter, ..CsvOptions::of(given) }, given);
        let reading = match given.character("csv.field-delimiter").or(announced) {
            Some(delimiter) => read(delimiter),
            None => {
                let readings = DELIMITERS.into_iter().rev().filter_map(read);
                let splitting = readings.filter(|reading| reading.width > 1);
                splitting.max_by_key(|reading| reading.regular_rows).or_else(|| read(b','))
            }
        };
        reading.map(|reading| reading.dialect)
    }
}

fn past_first_line(text: &str) -> &str {
    let rest = text.trim_start_matches(|c| c != '\r' && c != '\n');
    let rest = rest.strip_prefix('\r').unwrap_or(rest);
    rest.strip_prefix('\n').unwrap_or(rest)
}

/// A file as it looks with one delimiter.
struct Reading {
    dialect: Dialect,
    /// The number of fields in the first row below any title.
    width: usize,
    /// The rows that have this width.
    regular_rows: usize,
}

impl Reading {
    fn of(head: &str, options: CsvOptions, given: TableOptions<'_>) -> Option<Self> {
        let records = records(head, &options);
        let skip_rows = match given.contains_key(SKIP_ROWS) || given.value("csv.header") == Some(false) {
            true => options.skip_rows,
            false => title_rows(&records),
        };
        let rows: Vec<&Record> = records.iter().skip(skip_rows).filter(|record| !record.is_empty()).collect();
        let (first, rest) = rows.split_first()?;
        Some(Self {
            dialect: Dialect { delimiter: options.delimiter, skip_rows, first_row: judge(first, rest) },
            width: first.len(),
            regular_rows: rows.iter().filter(|row| row.len() == first.len()).count(),
        })
    }
}

/// Splits the records before the first malformed one. An empty line or a comment is a record without fields.
fn records(mut text: &str, options: &CsvOptions) -> Vec<Record> {
    let (mut splitter, mut records) = (Splitter::new(options), Vec::new());
    while !text.is_empty() && records.len() < RECORDS_MAX {
        let mut record = Record::new();
        let value = |field: &str| match options.null_literal.as_deref() == Some(field) {
            true => String::new(),
            false => options.notation.convert(field.trim()).unwrap_or_else(|| field.trim().to_owned()),
        };
        if text.starts_with(['\r', '\n']) || options.allow_comments && text.starts_with('#') {
            text = past_first_line(text);
        } else if splitter.split(&mut text, |_, field| record.push(value(field))).is_err() {
            break;
        }
        records.push(record);
    }
    records
}

/// Counts the rows above the first that is mostly filled, if that is clearly a header.
fn title_rows(records: &[Record]) -> usize {
    let filled = |record: &Record| record.iter().filter(|field| !field.is_empty()).count();
    let widest = records.iter().map(filled).max().unwrap_or(0);
    let is_full = |record: &Record| filled(record) > 1 && 2 * filled(record) > widest;
    let Some(header) = records.iter().take(TITLE_ROWS_MAX + 1).position(is_full) else { return 0 };
    let below: Vec<&Record> = records[header + 1..].iter().collect();
    // Readers pass over empty lines by themselves.
    let has_title = records[..header].iter().any(|record| !record.is_empty());
    if has_title && judge(&records[header], &below) == FirstRow::Names { header } else { 0 }
}

fn judge(first: &Record, rest: &[&Record]) -> FirstRow {
    let is_typed = |data_type: &DataType| !matches!(data_type, DataType::Utf8 | DataType::Null);
    let (mut names, mut values) = (0, 0);
    for (position, field) in first.iter().enumerate() {
        let mut below = DataType::Null;
        rest.iter().filter_map(|row| row.get(position)).for_each(|field| widen(&mut below, type_of(field)));
        match type_of(field) {
            DataType::Null => {}
            DataType::Utf8 => names += usize::from(is_typed(&below)),
            _ => values += 1,
        }
    }
    match (names, values) {
        (0, 0) => FirstRow::Words(first.first().cloned().unwrap_or_default()),
        _ if names > values => FirstRow::Names,
        _ => FirstRow::Values,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{FirstRow::*, *};

    fn dialect(head: &str, given: &[(&str, &str)]) -> (char, usize, FirstRow) {
        let given: BTreeMap<_, _> = given.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
        let dialect = Dialect::of(head, TableOptions(&given)).unwrap();
        (char::from(dialect.delimiter), dialect.skip_rows, dialect.first_row)
    }

    #[test]
    fn the_delimiter_is_the_one_that_gives_regular_rows() {
        for (head, delimiter) in [
            ("id,name\n1,a;b\n2,c\n", ','),
            ("id;price\r\n1;2,5\r\n2;3,5\r\n", ';'),
            ("id;price, net\n1;2,5\n", ';'),
            ("id\tname\n1\ta, b\n", '\t'),
            ("id|name\n1|a\n", '|'),
            ("\"id;x\",name\n1,\"a\nb;c\"\n", ','),
            ("sep=|\nid|a,b\n1|2,3\n", '|'),
        ] {
            assert_eq!(dialect(head, &[]), (delimiter, 0, Names), "{head}");
        }
        assert_eq!(dialect("tags\na|b\nc|d\n", &[]), (',', 0, Words("tags".into())));
        assert_eq!(dialect("a;b\n", &[("csv.field-delimiter", ",")]).0, ',');
    }

    #[test]
    fn a_first_row_with_values_is_data() {
        for head in ["1,a\n2,b\n", "a,2024-01-02\n", "1,NA\n2,3\n", "name,2023,2024\na,1,2\n"] {
            assert_eq!(dialect(head, &[]).2, Values, "{head}");
        }
        assert_eq!(dialect(",id,n,2024\n0,1,2,3\n", &[]).2, Names);
    }

    #[test]
    fn a_title_is_skipped_only_above_a_clear_header() {
        assert_eq!(dialect("Sales, 2024\n\nid;name\n1;a\n", &[]), (';', 2, Names));
        assert_eq!(dialect("Sales,,\r\n,,\r\nid,name,n\r\n1,a,2\r\n", &[]), (',', 2, Names));
        assert_eq!(dialect("\n\nid,name\n1,a\n", &[]), (',', 0, Names));
        assert_eq!(dialect("1,,\n2,a,3\n4,b,5\n", &[]), (',', 0, Values));
        assert_eq!(dialect("Sales\nx;y\na;b\n", &[(SKIP_ROWS, "1")]), (';', 1, Words("x".into())));
    }

    #[test]
    fn a_file_of_empty_lines_has_no_dialect() {
        assert_eq!(Dialect::of("\n\r\n", TableOptions(&BTreeMap::new())), None);
    }
}
