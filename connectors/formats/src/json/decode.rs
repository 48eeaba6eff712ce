//! Decodes the JSON objects of files and Kafka records into batches.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{AsArray as _, RecordBatch, RecordBatchOptions},
    datatypes::{DataType, FieldRef, Fields, Schema, SchemaRef},
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};
use thalweg_plan::lanes::prefetch;

use super::{
    columns::{Row, Rules},
    framing,
    layouts::LayoutCache,
    null_padding::NullColumns,
    objects::{FieldSlot, ObjectReader},
    tape::Tape,
};
use crate::{
    bad_values::{BadValues, utf8},
    blocks::BYTE_ORDER_MARK,
    inferred,
    options::LEGACY_ROWS,
    records::{Framing, Quoting},
    scalar::{Cell, Spelling},
    text::DecodeRecords,
};

/// The columns are extended after this much text, or at this many values, while both are still in the cache.
const WINDOW_BYTES: usize = 16 << 10;
const PENDING_MAX: usize = 2048;
/// Wide rows still share the calls for each column.
const WINDOW_ROWS_MIN: usize = 16;
/// This many cache lines of each record are loaded ahead.
const PREFETCH_LINES: usize = 6;
/// Follows the last record of a window, for the vector loads that reach beyond it.
const PADDING: [u8; 72] = [b'\n'; _];

/// The `json.*` options that apply to reading.
#[derive(Debug, Clone, Copy)]
pub struct JsonOptions {
    /// Whether to read bad values as NULL and skip malformed rows.
    pub ignore_parse_errors: bool,
    /// Whether a missing field is an error instead of NULL.
    pub fail_on_missing_field: bool,
}

impl JsonOptions {
    /// Reads the settings from a table's validated options.
    pub fn of(options: TableOptions<'_>) -> Self {
        Self {
            ignore_parse_errors: options.is_set("json.ignore-parse-errors"),
            fail_on_missing_field: options.is_set("json.fail-on-missing-field"),
        }
    }
}

/// Decodes blocks of JSON objects into batches.
pub struct JsonDecoder {
    rules: Rules,
    skips_malformed: bool,
    framing: Framing,
    /// All columns that the table expects in an object.
    declared: Fields,
    schema: SchemaRef,
    /// The columns of `schema`, without the nested fields that are skipped.
    read: Fields,
    null_columns: NullColumns,
    /// Kept from batch to batch, unless one fails.
    pub(super) builder: Option<BatchBuilder>,
}

/// Collects the slots of a window of objects, and then appends them column by column.
pub(super) struct BatchBuilder {
    pub reader: ObjectReader,
    pub layouts: LayoutCache,
    pub slots: Vec<FieldSlot>,
    /// The first slot of each object that the columns do not have yet.
    objects: Vec<usize>,
    columns: Row,
    rows: usize,
    cells: Vec<Cell>,
}

impl BatchBuilder {
    #[inline]
    fn read(&mut self, tape: &mut Tape<'_>, bad_values: &mut BadValues) -> Result<(), String> {
        let first = self.slots.len();
        let start = tape.position;
        if !self.layouts.read(tape, &mut self.slots) {
            self.reader.read(tape, &mut self.slots, bad_values)?;
            self.layouts.learn(tape.whole().as_bytes(), start..tape.position, &self.slots[first..]);
        }
        self.objects.push(first);
        self.rows += 1;
        Ok(())
    }

    /// Appends the pending objects to the columns, and empties the tape.
    fn flush(&mut self, tape: &mut Tape<'_>, rules: &mut Rules) -> Result<(), String> {
        let outcome = self.columns.extend(tape, &self.slots, &self.objects, &mut self.cells, rules);
        self.objects.clear();
        self.slots.clear();
        tape.tokens.clear();
        outcome.map_err(|(_, reason)| reason)
    }
}

impl JsonDecoder {
    /// Creates a decoder that reads the columns of `schema` and ignores other fields.
    pub fn new(options: JsonOptions, schema: SchemaRef) -> Self {
        Self::with_spelling(options, Spelling::default(), schema)
    }

