//! Avro files whose schema differs from the table's, and records with nested types.

use arrow_avro::writer::AvroWriter;
use bytes::Bytes;

use super::table;
use crate::{
    FileFormat::{Avro, Json},
    record::{RecordFormat, decoder, encoder},
};

/// Returns a container file with one block for each JSON object.
fn container(columns: &str, objects: &[&str]) -> Vec<u8> {
    let json = table(Json, columns);
    let mut writer = AvroWriter::new(Vec::new(), json.schema.as_ref().clone()).unwrap();
    for object in objects {
        writer.write(&json.batch(object)).unwrap();
    }
    writer.finish().unwrap();
    writer.into_inner()
}

/// Encodes JSON objects as records, and checks that they decode to the same rows.
fn round_trip(columns: &str, objects: &str) -> Vec<Bytes> {
    let t = table(Json, columns);
    let batch = t.batch(objects);
    let records = encoder(RecordFormat::Avro, t.options(), &t.schema).unwrap().encode(&batch, None).unwrap();
    let mut decoder = decoder(RecordFormat::Avro, t.options(), &t.schema, &t.all_columns()).unwrap();
    let slices: Vec<&[u8]> = records.iter().map(|record| &record[..]).collect();
    assert_eq!(decoder.decode(&slices).unwrap().rows, batch, "{columns}");
    records
}

#[test]
fn a_files_fields_are_found_by_name_at_any_depth() {
    let old = container("L ARRAY<ROW<gone INT, B INT> >, Id INT", &[r#"{"L":[{"gone":1,"B":2}],"Id":7}"#]);
    let t = table(Avro, "id TINYINT, l ARRAY<ROW<b BIGINT, added INT> >, note STRING");
    assert_eq!(t.read(&old), ["7|[{b: 2, added: NULL}]|NULL"]);
    assert_eq!(t.missing(&[&old]), ["l.added", "note"]);
    table(Avro, "other INT").refuses(&old, "none of the table's columns");
    let new = container("Id BIGINT, L ARRAY<ROW<B INT, added INT> >", &[]);
    assert_eq!(t.infer(&[old, new]), "L ARRAY<ROW<`gone` INT, `B` INT, `added` INT>>, Id BIGINT");
}

#[test]
fn placeholders_match_by_position() {
    let file = container("_col0 INT, _col1 INT", &[r#"{"_col0":1,"_col1":2}"#]);
    assert_eq!(table(Avro, "a INT, b INT").read(file), ["1|2"]);
}

#[test]
fn a_file_is_read_across_chunks_and_to_its_end() {
    let object = format!("{{\"a\":1,\"b\":\"{}\"}}", "A".repeat(1 << 20));
    let file = container("a INT, b BYTES", &[object.as_str(); 4]);
    assert_eq!(table(Avro, "a INT").read(&file), ["1"; 4]);
    table(Avro, "a INT").refuses(&file[..file.len() - 100], "it ends in the middle of a block");
}

#[test]
fn a_map_is_encoded_as_the_specification_says() {
    // The union's branch, a block of two entries, and the empty block that ends the map.
    let records = round_trip("m MAP<STRING, STRING>", r#"{"m":{"k":"v","n":null}}"#);
    assert_eq!(&records[0][..], [2, 4, 2, b'k', 2, 2, b'v', 2, b'n', 0, 0]);
}

#[test]
fn records_hold_every_type_at_any_depth() {
    for (data_type, value) in [
        ("STRING", "\"x\""),
        ("BOOLEAN", "true"),
        ("TINYINT", "-3"),
        ("FLOAT", "0.5"),
        ("BYTES", "\"AP8=\""),
        ("DECIMAL(30, 2)", "-1.5"),
        ("DATE", "\"2024-01-02\""),
        ("TIME(3)", "\"03:04:05.6\""),
        ("TIMESTAMP(6)", "\"2024-01-02 03:04:05.000006\""),
        ("TIMESTAMP_LTZ(3)", "\"2024-01-02 03:04:05Z\""),
        ("MAP<INT, INT NOT NULL>", "{\"1\":2}"),
        ("ROW<r ARRAY<STRING NOT NULL> NOT NULL>", "{\"r\":[\"x\"]}"),
    ] {
        let columns = "`a b` ? , l ARRAY<? >, m MAP<STRING, ? >, r ROW<`é` ? >".replace('?', data_type);
        let objects = r#"{"a b":?,"l":[null,?],"m":{"k":?,"n":null},"r":{"é":?}} {} {"l":[],"m":{},"r":{}}"#;
        round_trip(&columns, &objects.replace('?', value));
    }
}
