//! The `debezium-json` changelog format.
//!
//! Each record is an envelope `{"before": row, "after": row, "op": "c" | "r" | "u" | "d"}`. An update becomes
//! a retraction of the old row and an insertion of the new one.

use std::sync::Arc;

use arrow::{
    array::{
        Array as _, ArrayRef, AsArray as _, Int64Array, RecordBatch, RecordBatchOptions, StringArray,
        StructArray, UInt32Array,
    },
    buffer::NullBuffer,
    compute::{concat, take},
    datatypes::{DataType, Field, Fields, Schema, SchemaRef},
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use super::{
    DecodeRecords, Decoded, EncodeRecords, Encoded, RowChanges, error_reason,
    json::{JsonRecordEncoder, exactly_one},
    project,
};
use crate::{
    json::{JsonDecoder, JsonOptions, JsonWriter},
    scalar::Spelling,
};

/// Decodes Debezium envelopes into weighted rows.
pub struct DebeziumRecords {
    rows: SchemaRef,
    envelopes: JsonDecoder,
    /// Whether the envelope is nested in a `payload` field (`debezium-json.schema-include`).
    has_schema: bool,
}

/// Returns the fields of an envelope whose rows have `columns`.
fn envelope(columns: &Fields) -> Fields {
    // A `before` row may hold only its key, so parse all columns as nullable. NOT NULL is checked when the
    // output batch is built.
    let nullable = |field: &Arc<Field>| field.as_ref().clone().with_nullable(true);
    let row = DataType::Struct(columns.iter().map(nullable).collect());
    Fields::from(vec![
        Field::new("before", row.clone(), true),
        Field::new("after", row, true),
        Field::new("op", DataType::Utf8, true),
    ])
}

impl DebeziumRecords {
    /// Creates a decoder for rows with the schema `file`, projected to the columns in `wanted`.
    pub fn new(options: TableOptions<'_>, file: &SchemaRef, wanted: &[usize]) -> Result<Self> {
        let rows = project(file, wanted)?;
        let has_schema = options.is_set("debezium-json.schema-include");
        let fields = envelope(rows.fields());
        let envelope = match has_schema {
            true => Schema::new(vec![Field::new("payload", DataType::Struct(fields), true)]),
            false => Schema::new(fields),
        };
        let ignore_parse_errors = options.is_set("debezium-json.ignore-parse-errors");
        let envelopes = JsonDecoder::with_spelling(
            JsonOptions { ignore_parse_errors, fail_on_missing_field: false },
            Spelling { numeric_times: true, ..Spelling::of(options, "debezium-json") },
            Arc::new(envelope),
        );
        Ok(Self { rows, envelopes, has_schema })
    }
}

/// The rows to emit, as indices into all `before` rows followed by all `after` rows.
#[derive(Default)]
struct OutputRows {
    positions: Vec<u32>,
    changes: RowChanges,
}

impl OutputRows {
    fn push(&mut self, record: usize, position: usize, weight: i64) {
        self.positions.push(position as u32);
        self.changes.origins.push(record as u32);
        self.changes.weights.push(weight);
    }
}

fn pick(before: &StructArray, after: &StructArray, ops: &StringArray) -> Result<OutputRows, String> {
    let mut picked = OutputRows::default();
    let count = ops.len();
    for record in 0..count {
        let op = if ops.is_null(record) { "" } else { ops.value(record) };
        let removes = matches!(op, "u" | "d");
        let adds = matches!(op, "c" | "r" | "u");
        if !removes && !adds {
            return Err(format!("`op` is `{op}`, and not one of `c`, `r`, `u`, `d`"));
        }
        if removes && before.is_null(record) {
            return Err(format!(
                "`before` is null in a change of kind `{op}`; the source must log whole old rows (in PostgreSQL: REPLICA \
                 IDENTITY FULL)"
            ));
        }
        if adds && after.is_null(record) {
            return Err(format!("`after` is null in a change of kind `{op}`"));
        }
        if removes {
            picked.push(record, record, -1);
        }
        if adds {
            picked.push(record, count + record, 1);
        }
    }
    Ok(picked)
}

impl DecodeRecords for DebeziumRecords {
    fn format(&self) -> &'static str {
        "debezium-json"
    }

    fn decode(&mut self, records: &[&[u8]]) -> Result<Decoded, String> {
        let envelopes = self.envelopes.decode_each(records, |_, objects| exactly_one(objects))?;
        let columns: Vec<ArrayRef> = match self.has_schema {
            false => envelopes.columns().to_vec(),
            true => envelopes.column(0).as_struct().columns().to_vec(),
        };
        let [before, after, op] = &columns[..] else {
            return Err("the envelope has unexpected fields".to_owned());
        };
        let (before, after) = (before.as_struct(), after.as_struct());
        let picked = pick(before, after, op.as_string::<i32>())?;
        let positions = UInt32Array::from(picked.positions);
        let columns = before.columns().iter().zip(after.columns());
        let only_inserts = picked.changes.weights.iter().all(|weight| *weight > 0);
        let columns = columns.map(|(before, after)| match only_inserts {
            true => Ok(Arc::clone(after)),
            false => take(&concat(&[before.as_ref(), after.as_ref()])?, &positions, None),
        });
        let columns = columns.collect::<Result<Vec<_>, _>>().map_err(error_reason)?;
        let options = RecordBatchOptions::new().with_row_count(Some(positions.len()));
        let rows = RecordBatch::try_new_with_options(Arc::clone(&self.rows), columns, &options);
        Ok(Decoded { rows: rows.map_err(error_reason)?, changes: Some(picked.changes) })
    }
}

