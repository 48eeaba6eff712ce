//! The `csv` record format: one CSV line per record, using the file format's decoder and encoder.

use arrow::{
    array::{Int64Array, RecordBatch},
    datatypes::SchemaRef,
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use super::{DecodeRecords, Decoded, EncodeRecords, Encoded};
use crate::{
    csv::{CsvDecoder, CsvOptions, CsvWriter, check_columns, check_writable},
    records::{Quoting, Scanner},
};

/// Decodes CSV records into batches.
pub struct CsvRecords {
    decoder: CsvDecoder,
}

impl CsvRecords {
    /// Creates a decoder for records with the schema `file`, projected to the columns in `wanted`.
    pub fn new(options: TableOptions<'_>, file: &SchemaRef, wanted: &[usize]) -> Result<Self> {
        check_columns(file)?;
        // This option only tells where the records of a file end.
        let mut options = options.0.clone();
        options.remove("csv.multi-line");
        Ok(Self { decoder: CsvDecoder::of(TableOptions(&options), file, wanted)? })
    }
}

impl DecodeRecords for CsvRecords {
    fn format(&self) -> &'static str {
        "csv"
    }

    fn decode(&mut self, records: &[&[u8]]) -> Result<Decoded, String> {
        Ok(Decoded { rows: self.decoder.decode_each(records)?, changes: None })
    }
}

/// Encodes each row as a CSV line without the trailing newline.
pub struct CsvRecordEncoder {
    writer: CsvWriter,
    quoting: Quoting,
}

impl CsvRecordEncoder {
    /// Creates the encoder. Fails if a column has a nested type.
    pub fn new(options: TableOptions<'_>, schema: &SchemaRef) -> Result<Self> {
        check_columns(schema)?;
        check_writable(options)?;
        Ok(Self { writer: CsvWriter::new(options), quoting: CsvOptions::of(options).quoting() })
    }
}

impl EncodeRecords for CsvRecordEncoder {
    fn encode_all(&mut self, rows: &RecordBatch, _weights: Option<&Int64Array>) -> Result<Encoded> {
        let mut text = Vec::new();
        self.writer.write(rows, &mut text).map_err(|error| Error::Rows(error.into()))?;
        let ends = Scanner::new(self.quoting).ends(&text).collect();
        Ok(Encoded::of_lines(ends, text))
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, sync::Arc};

    use arrow::datatypes::{DataType, Field, Schema};
    use bytes::Bytes;

    use super::*;

    #[test]
    fn lines_are_decoded_and_encoded() {
        let schema = Arc::new(Schema::new(vec![
            Field::new("i", DataType::Int32, true),
            Field::new("s", DataType::Utf8View, true),
        ]));
        let options = BTreeMap::new();
        let mut decoder = CsvRecords::new(TableOptions(&options), &schema, &[0, 1]).unwrap();
        let records: [&[u8]; 2] = [b"1,\"a\nb\"", b"2,c\n"];
        let rows = decoder.decode(&records).unwrap().rows;
        assert_eq!(rows.num_rows(), 2);
        assert!(decoder.decode(&[b"1,a\n2,b"]).is_err());
        assert!(decoder.decode(&[b""]).is_err());
        let mut encoder = CsvRecordEncoder::new(TableOptions(&options), &schema).unwrap();
        let encoded = encoder.encode(&rows, None).unwrap();
        assert_eq!(encoded, [Bytes::from_static(b"1,\"a\nb\""), Bytes::from_static(b"2,c")]);
    }
}
