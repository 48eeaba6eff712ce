//! Decodes CSV records. Each field that the query reads is parsed straight into its column.
//!
//! Runs of regular records are indexed, and then parsed column by column. Any other record is split field by
//! field, which also finds the reason why it is malformed.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, RecordBatchOptions},
    datatypes::{Fields, Schema, SchemaRef},
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use super::{
    column::Column,
    fields::Splitter,
    header::{Header, Layout, Matching, announced_delimiter, check_delimiter},
    index::Index,
    notation::check_notation,
    options::{CsvOptions, rows_may_span_lines},
};
use crate::{
    bad_values::{BadValues, utf8},
    inferred,
    options::LEGACY_ROWS,
    records::{Framing, Quoting, joined},
    scalar::{Cell, Spelling},
    text::{DecodeRecords, FirstRecord},
};

/// While records stay irregular, the index is tried ever less often, down to once in this many.
const SPLIT_RECORDS_MAX: usize = 64;

/// Decodes blocks of CSV records into batches of the projected columns.
#[derive(Debug)]
pub struct CsvDecoder {
    options: CsvOptions,
    spelling: Spelling,
    matching: Matching,
    splitter: Splitter,
    bad_values: BadValues,
    /// An empty line is how Flink writes a row of one empty string.
    empty_is_record: bool,
    may_span_lines: bool,
    /// The delimiter that the file's first line announces, until that line has been read.
    announced: Option<u8>,
    /// The rows above the header that have not been read yet.
    rows_to_skip: usize,
    /// All columns that the table expects in a file.
    declared: Fields,
    layout: Layout,
    /// The indices of the columns to decode, in ascending order.
    wanted: Vec<usize>,
    schema: SchemaRef,
}

/// The batch being built.
struct Rows {
    columns: Vec<Column>,
    /// For each field of a record, the index in `columns` if it is read.
    targets: Vec<Option<usize>>,
    /// The indices in `columns` of those that the file lacks.
    lacking: Vec<usize>,
    count: usize,
    cells: Vec<Cell>,
}

impl CsvDecoder {
    /// Creates a decoder for files with the schema `file`. `wanted` lists column indices in ascending order.
    pub fn new(options: CsvOptions, file: &Schema, wanted: Vec<usize>) -> Result<Self> {
        Ok(Self {
            spelling: Spelling::default(),
            matching: Matching::Auto,
            splitter: Splitter::new(&options),
            bad_values: BadValues::new(options.ignore_parse_errors),
            empty_is_record: !options.header
                && matches!(&file.fields()[..], [only] if only.data_type().is_string()),
            may_span_lines: true,
            announced: None,
            rows_to_skip: 0,
            declared: file.fields().clone(),
            layout: Layout::by_position(file.fields().len()),
            schema: Arc::new(file.project(&wanted).map_err(|error| Error::Rows(error.into()))?),
            options,
            wanted,
        })
    }

    /// Like [`Self::new`], with all of a table's options.
    pub fn of(options: TableOptions<'_>, file: &Schema, wanted: &[usize]) -> Result<Self> {
        check_notation(options)?;
        let mut csv = CsvOptions::of(options);
        // Positions in old checkpoints count the records that span lines as one row.
        csv.multi_line |= options.is_set(LEGACY_ROWS.name);
        let mut decoder = Self::new(csv, file, wanted.to_vec())?;
        decoder.bad_values.are_inferred = inferred::is_checked(options);
        if options.is_set(LEGACY_ROWS.name) {
            decoder.bad_values.are_null = false;
            decoder.empty_is_record = false;
        }
        decoder.may_span_lines = rows_may_span_lines(options);
        Ok(Self { spelling: Spelling::of(options, "csv"), matching: Matching::of(options), ..decoder })
    }

    /// Decodes Kafka records, each of which must be one line.
    pub(crate) fn decode_each(&mut self, records: &[&[u8]]) -> Result<RecordBatch, String> {
        let Some(mut index) = self.index() else { return self.split_each(records) };
        let (mut rows, (bytes, ranges)) = (self.start(), joined(records.iter().copied()));
        let text = utf8(&bytes)?;
        for range in ranges {
            let is_indexed = index.add_one(&bytes, range.start..range.end + 1);
            if !is_indexed || index.is_full() {
                self.push_indexed(text, &mut index, &mut rows)?;
            }
            if !is_indexed {
                self.push_line(&text[range], &mut rows)?;
            }
        }
        self.push_indexed(text, &mut index, &mut rows)?;
        self.finish(rows)
    }

    fn split_each(&mut self, records: &[&[u8]]) -> Result<RecordBatch, String> {
        let mut rows = self.start();
        records.iter().try_for_each(|record| self.push_line(utf8(record)?, &mut rows))?;
        self.finish(rows)
    }

