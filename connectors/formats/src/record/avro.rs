//! The `avro` record format: one binary Avro datum without a header.
//!
//! As in Flink, the Avro schema is derived from the table. It is a record of all columns in order, and a
//! nullable column is a union of null and its type.

use std::sync::Arc;

use arrow::{
    array::{Int64Array, RecordBatch},
    compute::{CastOptions, cast_with_options},
    datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef},
};
use arrow_avro::{
    reader::ReaderBuilder,
    schema::{AvroSchema, SchemaStore},
    writer::{Encoder, WriterBuilder, format::AvroBinaryFormat},
};
use thalweg_connector_core::error::{Error, Result};

use super::{DecodeRecords, Decoded, EncodeRecords, Encoded, error_reason, project};
use crate::{
    avro::{self, rows::RowReader},
    schema::cast,
};

/// Decodes Avro datums into batches.
pub struct AvroRecords {
    reader: RowReader,
    rows: SchemaRef,
}

/// Returns the columns with the types that `arrow-avro` reads and writes.
fn avro_columns(schema: &SchemaRef) -> SchemaRef {
    Arc::new(Schema::new(avro_fields(schema.fields())))
}

/// A datum holds no names, so fields are numbered: Avro allows fewer names than SQL.
fn avro_fields(fields: &Fields) -> Fields {
    fields
        .iter()
        .enumerate()
        .map(|(position, field)| avro_field(field).with_name(format!("_avro_{position}")))
        .collect()
}

fn avro_field(field: &FieldRef) -> Field {
    let data_type = match field.data_type() {
        DataType::Utf8View => DataType::Utf8,
        DataType::Int8 | DataType::Int16 => DataType::Int32,
        DataType::List(element) => DataType::List(Arc::new(avro_field(element))),
        DataType::Struct(fields) => DataType::Struct(avro_fields(fields)),
        DataType::Map(entries, sorted) => {
            let DataType::Struct(pair) = entries.data_type() else {
                unreachable!("the entries of a map are a struct")
            };
            // Avro's keys are always strings.
            let pair = vec![Field::new("key", DataType::Utf8, false), avro_field(&pair[1])];
            DataType::Map(Arc::new(Field::new_struct("entries", pair, false)), *sorted)
        }
        other => other.clone(),
    };
    Field::new(field.name(), data_type, field.is_nullable())
}

fn avro_schema(schema: &SchemaRef) -> Result<AvroSchema> {
    AvroSchema::try_from(avro_columns(schema).as_ref()).map_err(|error| {
        Error::Unsupported(format!(
            "the table's columns cannot be represented in Avro: {}",
            error_reason(error)
        ))
    })
}

impl AvroRecords {
    /// Creates a decoder for records with the schema `file`, projected to the columns in `wanted`.
    pub fn new(file: &SchemaRef, wanted: &[usize]) -> Result<Self> {
        let schema = avro_schema(file)?;
        let unsupported = |error| Error::Unsupported(error_reason(error));
        let parsed = avro::schema::Schema::parse(&schema.json_string, &[]).map_err(Error::Unsupported)?;
        // The library tells which Arrow types correspond to what it writes.
        let mut store = SchemaStore::new();
        store.register(schema).map_err(unsupported)?;
        let stored = ReaderBuilder::new()
            .with_writer_schema_store(store)
            .build_decoder()
            .map_err(unsupported)?
            .schema();
        let reader = RowReader::new(parsed, stored.fields(), wanted).map_err(Error::Unsupported)?;
        Ok(Self { reader, rows: project(file, wanted)? })
    }
}

impl DecodeRecords for AvroRecords {
    fn format(&self) -> &'static str {
        "avro"
    }

    fn decode(&mut self, records: &[&[u8]]) -> Result<Decoded, String> {
        if records.is_empty() {
            return Ok(Decoded { rows: RecordBatch::new_empty(Arc::clone(&self.rows)), changes: None });
        }
        let mut rows = self.reader.start(records.len());
        // Errors name the table's column, and not the numbered field.
        for (column, field) in rows.children.iter_mut().zip(self.rows.fields()) {
            column.path.clone_from(field.name());
        }
        for record in records {
            let mut rest = *record;
            let reason = match self.reader.read(&mut rest, &mut rows) {
                Ok(()) if rest.is_empty() => continue,
                Ok(()) => format!(
                    "only {} of its {} bytes match the table's columns",
                    record.len() - rest.len(),
                    record.len()
                ),
                Err(reason) => reason,
            };
            return Err(format!(
                "{reason} (declare the columns in the order of the writer's fields, with NOT NULL where a \
                 field is no union with null; records with a schema registry's header need `avro-confluent`)"
            ));
        }
        let rows = RowReader::finish(rows)?;
        let columns = rows.columns().iter().zip(self.rows.fields());
        let columns = columns.map(|(column, field)| cast(column, field.data_type()).map_err(error_reason));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        let options = arrow::array::RecordBatchOptions::new().with_row_count(Some(records.len()));
        let rows = RecordBatch::try_new_with_options(Arc::clone(&self.rows), columns, &options);
        Ok(Decoded { rows: rows.map_err(error_reason)?, changes: None })
    }
}