    /// Creates a decoder with all of a table's options, for the columns of `file` that `wanted` lists.
    pub fn of(options: TableOptions<'_>, file: &Schema, wanted: &[usize]) -> Result<Self> {
        let schema = Arc::new(file.project(wanted).map_err(|error| Error::Rows(error.into()))?);
        let mut decoder =
            Self::with_spelling(JsonOptions::of(options), Spelling::of(options, "json"), schema);
        decoder.rules.bad_values.are_null &= !options.is_set(LEGACY_ROWS.name);
        decoder.rules.bad_values.are_inferred = inferred::is_checked(options);
        Ok(Self { declared: file.fields().clone(), ..decoder })
    }

    pub(crate) fn with_spelling(options: JsonOptions, spelling: Spelling, schema: SchemaRef) -> Self {
        let JsonOptions { ignore_parse_errors, fail_on_missing_field } = options;
        Self {
            rules: Rules { spelling, bad_values: BadValues::new(ignore_parse_errors), fail_on_missing_field },
            skips_malformed: ignore_parse_errors,
            framing: Framing::Objects,
            declared: schema.fields().clone(),
            read: schema.fields().clone(),
            null_columns: NullColumns::default(),
            schema,
            builder: None,
        }
    }

    /// See [`crate::record::DecodeRecords::skip_unread_fields`].
    pub(crate) fn skip_unread_fields(&mut self, column: usize, read: &[String], drops_malformed: bool) {
        let row = self.schema.field(column);
        let DataType::Struct(fields) = row.data_type() else { return };
        let is_needed = |field: &&FieldRef| {
            read.contains(field.name())
                || !field.is_nullable()
                || self.rules.fail_on_missing_field
                || drops_malformed && !(self.rules.bad_values.are_null && has_null_for_bad_values(field))
        };
        let narrow = DataType::Struct(fields.iter().filter(is_needed).cloned().collect());
        let mut columns = self.read.to_vec();
        columns[column] = Arc::new(row.clone().with_data_type(narrow));
        self.read = columns.into();
        self.builder = None;
    }

    /// Decodes several texts into one batch. `check` is told each text and its number of objects.
    pub(crate) fn decode_each(
        &mut self,
        texts: &[&[u8]],
        mut check: impl FnMut(&[u8], usize) -> Result<(), String>,
    ) -> Result<RecordBatch, String> {
        let mut builder = self.start();
        // Records are copied to a small window, so that none needs a check of UTF-8 or a short last load of
        // its own.
        let mut window = Vec::with_capacity(2 * WINDOW_BYTES);
        let mut ranges = Vec::with_capacity(texts.len().min(PENDING_MAX));
        for (index, text) in texts.iter().enumerate() {
            let start = window.len();
            window.extend_from_slice(without_mark(text));
            ranges.push(start..window.len());
            window.push(b'\n');
            if window.len() >= WINDOW_BYTES && ranges.len() >= WINDOW_ROWS_MIN || index + 1 == texts.len() {
                window.extend_from_slice(&PADDING);
                // The next window's records load while this one's are parsed.
                let mut upcoming = texts[index + 1..].iter();
                self.append(&mut builder, utf8(&window)?, &ranges, |text, objects| {
                    if let Some(next) = upcoming.next() {
                        (0..PREFETCH_LINES).for_each(|line| prefetch(next, 64 * line));
                    }
                    check(text, objects)
                })?;
                window.clear();
                ranges.clear();
            }
        }
        self.finish(builder)
    }

    fn start(&mut self) -> BatchBuilder {
        self.builder.take().unwrap_or_else(|| BatchBuilder {
            reader: ObjectReader::new(&self.read, &self.declared, 1),
            layouts: LayoutCache::default(),
            slots: Vec::new(),
            objects: Vec::new(),
            columns: Row::new(&self.read, "", self.rules.spelling),
            rows: 0,
            cells: Vec::new(),
        })
    }

    fn append(
        &mut self,
        builder: &mut BatchBuilder,
        whole: &str,
        texts: &[Range<usize>],
        mut check: impl FnMut(&[u8], usize) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut tape = Tape::new(whole);
        let mut flushed = 0;
        let parsed = texts.iter().try_for_each(|text| {
            let before = builder.rows;
            tape.read_objects(text.clone(), self.framing, |tape| {
                let is_full = tape.position - flushed >= WINDOW_BYTES || builder.slots.len() >= PENDING_MAX;
                if is_full && builder.objects.len() >= WINDOW_ROWS_MIN || tape.tokens.len() >= PENDING_MAX {
                    flushed = tape.position;
                    builder.flush(tape, &mut self.rules)?;
                }
                builder.read(tape, &mut self.rules.bad_values)
            })?;
            check(&whole.as_bytes()[text.clone()], builder.rows - before)
        });
        // A bad value in a pending object lies before the place where parsing failed.
        builder.flush(&mut tape, &mut self.rules).and(parsed)
    }