/// Encodes an insertion as `c` and a retraction as `d`, as Flink does.
pub struct DebeziumEncoder {
    envelope: SchemaRef,
    rows: Fields,
    json: JsonRecordEncoder,
}

impl DebeziumEncoder {
    /// Creates an encoder for rows with `schema`, which excludes the weight column.
    pub fn new(options: TableOptions<'_>, schema: &SchemaRef) -> Self {
        let fields = envelope(schema.fields());
        let rows = match fields[0].data_type() {
            DataType::Struct(rows) => rows.clone(),
            _ => Fields::empty(),
        };
        Self {
            envelope: Arc::new(Schema::new(fields)),
            rows,
            json: JsonRecordEncoder(JsonWriter::of(options, "debezium-json")),
        }
    }
}

impl EncodeRecords for DebeziumEncoder {
    fn encode_all(&mut self, rows: &RecordBatch, weights: Option<&Int64Array>) -> Result<Encoded> {
        let failed = |error: arrow::error::ArrowError| Error::Rows(error.into());
        let weight = |row: usize| weights.map_or(1, |weights| weights.value(row));
        let repeated = |row: usize| std::iter::repeat_n(row as u32, weight(row).unsigned_abs() as usize);
        let positions: UInt32Array = (0..rows.num_rows()).flat_map(repeated).collect::<Vec<_>>().into();
        let is_new: Vec<bool> =
            positions.values().iter().map(|position| weight(*position as usize) > 0).collect();
        let columns = rows.columns().iter().map(|column| take(column, &positions, None));
        let columns = columns.collect::<Result<Vec<_>, _>>().map_err(failed)?;
        let side = |exists: Vec<bool>| {
            let nulls = Some(NullBuffer::from(exists));
            StructArray::try_new_with_length(self.rows.clone(), columns.clone(), nulls, positions.len())
        };
        let before = side(is_new.iter().map(|new| !new).collect()).map_err(failed)?;
        let after = side(is_new.clone()).map_err(failed)?;
        let ops: StringArray = is_new.iter().map(|new| Some(if *new { "c" } else { "d" })).collect();
        let envelopes = RecordBatch::try_new(
            Arc::clone(&self.envelope),
            vec![Arc::new(before), Arc::new(after), Arc::new(ops)],
        );
        self.json.encode_all(&envelopes.map_err(failed)?, None)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn schema() -> SchemaRef {
        Arc::new(Schema::new(vec![
            Field::new("id", DataType::Int32, false),
            Field::new("name", DataType::Utf8View, true),
        ]))
    }

    fn decode(records: &[&str]) -> Result<Decoded, String> {
        let options = BTreeMap::new();
        let mut decoder = DebeziumRecords::new(TableOptions(&options), &schema(), &[0, 1]).unwrap();
        let records: Vec<&[u8]> = records.iter().map(|record| record.as_bytes()).collect();
        decoder.decode(&records)
    }

    #[test]
    fn changes_have_weights() {
        let decoded = decode(&[
            r#"{"before":null,"after":{"id":1,"name":"a"},"op":"c","ts_ms":1}"#,
            r#"{"before":{"id":1,"name":"a"},"after":{"id":1,"name":"b"},"op":"u"}"#,
            r#"{"before":{"id":1,"name":"b"},"after":null,"op":"d"}"#,
        ])
        .unwrap();
        let changes = decoded.changes.clone().unwrap();
        assert_eq!(changes.origins, [0, 1, 1, 2]);
        assert_eq!(changes.weights, [1, -1, 1, -1]);
        let names = arrow::compute::cast(decoded.rows.column(1), &DataType::Utf8).unwrap();
        let names: Vec<_> = names.as_string::<i32>().iter().flatten().map(str::to_owned).collect();
        assert_eq!(names, ["a", "a", "b", "b"]);
        let weights = Int64Array::from(changes.weights);
        let options = BTreeMap::new();
        let encoded = DebeziumEncoder::new(TableOptions(&options), &schema())
            .encode(&decoded.rows, Some(&weights))
            .unwrap();
        assert_eq!(&encoded[0][..], br#"{"before":null,"after":{"id":1,"name":"a"},"op":"c"}"#);
        assert_eq!(&encoded[1][..], br#"{"before":{"id":1,"name":"a"},"after":null,"op":"d"}"#);
    }

    #[test]
    fn incomplete_envelopes_are_malformed() {
        assert!(decode(&[r#"{"after":{"id":1},"op":"u"}"#]).unwrap_err().contains("REPLICA IDENTITY"));
        assert!(decode(&[r#"{"before":{"id":1},"op":"x"}"#]).unwrap_err().contains("`x`"));
        assert!(decode(&[r#"{"op":"c"}"#]).unwrap_err().contains("`after` is null"));
        assert!(decode(&[r#"{"after":{"name":"a"},"op":"c"}"#]).is_err());
    }
}