/// Encodes each row as an Avro datum.
pub struct AvroRecordEncoder {
    encoder: Encoder,
    columns: SchemaRef,
}

impl AvroRecordEncoder {
    /// Creates the encoder. Fails if a column's type has no Avro equivalent.
    pub fn new(schema: &SchemaRef) -> Result<Self> {
        avro_schema(schema)?;
        let columns = avro_columns(schema);
        let encoder = WriterBuilder::new(columns.as_ref().clone()).build_encoder::<AvroBinaryFormat>();
        let encoder = encoder.map_err(|error| Error::Unsupported(error_reason(error)))?;
        Ok(Self { encoder, columns })
    }
}

impl EncodeRecords for AvroRecordEncoder {
    fn encode_all(&mut self, rows: &RecordBatch, _weights: Option<&Int64Array>) -> Result<Encoded> {
        let strict = CastOptions { safe: false, ..Default::default() };
        let columns = rows.columns().iter().zip(self.columns.fields());
        let columns = columns.map(|(column, field)| cast_with_options(column, field.data_type(), &strict));
        let columns = columns.collect::<Result<Vec<_>, _>>().map_err(|error| Error::Rows(error.into()))?;
        let rows = RecordBatch::try_new(Arc::clone(&self.columns), columns)
            .map_err(|error| Error::Rows(error.into()))?;
        self.encoder.encode(&rows).map_err(|error| Error::Invalid(error_reason(error)))?;
        Ok(self.encoder.flush().iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{Decimal128Array, Int32Array, StringViewArray, TimestampMillisecondArray},
        datatypes::TimeUnit,
    };

    use super::*;

    fn rows() -> RecordBatch {
        let schema = Arc::new(Schema::new(vec![
            Field::new("i", DataType::Int32, false),
            Field::new("s", DataType::Utf8View, true),
            Field::new("t", DataType::Timestamp(TimeUnit::Millisecond, None), true),
            Field::new("l", DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into())), true),
            Field::new("d", DataType::Decimal128(12, 2), true),
        ]));
        RecordBatch::try_new(
            schema,
            vec![
                Arc::new(Int32Array::from(vec![1, -64])),
                Arc::new(StringViewArray::from(vec![Some("ab"), None])),
                Arc::new(TimestampMillisecondArray::from(vec![Some(3), None])),
                Arc::new(TimestampMillisecondArray::from(vec![Some(4), None]).with_timezone("UTC")),
                Arc::new(
                    Decimal128Array::from(vec![Some(150), None]).with_precision_and_scale(12, 2).unwrap(),
                ),
            ],
        )
        .unwrap()
    }

    #[test]
    fn the_encoding_follows_the_avro_specification() {
        let rows = rows();
        let records = AvroRecordEncoder::new(&rows.schema()).unwrap().encode(&rows, None).unwrap();
        // Integers are zigzag-encoded. A union starts with its branch (0 is null) and a string with its
        // length. The decimal is not compared, because it may be minimal or padded to its precision.
        assert_eq!(&records[0][..9], [2, 2, 4, b'a', b'b', 2, 6, 2, 8]);
        assert_eq!(&records[1][..], [127, 0, 0, 0, 0]);
        let mut decoder = AvroRecords::new(&rows.schema(), &[0, 1, 2, 3, 4]).unwrap();
        let bytes: Vec<&[u8]> = records.iter().map(|record| &record[..]).collect();
        assert_eq!(decoder.decode(&bytes).unwrap().rows, rows);
        let mut some = AvroRecords::new(&rows.schema(), &[1]).unwrap();
        assert_eq!(some.decode(&bytes).unwrap().rows, rows.project(&[1]).unwrap());
    }

    #[test]
    fn short_and_long_records_are_malformed() {
        let rows = rows();
        let mut decoder = AvroRecords::new(&rows.schema(), &[0]).unwrap();
        for bad in [&b""[..], &[2, 2, 4, b'a'], &[2, 0, 0, 0, 0, 0], &[2, 9]] {
            assert!(decoder.decode(&[bad]).is_err(), "{bad:?}");
        }
        assert_eq!(decoder.decode(&[&[2, 0, 0, 0, 0]]).unwrap().rows.num_rows(), 1);
    }
}
