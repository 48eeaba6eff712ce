//! What CSV and JSON files share: ranges, blocks and compression.

use proptest::prelude::*;

use super::{file, rows, table};
use crate::{
    FileFormat::{Csv, Json},
    blocks::{CHUNK_BYTES, REFUSED_RECORD_BYTES, TextRange},
    compress::Compressor,
    compression::Compression,
};

#[test]
fn a_file_may_be_split_at_any_byte() {
    let (csv, json) = (table(Csv, "a INT, b STRING").with("header", "true"), table(Json, "a INT, b STRING"));
    let (one, two) = (r#"{"a":1,"b":"}"}"#, r#"{"a":2,"b":"y"}"#);
    for (t, text) in [
        (&csv, "\u{feff}b,a\n\"}\",1\n\"y\",2\n".to_owned()),
        (&json, format!("{one}\n\n{two}")),
        (&json, format!("[{one},{two}]")),
        (&json, format!("[{one}]\n[{two}]\n")),
        (&json, format!("[\n{one},\n{two}\n]\n")),
        (&json, format!("{one}\n{two}\n").replace(',', ",\n")),
    ] {
        for text in ["\n", "\r\n", "\r"].map(|line_end| text.replace('\n', line_end)) {
            let end = text.len() as u64;
            for cut in 1..end {
                let rows = [t.read_range(&text, 0..cut), t.read_range(&text, cut..end)].concat();
                assert_eq!(rows, ["1|}", "2|y"], "{text:?} cut at {cut}");
            }
        }
    }
}

#[test]
fn a_range_may_start_deep_in_a_field_that_looks_like_records() {
    let t = table(Csv, "a INT, b STRING");
    let text = format!("1,5\" pipe\n2,\"{}\"\n3,z\n", "9,\"\"\n".repeat(60_000));
    let end = text.len() as u64;
    for cut in [20, 70_000, 200_001, end - 6] {
        assert_eq!(t.read_range(&text, 0..cut).len(), 2);
        assert_eq!(t.read_range(&text, cut..end), ["3|z"]);
    }
}

#[test]
fn a_range_looks_back_only_as_far_as_a_record_can_reach() {
    let t = table(Csv, "a INT");
    let far = (REFUSED_RECORD_BYTES + 2 * CHUNK_BYTES) as usize;
    let last_bytes = |text: String| t.read_range(&text, text.len() as u64 - 4..text.len() as u64);
    assert_eq!(last_bytes("1\n".repeat(far / 2) + "2\n3\n"), ["2", "3"]);
    // The first range refuses this record.
    assert!(last_bytes("1".repeat(far)).is_empty());
}

#[test]
fn a_range_is_certain_even_if_every_quote_could_open_a_field() {
    let (t, record) = (table(Csv, "a STRING"), format!("\"{}\n\"\n", "x".repeat(100_000)));
    for bytes in [1 << 20, REFUSED_RECORD_BYTES + 2 * CHUNK_BYTES] {
        let text = record.repeat(bytes as usize / record.len()) + "\"y\n\"\n";
        let end = text.len() as u64;
        assert_eq!(t.read_range(&text, end - 7..end), ["y\n"]);
        assert!(t.read_range(&text, end - 3..end).is_empty());
    }
}

#[test]
fn a_later_range_names_the_line_of_the_file() {
    // A CRLF lies across the end of the first chunk.
    let csv = format!("1,\"\n{}\"\r\n2,b\r3,c\nx,d\n", "a".repeat(CHUNK_BYTES as usize - 6));
    let json = "{}\n{}\n{}\n{}\n{\"a\":\"x\"}\n".to_owned();
    for (format, text, start) in [(Csv, csv, CHUNK_BYTES + 2), (Json, json, 4)] {
        let range = TextRange { range: start..text.len() as u64, ..file("f", text.as_bytes()) };
        let error = table(format, "a INT, b STRING").scan(range, &[0]).unwrap_err();
        assert!(error.contains("line 5: column `a`"), "{error}");
    }
}

#[test]
fn an_array_is_read_block_by_block() {
    let objects = vec![format!("{{\"a\":1,\"b\":\"{}\"}}", "x".repeat(10_000)); 250].join(",");
    let batches = table(Json, "a INT").scan(file("f", format!("[{objects}]").as_bytes()), &[0]).unwrap();
    assert!(batches.len() > 1);
    assert_eq!(rows(&batches), ["1"; 250]);
}

#[test]
fn every_stream_of_a_compressed_file_is_read() {
    for codec in ["gzip", "bzip2", "zstd", "xz", "deflate", "snappy"].map(Compression::named) {
        let stream = |text: &str| {
            let mut compressor = Compressor::of(codec).unwrap().unwrap();
            compressor.write(text.as_bytes()).unwrap();
            [compressor.take(), compressor.finish().unwrap()].concat()
        };
        let bytes = ["1\n2", "", &format!("3\n4{}\n", " ".repeat(300_000))].map(stream).concat();
        let scan = |bytes| table(Csv, "a INT").scan(file(&format!("f{}", codec.suffix()), bytes), &[0]);
        assert_eq!(rows(&scan(&bytes).unwrap()), ["1", "23", "4"], "{codec:?}");
        let error = scan(&bytes[..bytes.len() - 3]).unwrap_err();
        assert!(error.contains("not a valid compressed file"), "{codec:?}: {error}");
    }
}

#[test]
fn legacy_state_drops_the_rows_that_earlier_releases_dropped() {
    for (format, columns, text, row) in [
        (Csv, "a INT, b INT", "x,1\n2\n3,4\n", "3|4"),
        (Csv, "a INT, b STRING", "1,x,\n2,\"y\"z\n", "2|yz"),
        (Json, "a BOOLEAN", "{\"a\":\"true\"}\n{\"a\":false}\n", "false"),
        (Json, "a TIMESTAMP(3)", "{\"a\":1000}\n{\"a\":true}\n", "1970-01-01T00:00:01"),
        (Csv, "a STRING", "\nx\n", "x"),
        (Json, "a INT", "{\"a\":\"x\"}\n{\"a\":1}\n", "1"),
    ] {
        let mut t = table(format, columns).with("ignore-parse-errors", "true");
        t.options.insert("table.exec.legacy-state".to_owned(), "true".to_owned());
        assert_eq!(t.read(text), [row]);
    }
}

#[test]
fn planning_finds_the_columns_that_a_header_lacks() {
    let t = table(Csv, "a INT, b INT").with("header", "true");
    assert_eq!(t.missing(&["b\n1\n"]), ["a"]);
    assert!(t.missing(&["b,a\n1,2\n"]).is_empty());
}

#[test]
fn planning_finds_the_fields_that_no_object_has() {
    let t = table(Json, "a INT, b INT, r ROW<p INT, q INT>, l ARRAY<ROW<x INT, y INT> >");
    let sparse = [r#"{"A":null,"r":{"p":1}} {"l":[{"x":1}]}"#, r#"[{"l":[{"z":1},{"Y":2}]}]"#];
    assert_eq!(t.missing(&sparse[..1]), ["b", "r.q", "l.y"]);
    assert_eq!(t.missing(&sparse), ["b", "r.q"]);
    assert!(t.missing(&[r#"{"a":1,"b":2,"r":null,"l":[]}"#]).is_empty());
    assert!(t.missing(&["\n"]).is_empty());
    assert!(t.with("fail-on-missing-field", "true").missing(&sparse).is_empty());
}

#[test]
fn a_binary_file_is_named_for_what_it_is() {
    let zstd = zstd::encode_all(&b"a\n"[..], 0).unwrap();
    let parquet = include_bytes!("../../../../integration/sql/columnar/data/flink/int64.parquet");
    for format in [Csv, Json] {
        let t = table(format, "a STRING");
        t.refuses(&zstd, "holds zstd data, not text; end its name with `.zst`");
        t.refuses(parquet, "set `format` to `parquet`");
    }
    assert!(table(Json, "a STRING").infer(&[&zstd]).contains("holds zstd data"));
    assert!(table(Json, "a STRING").with("ignore-parse-errors", "true").read(&zstd).is_empty());
    assert_eq!(table(Csv, "a STRING").read("PAR1\nPK\n"), ["PAR1", "PK"]);
}

#[test]
fn a_skipped_element_of_an_array_spares_the_next() {
    let t = table(Json, "a INT").with("ignore-parse-errors", "true");
    assert_eq!(t.read(r#"[{"a":1},null,{"a":2}]"#), ["1", "2"]);
}

#[test]
fn hexadecimal_digits_are_base64_only_on_request() {
    let digits = "0f".repeat(12);
    for (format, text) in [(Csv, digits.clone()), (Json, format!(r#"{{"a":"{digits}"}}"#))] {
        table(format, "a BYTES").refuses(&text, "`bytes-encoding`");
        assert_eq!(
            table(format, "a BYTES").with("bytes-encoding", "base64").read(&text),
            ["d1fd1f".repeat(6)]
        );
    }
}

proptest! {
    #[test]
    fn ranges_of_any_csv_give_the_rows_of_the_whole_file(text in r#"(a,"|"\n|[a",\\\r\n#]){2,24}"#) {
        let plain = || table(Csv, "a STRING, b STRING").with("ignore-parse-errors", "true");
        let escaping = || plain().with("escape-character", "\\").with("allow-comments", "true");
        for t in [plain(), escaping(), escaping().with("disable-quote-character", "true")] {
            let (whole, end) = (t.read(&text), text.len() as u64);
            for cut in (1..end).step_by(3) {
                prop_assert_eq!(&[t.read_range(&text, 0..cut), t.read_range(&text, cut..end)].concat(), &whole);
            }
        }
    }

    #[test]
    fn no_text_fails_a_read_that_ignores_errors(text in r#"(\{"a":|[\[\]{}",:\\\r\n #1u.é-]){0,24}"#) {
        let csv = table(Csv, "a INT, b STRING").with("escape-character", "\\").with("allow-comments", "true");
        for t in [csv, table(Json, "a MAP<STRING, STRING>")] {
            prop_assert!(t.with("ignore-parse-errors", "true").scan(file("f", text.as_bytes()), &[0]).is_ok());
        }
    }
}