    fn column_names(&self) -> Vec<&str> {
        self.declared.iter().map(|field| field.name().as_str()).collect()
    }

    fn index(&self) -> Option<Index> {
        Index::new(&self.options, self.layout.width, self.empty_is_record)
    }

    fn start(&self) -> Rows {
        let (mut columns, mut targets, mut lacking) = (Vec::new(), vec![None; self.layout.width], Vec::new());
        for &index in &self.wanted {
            let (field, position) = (Arc::clone(&self.declared[index]), self.layout.positions[index]);
            match position {
                Some(position) => targets[position] = Some(columns.len()),
                None => lacking.push(columns.len()),
            }
            columns.push(Column::new(field, position, &self.options, self.spelling));
        }
        Rows { columns, targets, lacking, count: 0, cells: Vec::new() }
    }

    /// Appends the records of the index, and clears it.
    fn push_indexed(&mut self, text: &str, index: &mut Index, rows: &mut Rows) -> Result<(), String> {
        if index.records() > 0 {
            // In this order, a record has the same first fault as when it is split.
            for &column in rows.lacking.iter().chain(rows.targets.iter().flatten()) {
                rows.columns[column].extend(
                    text,
                    index,
                    &mut rows.cells,
                    &mut self.splitter,
                    &mut self.bad_values,
                )?;
            }
        }
        rows.count += index.records();
        index.clear();
        Ok(())
    }

    fn push_line(&mut self, mut text: &str, rows: &mut Rows) -> Result<(), String> {
        let before = rows.count;
        while self.splitter.find_record(&mut text, self.empty_is_record) {
            self.push_record(&mut text, rows)?;
        }
        match rows.count - before {
            1 => Ok(()),
            lines => Err(format!("found {lines} lines, but a record must be one line")),
        }
    }

    fn push_record(&mut self, text: &mut &str, rows: &mut Rows) -> Result<(), String> {
        let width = self.layout.width;
        let (columns, targets) = (&mut rows.columns[..], &rows.targets[..]);
        // A wrong number of fields explains a bad value, so it is reported first.
        let (mut has_surplus, mut failure) = (false, None);
        let fields = self.splitter.split(text, |position, text| {
            if position >= width {
                has_surplus |= !text.trim().is_empty();
            } else if let Some(column) = targets[position]
                && let Err(reason) = columns[column].push(text, &mut self.bad_values)
            {
                failure.get_or_insert(reason);
            }
        })?;
        if has_surplus || fields < width && !self.bad_values.are_null {
            return Err(wrong_width(width, fields));
        }
        if fields < width || !rows.lacking.is_empty() {
            let absent = columns.iter_mut().filter(|column| column.position.is_none_or(|at| at >= fields));
            for column in absent {
                column.push_null()?;
            }
        }
        rows.count += 1;
        failure.map_or(Ok(()), Err)
    }

    fn finish(&self, rows: Rows) -> Result<RecordBatch, String> {
        let columns = rows.columns.into_iter().map(Column::finish).collect::<Result<_, _>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows.count));
        RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)
            .map_err(|error| error.to_string())
    }
}

/// Returns the reason why a record with `fields` fields is malformed.
pub fn wrong_width(width: usize, fields: usize) -> String {
    let hint = if fields.min(width) == 1 { " (is `csv.field-delimiter` right?)" } else { "" };
    format!("incorrect number of fields, expected {width} got {fields}{hint}")
}

