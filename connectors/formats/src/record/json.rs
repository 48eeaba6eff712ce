//! The `json` record format: an object or an array of objects per record.

use arrow::{
    array::{Int64Array, RecordBatch},
    datatypes::SchemaRef,
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use super::{DecodeRecords, Decoded, EncodeRecords, Encoded, RowChanges};
use crate::{
    bytes_text::BytesEncoding,
    json::{JsonDecoder, JsonWriter},
};

/// Decodes JSON records into batches.
pub struct JsonRecords(JsonDecoder);

impl JsonRecords {
    /// Creates a decoder for the columns of `file` whose indices are in `wanted`.
    pub fn new(options: TableOptions<'_>, file: &SchemaRef, wanted: &[usize]) -> Result<Self> {
        JsonDecoder::of(options, file, wanted).map(Self)
    }
}

/// Checks the number of objects in a record that must hold one.
pub fn exactly_one(objects: usize) -> Result<(), String> {
    match objects {
        0 => Err("there is no object".to_owned()),
        1 => Ok(()),
        _ => Err("there is more than one object".to_owned()),
    }
}

impl DecodeRecords for JsonRecords {
    fn format(&self) -> &'static str {
        "json"
    }

    fn skip_unread_fields(&mut self, column: usize, read: &[String], drops_malformed: bool) {
        self.0.skip_unread_fields(column, read, drops_malformed);
    }

    fn decode(&mut self, records: &[&[u8]]) -> Result<Decoded, String> {
        let mut counts = Vec::with_capacity(records.len());
        let rows = self.0.decode_each(records, |text, objects| {
            counts.push(objects);
            if objects == 1 || text.trim_ascii_start().starts_with(b"[") {
                Ok(())
            } else {
                exactly_one(objects)
            }
        })?;
        let changes = counts.iter().any(|count| *count != 1).then(|| RowChanges {
            origins: (0..)
                .zip(counts)
                .flat_map(|(record, count)| std::iter::repeat_n(record, count))
                .collect(),
            weights: vec![1; rows.num_rows()],
        });
        Ok(Decoded { rows, changes })
    }
}

/// Encodes each row as a JSON object.
pub struct JsonRecordEncoder(pub(super) JsonWriter);

impl JsonRecordEncoder {
    /// Creates an encoder from a table's `json.*` options.
    pub fn new(options: TableOptions<'_>) -> Self {
        Self(JsonWriter::of(options, "json"))
    }

    /// Creates an encoder with a chrono timestamp format. NULL fields are omitted unless `explicit_nulls` is
    /// set.
    pub fn with(timestamp_format: &'static str, explicit_nulls: bool) -> Self {
        Self(JsonWriter { timestamp_format, explicit_nulls, bytes: BytesEncoding::Base64 })
    }
}

impl EncodeRecords for JsonRecordEncoder {
    fn encode_all(&mut self, rows: &RecordBatch, _weights: Option<&Int64Array>) -> Result<Encoded> {
        let mut text = Vec::with_capacity(rows.num_rows() * 64);
        self.0.write(rows, &mut text).map_err(|error| Error::Rows(error.into()))?;
        // JSON escapes newlines inside strings, so every raw newline ends an object.
        let records = Encoded::of_lines(memchr::memchr_iter(b'\n', &text).map(|end| end + 1).collect(), text);
        match records.count() == rows.num_rows() {
            true => Ok(records),
            false => Err(Error::Internal("the JSON writer dropped rows".to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field, Schema, TimeUnit};

    use super::*;

    fn decode(fail_on_missing_field: bool, records: &[&str]) -> Result<RecordBatch, String> {
        let schema = Schema::new(vec![
            Field::new("i", DataType::Int32, true),
            Field::new("t", DataType::Timestamp(TimeUnit::Millisecond, None), true),
        ]);
        let options = [("json.fail-on-missing-field".to_owned(), fail_on_missing_field.to_string())].into();
        let mut decoder = JsonRecords::new(TableOptions(&options), &schema.into(), &[0, 1]).unwrap();
        let records: Vec<&[u8]> = records.iter().map(|record| record.as_bytes()).collect();
        decoder.decode(&records).map(|decoded| decoded.rows)
    }

    #[test]
    fn a_record_is_one_object() {
        assert_eq!(decode(false, &["{\"i\":1}", " {\"i\":\n2} ", "{}"]).unwrap().num_rows(), 3);
        assert_eq!(decode(false, &[]).unwrap().num_rows(), 0);
        assert_eq!(decode(false, &["{\"i\":1}{\"i\":2}"]).unwrap_err(), "there is more than one object");
        assert_eq!(decode(false, &[""]).unwrap_err(), "there is no object");
        assert_eq!(decode(false, &["{\"i\":1"]).unwrap_err(), "the object does not end");
        for bad in ["[1]", "1", "{\"i\":\"x\"}", "{]", "\u{0}"] {
            assert!(decode(false, &[bad]).is_err(), "{bad}");
        }
    }

    #[test]
    fn missing_fields_may_be_an_error() {
        assert_eq!(decode(true, &["{\"i\":1}"]).unwrap_err(), "the field `t` is missing");
        assert!(decode(true, &["{\"i\":1,\"t\":null}"]).is_ok());
    }

    #[test]
    fn encoding_round_trips() {
        let rows = decode(false, &["{\"i\":1,\"t\":\"2024-01-02T03:04:05.6\"}", "{\"i\":null}"]).unwrap();
        let records = JsonRecordEncoder::with("%Y-%m-%d %H:%M:%S%.f", true).encode(&rows, None).unwrap();
        assert_eq!(&records[0][..], b"{\"i\":1,\"t\":\"2024-01-02 03:04:05.600\"}");
        assert_eq!(&records[1][..], b"{\"i\":null,\"t\":null}");
        let texts: Vec<&str> = records.iter().map(|record| std::str::from_utf8(record).unwrap()).collect();
        assert_eq!(decode(false, &texts).unwrap(), rows);
    }
}