    fn finish(&mut self, mut builder: BatchBuilder) -> Result<RecordBatch, String> {
        let options = RecordBatchOptions::new().with_row_count(Some(std::mem::take(&mut builder.rows)));
        let mut columns = builder.columns.finish(self.rules.spelling).map_err(|error| error.to_string())?;
        for (column, field) in columns.iter_mut().zip(self.schema.fields()) {
            if let DataType::Struct(declared) = field.data_type()
                && column.as_struct().num_columns() < declared.len()
            {
                *column = self
                    .null_columns
                    .complete(column.as_struct(), declared)
                    .map_err(|error| error.to_string())?;
            }
        }
        self.builder = Some(builder);
        RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)
            .map_err(|error| error.to_string())
    }
}

/// Returns whether, with `ignore-parse-errors`, no value of the field can make its row malformed.
fn has_null_for_bad_values(field: &FieldRef) -> bool {
    field.is_nullable()
        && match field.data_type() {
            DataType::Struct(fields) => fields.iter().all(has_null_for_bad_values),
            DataType::List(element) => has_null_for_bad_values(element),
            DataType::Boolean | DataType::Date32 | DataType::Timestamp(..) => true,
            other => other.is_numeric() || other.is_string(),
        }
}

fn without_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text)
}

impl DecodeRecords for JsonDecoder {
    fn format(&self) -> &'static str {
        "json"
    }

    /// JSON escapes newlines inside strings, so quotes do not matter for finding lines.
    fn quoting(&self) -> Quoting {
        Quoting::default()
    }

    fn header_records(&self) -> usize {
        0
    }

    fn skips_malformed(&self) -> bool {
        self.skips_malformed
    }

    fn decode(&mut self, block: &[u8]) -> Result<RecordBatch, String> {
        let text = utf8(without_mark(block))?;
        let mut builder = self.start();
        self.append(&mut builder, text, &[0..text.len()], |_, _| Ok(()))?;
        self.finish(builder)
    }

    fn detect_framing(&mut self, head: &[u8]) -> Framing {
        self.framing = framing::detect(head);
        self.framing
    }

    fn unknown_fields(&self) -> &[String] {
        &self.rules.bad_values.unknown_fields
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{Field, TimeUnit};

    use super::*;

    fn decoder(fail_on_missing_field: bool) -> JsonDecoder {
        let schema = Schema::new(vec![
            Field::new("i", DataType::Int32, true),
            Field::new("s", DataType::Utf8View, true),
            Field::new("t", DataType::Timestamp(TimeUnit::Millisecond, None), true),
        ]);
        JsonDecoder::new(JsonOptions { ignore_parse_errors: false, fail_on_missing_field }, Arc::new(schema))
    }

    #[test]
    fn both_forms_of_timestamps_are_read() {
        let lines = b"{\"t\":\"2024-01-02 03:04:05.6\"}\n{\"t\":\"2024-01-02T03:04:05.6\",\"i\":1,\"s\":2}\n";
        let batch = decoder(false).decode(lines).unwrap();
        assert_eq!(batch.num_rows(), 2);
        assert_eq!(batch.column(2).slice(0, 1).as_ref(), batch.column(2).slice(1, 1).as_ref());
        assert_eq!(batch.column(0).null_count(), 1);
    }

    #[test]
    fn missing_fields_may_be_an_error() {
        assert_eq!(decoder(true).decode(b"{\"i\":1,\"s\":null}\n").unwrap_err(), "the field `t` is missing");
        assert!(decoder(true).decode(b"{\"i\":1,\"s\":null,\"t\":null}\n").is_ok());
    }

    #[test]
    fn non_objects_and_truncated_objects_are_malformed() {
        for line in ["[1]\n", "{\"i\":\"x\"}\n", "{\"i\":1", "{]\n"] {
            assert!(decoder(false).decode(line.as_bytes()).is_err(), "{line}");
        }
    }
}