impl DecodeRecords for CsvDecoder {
    fn format(&self) -> &'static str {
        "csv"
    }

    fn quoting(&self) -> Quoting {
        self.options.quoting()
    }

    fn may_span_lines(&self) -> bool {
        self.may_span_lines
    }

    fn header_records(&self) -> usize {
        usize::from(self.announced.is_some()) + self.options.skip_rows + usize::from(self.options.header)
    }

    fn skips_malformed(&self) -> bool {
        self.options.ignore_parse_errors
    }

    fn decode(&mut self, block: &[u8]) -> Result<RecordBatch, String> {
        let (mut text, mut rows, mut index) = (utf8(block)?, self.start(), self.index());
        let mut to_split = 1;
        // Otherwise a line of spaces is a valid row, which the positions in checkpoints count.
        let skips_spaces = self.layout.width > 1 && !self.bad_values.are_null;
        while !text.is_empty() {
            if let Some(index) = &mut index {
                let indexed = index.add(text.as_bytes(), 0..text.len());
                self.push_indexed(text, index, &mut rows)?;
                if indexed > 0 {
                    (text, to_split) = (&text[indexed..], 1);
                    continue;
                }
            }
            for _ in 0..to_split {
                if self.splitter.find_record(&mut text, self.empty_is_record)
                    && !self.splitter.skip_blank(&mut text, skips_spaces)
                {
                    self.push_record(&mut text, &mut rows)?;
                }
            }
            to_split = SPLIT_RECORDS_MAX.min(2 * to_split);
        }
        self.finish(rows)
    }

    fn detect_framing(&mut self, head: &[u8]) -> Framing {
        self.announced = announced_delimiter(head);
        self.rows_to_skip = self.options.skip_rows;
        self.options.framing()
    }

    fn read_header(&mut self, record: &[u8]) -> Result<bool, String> {
        if let Some(announced) = self.announced.take() {
            return check_delimiter(announced, self.options.delimiter).map(|()| true);
        }
        if self.rows_to_skip > 0 {
            self.rows_to_skip -= 1;
            return Ok(true);
        }
        let Some(header) = Header::parse(&mut self.splitter, record)? else { return Ok(false) };
        if self.matching != Matching::ByPosition {
            self.layout = header.layout(&self.column_names(), self.matching)?;
            let unread =
                (0..header.width).filter(|position| !self.layout.positions.contains(&Some(*position)));
            unread.for_each(|position| self.bad_values.note_unknown(&header.names[position]));
        }
        Ok(true)
    }

    fn judge_first(&mut self, record: &[u8]) -> FirstRecord {
        match Header::parse(&mut self.splitter, record) {
            Ok(Some(fields)) if !self.options.header => fields.judge(&self.column_names()),
            _ => FirstRecord::Row,
        }
    }

    fn unknown_fields(&self) -> &[String] {
        &self.bad_values.unknown_fields
    }

    fn missing_columns(&self) -> Vec<String> {
        let missing = self.wanted.iter().filter(|index| self.layout.positions[**index].is_none());
        missing.map(|index| self.declared[*index].name().clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use arrow::datatypes::{DataType, Field};

    use super::*;

    fn decoder(options: &[(&str, &str)]) -> CsvDecoder {
        let map: BTreeMap<_, _> = options.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
        let schema = Schema::new(vec![
            Field::new("i", DataType::Int32, true),
            Field::new("s", DataType::Utf8View, true),
            Field::new("d", DataType::Decimal128(5, 2), true),
        ]);
        CsvDecoder::new(CsvOptions::of(TableOptions(&map)), &schema, vec![0, 1, 2]).unwrap()
    }

    fn text(batch: &RecordBatch) -> String {
        arrow::util::pretty::pretty_format_batches(std::slice::from_ref(batch)).unwrap().to_string()
    }

    #[test]
    fn values_and_nulls_are_flinks() {
        let batch = decoder(&[]).decode(b"1,\"a,\"\"b\",1.5\n 2 ,,\n,x,3\n").unwrap();
        assert_eq!(
            text(&batch),
            "+---+------+------+\n| i | s    | d    |\n+---+------+------+\n| 1 | a,\"b | 1.50 |\n| 2 |      |      |\n|   | x    | 3.00 |\n+---+------+------+"
        );
        assert_eq!(batch.column(1).null_count(), 0);
        let batch = decoder(&[("csv.null-literal", "NULL")]).decode(b"NULL,NULL,NULL\n").unwrap();
        assert!(batch.columns().iter().all(|column| column.null_count() == 1));
    }

    #[test]
    fn delimiters_comments_and_quotes_are_options() {
        let options =
            [("csv.field-delimiter", ";"), ("csv.allow-comments", "true"), ("csv.quote-character", "'")];
        let batch = decoder(&options).decode(b"#x\n1;'a;b';2\n").unwrap();
        assert_eq!(batch.num_rows(), 1);
        let batch = decoder(&[("csv.disable-quote-character", "true")]).decode(b"1,\"a,2\n").unwrap();
        assert_eq!(batch.num_rows(), 1);
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config::with_cases(1000))]

        #[test]
        fn the_index_agrees_with_the_splitter(
            line in r##"#?(1|"1"||\\N|x),([a,"\\\r\n ]{0,3}|a{50,70}|"(a{20}|""|[,\n]){0,6}"),(1.5|"2" ?|0|),?[\r\n]{0,2}"##,
            options in proptest::sample::subsequence(&[
                ("csv.escape-character", "\\"),
                ("csv.allow-comments", "true"),
                ("csv.null-literal", "0"),
                ("csv.disable-quote-character", "true"),
                ("csv.ignore-parse-errors", "true"),
            ], 0..=3),
        ) {
            let records = [b"7,a,1", line.as_bytes(), b"8,\"b\",2"];
            assert_eq!(decoder(&options).decode_each(&records), decoder(&options).split_each(&records));
        }
    }

    #[test]
    fn errors_give_the_reason() {
        assert_eq!(decoder(&[]).decode(b"x,a,1\n").unwrap_err(), "column `i`: 'x' is not a value of INT");
        assert_eq!(
            decoder(&[]).decode(b"1,a\n").unwrap_err(),
            "incorrect number of fields, expected 3 got 2"
        );
    }
}
