//! Written Avro files: their schema, their blocks, and that they are read back.

use arrow_avro::reader::read_header_info;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{Table, random, table};
use crate::FileFormat::Avro;

const COLUMNS: &str = "b BOOLEAN, t TINYINT, s SMALLINT, i INT NOT NULL, l BIGINT, f FLOAT, d DOUBLE, \
    v STRING, y BYTES, n DECIMAL(38, 4), dt DATE, tm TIME(3), tu TIME(6), ts TIMESTAMP(3), tn TIMESTAMP(9), \
    tz TIMESTAMP_LTZ(6), a ARRAY<BOOLEAN NOT NULL>, m MAP<INT, BOOLEAN>, \
    r ROW<x ARRAY<ROW<q STRING> >, z MAP<STRING, DATE> >";

fn schema(t: &Table) -> Value {
    let file = t.write(&[]).unwrap();
    let header = read_header_info(&file[..]).unwrap();
    serde_json::from_str(&header.writer_schema().unwrap().json_string).unwrap()
}

#[test]
fn the_schema_has_flinks_types_and_names() {
    let nested = "a_b ROW<x TINYINT> NOT NULL, a ROW<b ROW<y BYTES NOT NULL> NOT NULL> NOT NULL";
    let t = table(Avro, &format!("ts TIMESTAMP(3) NOT NULL, {nested}"));
    let record = |suffix: &str, fields: Value| {
        let name = format!("org.apache.flink.avro.generated.record{suffix}");
        json!({"type": "record", "name": name, "fields": fields})
    };
    let first = record("_a_b", json!([{"name": "x", "type": ["null", "int"], "default": null}]));
    let second = record("_a_b_", json!([{"name": "y", "type": "bytes"}]));
    let fields = json!([
        {"name": "ts", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {"name": "a_b", "type": first},
        {"name": "a", "type": record("_a", json!([{"name": "b", "type": second}]))},
    ]);
    assert_eq!(schema(&t), record("", fields));
    let modern = schema(&t.with("timestamp_mapping.legacy", "false"));
    assert_eq!(modern["fields"][0]["type"]["logicalType"], "local-timestamp-millis");
}

#[test]
fn what_avro_cannot_hold_is_refused() {
    for (t, words) in [
        (table(Avro, "r ROW<`a b` INT>"), "the name of column `r.a b`"),
        (table(Avro, "t ARRAY<TIME(9)>"), "TIME(9) of column `t`; declare a precision of 6"),
        (table(Avro, "m MAP<BYTES, INT>"), "its keys are strings"),
        (table(Avro, "i INT").with("codec", "lzo"), "`avro.codec` cannot be `lzo`"),
    ] {
        let error = t.write(&[]).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn blocks_have_their_size_whatever_the_batches() {
    let t = table(Avro, "s STRING NOT NULL").with("codec", "null");
    let rows = t.json(&format!("{{\"s\":\"{}\"}}\n", "x".repeat(998)).repeat(200));
    for batches in [vec![rows.clone()], (0..200).map(|row| rows.slice(row, 1)).collect()] {
        let file = t.write(&batches).unwrap();
        // The header ends with the marker too.
        assert_eq!(memchr::memmem::find_iter(&file, &file[file.len() - 16..]).count(), 1 + 4);
        assert_eq!(t.batch(file), rows);
    }
}

#[test]
fn early_dates_are_stored_in_the_calendar_that_the_file_states() {
    let gregorian = table(Avro, "d DATE, ts TIMESTAMP(3)");
    let julian = table(Avro, "d DATE, ts TIMESTAMP(3)").with("proleptic.gregorian", "false");
    let row = |day: &str| gregorian.json(&format!(r#"{{"d":"{day}","ts":"{day} 00:00:00"}}"#));
    // The Julian days are those of Java's `GregorianCalendar`.
    for (day, julian_day) in [("0001-01-01", -719_164), ("1582-10-04", -141_428), ("1582-10-15", -141_427)] {
        let file = julian.write(&[row(day)]).unwrap();
        assert_eq!(table(Avro, "d INT").read(unstated(&file)), [julian_day.to_string()]);
        assert_eq!(gregorian.batch(&file), row(day));
        assert_eq!(julian.batch(unstated(&file)), row(day));
        assert_eq!(julian.batch(gregorian.write(&[row(day)]).unwrap()), row(day));
    }
    assert!(julian.write(&[row("1582-10-05")]).unwrap_err().contains("has no dates from 1582-10-05"));
}

/// Hides the header's calendar.
fn unstated(file: &[u8]) -> Vec<u8> {
    let mut file = file.to_vec();
    let key = memchr::memmem::find(&file, b"writer.proleptic").unwrap();
    file[key] = b'_';
    file
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn rows_are_read_back(seed: u64, count in 0..400_usize, codec in 0..6_usize, is_legacy: bool) {
        let codec = ["null", "snappy", "deflate", "zstandard", "bzip2", "xz"][codec];
        let t = table(Avro, COLUMNS)
            .with("codec", codec)
            .with("timestamp_mapping.legacy", &is_legacy.to_string());
        let (rows, slices) = random::rows(&t.schema, count, seed);
        assert_eq!(super::rows(&[t.batch(t.write(&slices).unwrap())]), super::rows(&[rows]));
    }
}
