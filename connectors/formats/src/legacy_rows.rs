//! Skips the CSV and JSON rows that `ignore-parse-errors` skipped in checkpoints of format 3 and older.
//!
//! A position in a file counts rows, so a restored job must keep exactly the same ones. Arrow's readers chose
//! them then, and so they do here. A row's values still come from our decoder, unless that refuses the row.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray, RecordBatch, StringArray},
    compute::concat_batches,
    datatypes::{DataType, Field, Fields, Schema, SchemaRef},
    error::ArrowError,
};
use serde_json::{Map, Value};
use thalweg_connector_core::{error::Cause, options::TableOptions};

use crate::{
    csv::CsvOptions,
    json::JsonOptions,
    options::LEGACY_ROWS,
    records::{Framing, Quoting, line_ends},
    schema,
    text::{DecodeRecords, FirstRecord},
};

/// Wraps the decoder of the columns `wanted` of `file`, if the table's options call for it.
pub fn keep(
    decoder: Box<dyn DecodeRecords>,
    options: TableOptions<'_>,
    file: &Schema,
    wanted: &SchemaRef,
) -> Box<dyn DecodeRecords> {
    if !options.is_set(LEGACY_ROWS.name) || !decoder.skips_malformed() {
        return decoder;
    }
    let wanted = Arc::clone(wanted);
    let earlier: Decode = if decoder.format() == "csv" {
        let texts: Fields =
            file.fields().iter().map(|field| Field::new(field.name(), DataType::Utf8, true)).collect();
        let (options, texts) = (CsvOptions::of(options), Arc::new(Schema::new(texts)));
        Box::new(move |block| csv(&options, &texts, &wanted, block))
    } else {
        let options = JsonOptions::of(options);
        Box::new(move |block| json(options, &wanted, block))
    };
    Box::new(LegacyRows { framing: Framing::Lines(decoder.quoting()), decoder, earlier })
}

type Decode = Box<dyn Fn(&[u8]) -> Result<RecordBatch, Cause> + Send>;

struct LegacyRows {
    decoder: Box<dyn DecodeRecords>,
    earlier: Decode,
    framing: Framing,
}

impl DecodeRecords for LegacyRows {
    fn decode(&mut self, block: &[u8]) -> Result<RecordBatch, String> {
        let earlier = || (self.earlier)(block).map_err(|error| error.to_string());
        match self.decoder.decode(block) {
            // No old position lies within an array, which could not be read.
            decoded if self.framing == Framing::Array => decoded,
            Ok(batch) if earlier()?.num_rows() == batch.num_rows() => Ok(batch),
            _ if self.framing.first_end(block).is_none_or(|end| end == block.len()) => earlier(),
            // The reader halves the block until it has found the record.
            _ => Err("the decoders disagree about a record".to_owned()),
        }
    }

    fn detect_framing(&mut self, head: &[u8]) -> Framing {
        self.framing = self.decoder.detect_framing(head);
        self.framing
    }

    fn format(&self) -> &'static str {
        self.decoder.format()
    }

    fn quoting(&self) -> Quoting {
        self.decoder.quoting()
    }

    fn may_span_lines(&self) -> bool {
        self.decoder.may_span_lines()
    }

    fn header_records(&self) -> usize {
        self.decoder.header_records()
    }

    fn skips_malformed(&self) -> bool {
        true
    }

    fn read_header(&mut self, record: &[u8]) -> Result<bool, String> {
        self.decoder.read_header(record)
    }

    fn judge_first(&mut self, record: &[u8]) -> FirstRecord {
        self.decoder.judge_first(record)
    }

    fn missing_columns(&self) -> Vec<String> {
        self.decoder.missing_columns()
    }
}

fn csv(
    options: &CsvOptions,
    texts: &SchemaRef,
    wanted: &SchemaRef,
    block: &[u8],
) -> Result<RecordBatch, Cause> {
    // Arrow cannot disable quoting, but no field starts with NUL.
    let mut builder = arrow::csv::ReaderBuilder::new(Arc::clone(texts))
        .with_delimiter(options.delimiter)
        .with_quote(options.quote.unwrap_or(0))
        .with_batch_size(line_ends(block) as usize + 1);
    if let Some(escape) = options.escape {
        builder = builder.with_escape(escape);
    }
    if options.allow_comments {
        builder = builder.with_comment(b'#');
    }
    let batches = builder.build_buffered(block)?.collect::<Result<Vec<_>, _>>()?;
    let parse = |fields: &ArrayRef, to: &DataType| csv_column(fields, to, options.null_literal.as_deref());
    Ok(schema::convert_batch(&concat_batches(texts, &batches)?, wanted, &parse)?)
}

fn csv_column(fields: &ArrayRef, to: &DataType, null: Option<&str>) -> Result<ArrayRef, ArrowError> {
    let values = fields.as_string::<i32>().iter().map(|field| match to.is_string() {
        true => field.or(Some("")),
        false => field.map(str::trim).filter(|text| !text.is_empty()),
    });
    let values: StringArray = values.map(|value| value.filter(|_| value != null)).collect();
    schema::cast(&(Arc::new(values) as ArrayRef), to)
}

fn json(options: JsonOptions, wanted: &SchemaRef, block: &[u8]) -> Result<RecordBatch, Cause> {
    if options.fail_on_missing_field {
        for line in block.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty()) {
            let object: Map<String, Value> = serde_json::from_slice(line)?;
            if !wanted.fields().iter().all(|field| object.contains_key(field.name())) {
                return Err("a field is missing".into());
            }
        }
    }
    let reader = arrow::json::ReaderBuilder::new(Arc::clone(wanted))
        .with_batch_size(line_ends(block) as usize + 1)
        .with_coerce_primitive(true)
        .build(block)?;
    Ok(concat_batches(wanted, &reader.collect::<Result<Vec<_>, _>>()?)?)
}
