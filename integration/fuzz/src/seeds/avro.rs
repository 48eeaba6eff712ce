//! Seed inputs for `avro_data`: container files, and lines with a schema that datums follow.

use std::collections::BTreeMap;

use super::Inputs;
use crate::avro::binary::{MARKER_BYTES, file_header, put_bytes};

const FILES: [&[u8]; 2] = [
    include_bytes!("../../../sql/columnar/data/flink/times.avro"),
    include_bytes!("../../../sql/columnar/data/flink/types.avro"),
];

/// A type, a default of it, and a datum.
const FIELDS: [(&str, &str, &[u8]); 13] = [
    (r#"["null","long"]"#, "null", b"\x02\x81\x01"),
    (r#""string""#, r#""a""#, b"\x1ca longer text."),
    (r#"["float","double","boolean"]"#, "1.5", b"\0\0\0\x80\x3f"),
    (r#"{"type":"bytes","logicalType":"decimal","precision":5,"scale":1}"#, r#""a""#, b"\x04\x01\x02"),
    (r#"{"type":"long","logicalType":"timestamp-micros"}"#, "1", b"\x7f"),
    (r#"{"type":"int","logicalType":"date"}"#, "1", b"\x02"),
    (r#"{"type":"string","logicalType":"uuid"}"#, r#""""#, b"\x48123e4567-e89b-12d3-a456-426614174000"),
    (r#"{"type":"enum","name":"e","symbols":["A","B"]}"#, r#""B""#, b"\x02"),
    (r#"{"type":"fixed","name":"f","size":12,"logicalType":"duration"}"#, "0", b"monsdaysmsec"),
    (r#"{"type":"array","items":["int","null"]}"#, "[1]", b"\x03\x06\0\x02\x02\0"),
    (r#"{"type":"map","values":"boolean"}"#, r#"{"k":true}"#, b"\x02\x02k\x01\0"),
    (r#"{"type":"record","name":"s","fields":[{"name":"a","field-id":2,"type":"int"}]}"#, "{}", b"\x02"),
    (r#"["null","r"]"#, "null", b"\x02\0"),
];

/// Returns Flink's files, and a record for each of [`FIELDS`] as a line and as a compressed file.
pub fn seeds() -> Inputs {
    let mut seeds = FILES.map(<[u8]>::to_vec).to_vec();
    for (avro_type, default, datum) in FIELDS {
        let field = format!(r#"{{"name":"a","field-id":1,"type":{avro_type},"default":{default}}}"#);
        let schema = format!(r#"{{"type":"record","name":"r","fields":[{field}]}}"#);
        seeds.push([schema.as_bytes(), b"\n", datum].concat());
        let mut snappy = snap::raw::Encoder::new().compress_vec(datum).expect("the datum is small");
        snappy.extend(crc32fast::hash(datum).to_be_bytes());
        seeds.push(file(schema.as_bytes(), "snappy", &snappy));
    }
    seeds
}

/// Returns a container file with one block of one datum.
pub fn file(schema: &[u8], codec: &str, block: &[u8]) -> Vec<u8> {
    let marker = [b'#'; MARKER_BYTES];
    let metadata = BTreeMap::from([(&b"avro.schema"[..], schema), (b"avro.codec", codec.as_bytes())]);
    let mut file = file_header(&metadata, &marker);
    file.push(2);
    put_bytes(&mut file, block);
    file.extend(marker);
    file
}
