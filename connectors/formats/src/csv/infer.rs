//! Infers a table's columns from CSV files. A column whose values agree on no type is `STRING`.

use arrow::{
    compute::kernels::cast_utils::string_to_datetime,
    datatypes::{DataType, Field, Fields, TimeUnit},
};
use chrono::Utc;

use super::{
    decode::wrong_width,
    fields::Splitter,
    header::{Header, announced_delimiter, check_delimiter},
    options::CsvOptions,
};
use crate::{bad_values::utf8, records::Framing, sample::Sample};

/// The columns seen so far.
pub struct CsvSample {
    options: CsvOptions,
    splitter: Splitter,
    columns: Vec<Column>,
    /// The current file's header, and for each of its fields the index in `columns`.
    file: Option<(Header, Vec<usize>)>,
    /// The rows above the current file's header that have not been read yet.
    rows_to_skip: usize,
}

struct Column {
    name: String,
    /// `Null` until a value is seen.
    data_type: DataType,
    /// Whether the header has only a trailing separator here. Without values, that is no column.
    is_trailing: bool,
}

impl CsvSample {
    pub fn new(options: CsvOptions) -> Self {
        Self { splitter: Splitter::new(&options), options, columns: Vec::new(), file: None, rows_to_skip: 0 }
    }

    fn add_header(&mut self, header: Header) {
        let known = header.find(&self.columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>());
        let mut targets = Vec::new();
        for (position, name) in header.names.iter().enumerate() {
            targets.push(known.iter().position(|known| *known == Some(position)).unwrap_or_else(|| {
                let is_trailing = position >= header.width;
                self.columns.push(Column { name: name.clone(), data_type: DataType::Null, is_trailing });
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
        let mut types = Vec::with_capacity(targets.len());
        let null = self.options.null_literal.as_deref();
        self.splitter.split(&mut text, |_, text| {
            types.push(if Some(text) == null { DataType::Null } else { type_of(text) });
        })?;
        if types.len() < header.width || types.iter().skip(targets.len()).any(|surplus| !surplus.is_null()) {
            return Err(wrong_width(header.width, types.len()));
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

/// Returns the narrowest type that holds a field.
pub(super) fn type_of(text: &str) -> DataType {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    match unsigned.as_bytes() {
        _ if text.is_empty() => DataType::Null,
        [_, _, _, _, b'-', _, _, b'-', ..] if string_to_datetime(&Utc, text).is_ok() => temporal_type(text),
        // Postal codes and long identifiers would lose digits as numbers.
        [b'0', b'0'..=b'9', ..] => DataType::Utf8,
        digits if digits.iter().all(u8::is_ascii_digit) => {
            text.parse::<i64>().map_or(DataType::Utf8, |_| DataType::Int64)
        }
        [b'0'..=b'9' | b'.', ..] | b"NaN" | b"nan" | b"inf" | b"Infinity" if text.parse::<f64>().is_ok() => {
            DataType::Float64
        }
        _ if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") => DataType::Boolean,
        _ => DataType::Utf8,
    }
}

fn temporal_type(text: &str) -> DataType {
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    match fraction.bytes().take_while(u8::is_ascii_digit).count() {
        0 if text.len() == "2024-01-02".len() => DataType::Date32,
        0 => DataType::Timestamp(TimeUnit::Second, None),
        1..=3 => DataType::Timestamp(TimeUnit::Millisecond, None),
        4..=6 => DataType::Timestamp(TimeUnit::Microsecond, None),
        _ => DataType::Timestamp(TimeUnit::Nanosecond, None),
    }
}

/// Makes `known` hold values of the type `found` too.
pub(super) fn widen(known: &mut DataType, found: DataType) {
    use DataType::{Date32, Float64, Int64, Null, Timestamp, Utf8};
    match (&*known, &found) {
        _ if *known == found => {}
        (_, Null) | (Float64, Int64) | (Timestamp(..), Date32) => {}
        (Null, _) | (Int64, Float64) | (Date32, Timestamp(..)) => *known = found,
        (Timestamp(one, _), Timestamp(other, _)) => *known = Timestamp(*one.max(other), None),
        _ => *known = Utf8,
    }
}
