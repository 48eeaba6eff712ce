//! Tests `scan.malformed-records`: what is read of damaged files, and what their dead letters say.

use std::{fs, sync::Arc};

use arrow::array::{Int32Array, StringArray};
use serde_json::Value;
use thalweg_formats::{compress::Compressor, compression::Compression};

use super::{
    bad_input::parquet,
    harness::{Fixture, fixture},
};

const CODECS: [&str; 6] = ["gzip", "bzip2", "zstd", "xz", "deflate", "snappy"];
const SUMMARY: &str = "SELECT count(*) AS n, count(DISTINCT a) AS d, max(a) AS m FROM t";

pub fn compressed(codec: &str, text: &str) -> Vec<u8> {
    let mut compressor = Compressor::of(Compression::named(codec)).unwrap().unwrap();
    compressor.write(text.as_bytes()).unwrap();
    [compressor.take(), compressor.finish().unwrap()].concat()
}

fn file_name(codec: &str) -> String {
    format!("f{}", Compression::named(codec).suffix())
}

fn lines(count: u32) -> String {
    (1..=count).map(|number| format!("{number}\n")).collect()
}

fn with_dead_letters(columns: &[&str], format: &str) -> Fixture {
    let mut t = fixture(columns, &[], &[("format", format), ("scan.malformed-records", "dead-letter")]);
    let path = t.path().join("_letters").display().to_string();
    t.table.options.insert("scan.dead-letter.path".to_owned(), path);
    t
}

/// Returns each letter as `file name:line:record:reason`, sorted.
fn letters(t: &Fixture) -> Vec<String> {
    let files = fs::read_dir(t.path().join("_letters")).unwrap();
    let text: String = files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    let describe = |line: &str| {
        let letter: Value = serde_json::from_str(line).unwrap();
        let text = |name: &str| letter[name].as_str().unwrap_or("NULL");
        let name = text("file").rsplit('/').next().unwrap();
        format!("{name}:{}:{}:{}", letter["line"], text("record"), text("reason"))
    };
    let mut letters: Vec<_> = text.lines().map(describe).collect();
    letters.sort();
    letters
}

#[track_caller]
fn assert_letters(t: &Fixture, starts: &[&str]) {
    let letters = letters(t);
    let all_match = letters.iter().zip(starts).all(|(letter, start)| letter.starts_with(start));
    assert!(letters.len() == starts.len() && all_match, "{letters:#?} instead of {starts:#?}");
}

#[tokio::test]
async fn a_truncated_file_gives_its_whole_rows_and_a_letter_for_the_rest() {
    for codec in CODECS {
        let (t, name) = (with_dead_letters(&["a INT"], "csv"), file_name(codec));
        let whole = compressed(codec, &lines(200_000));
        t.file(&name, &whole[..whole.len() * 9 / 10]);
        let summary = t.query(SUMMARY).await.unwrap().remove(0);
        let rows: u32 = summary.split('|').next().unwrap().parse().unwrap();
        assert!(rows > 0 && summary == format!("{rows}|{rows}|{rows}"), "{codec}: {summary}");
        let letter = format!("{name}:{}:NULL:not a valid compressed file: it ends in the middle", rows + 1);
        assert_letters(&t, &[&letter]);
    }
}

#[tokio::test]
async fn a_corrupt_stream_gives_no_rows_but_the_stream_before_it_does() {
    for codec in ["gzip", "bzip2", "deflate"] {
        let (t, name) = (with_dead_letters(&["a INT"], "csv"), file_name(codec));
        let mut second = compressed(codec, &lines(50_000));
        let middle = second.len() / 2;
        second[middle] ^= 0x10;
        t.file(&name, [compressed(codec, "1\n2\n"), second].concat());
        assert_eq!(t.query(SUMMARY).await.unwrap(), ["2|2|2"], "{codec}");
        assert_letters(&t, &[&format!("{name}:3:NULL:not a valid compressed file")]);
    }
}

#[tokio::test]
async fn zeros_may_follow_a_compressed_stream_but_not_replace_it() {
    for codec in ["gzip", "bzip2", "zstd", "xz", "deflate"] {
        let t = fixture(&["a INT"], &[], &[("format", "csv")]);
        t.file(&file_name(codec), [compressed(codec, "1\n2\n"), vec![0; 512]].concat());
        assert_eq!(t.query(SUMMARY).await.unwrap(), ["2|2|2"], "{codec}");
        t.file(&file_name(codec), [0; 512]);
        assert!(t.query(SUMMARY).await.unwrap_err().contains("not a valid compressed file"), "{codec}");
    }
}

#[tokio::test]
async fn text_files_that_cannot_be_read_at_all_are_one_letter_each() {
    let t = with_dead_letters(&["a STRING"], "csv");
    t.file("empty.gz", "");
    t.file("good", "x\n");
    t.file("utf16", b"\xff\xfe1\0");
    t.file("zipped", compressed("gzip", "y\n"));
    assert_eq!(t.query("SELECT a FROM t").await.unwrap(), ["x"]);
    assert_letters(&t, &["utf16:1:NULL:", "zipped:1:NULL:"]);
}

#[tokio::test]
async fn the_letters_of_a_json_array_hold_its_objects() {
    let t = with_dead_letters(&["a INT"], "json");
    t.file("f", "[\n{\"a\":1},\n{\"a\":\"x\"},\n{\"a\":2}\n");
    assert_eq!(t.query("SELECT a FROM t").await.unwrap(), ["1", "2"]);
    assert_letters(&t, &["f:3:{\"a\":\"x\"}:column `a`", "f:5:NULL:the array does not end"]);
}

#[tokio::test]
async fn bad_parquet_files_are_letters_and_the_others_are_read() {
    let t = with_dead_letters(&["a INT NOT NULL"], "parquet");
    let good = parquet("a", Arc::new(Int32Array::from_iter_values(1..=10_000)));
    let mut corrupt = good.clone();
    corrupt[4..3000].fill(0xff);
    t.file("corrupt", corrupt);
    t.file("cut", &good[..good.len() - 9]);
    t.file("good", &good);
    t.file("null", parquet("a", Arc::new(Int32Array::from(vec![Some(1), None]))));
    t.file("text", parquet("a", Arc::new(StringArray::from(vec!["x"]))));
    assert_eq!(t.query(SUMMARY).await.unwrap(), ["10000|10000|10000"]);
    assert_eq!(t.query("SELECT count(*) AS n FROM t").await.unwrap(), ["10000"]);
    let damaged = ["corrupt:1:NULL:not a valid Parquet file", "cut:1:NULL:not a valid Parquet file"];
    assert_letters(&t, &[damaged[0], damaged[1], "null:1:NULL:`file://", "text:1:NULL:column `a`"]);
}

#[tokio::test]
async fn no_corrupt_byte_in_a_parquet_file_fails_the_scan() {
    let t = fixture(&["a INT"], &[], &[("format", "parquet"), ("scan.malformed-records", "skip")]);
    let good = parquet("a", Arc::new(Int32Array::from(vec![Some(1), None, Some(3)])));
    for position in 0..good.len() {
        let mut corrupt = good.clone();
        corrupt[position] ^= 0x80;
        t.file(&position.to_string(), corrupt);
    }
    t.query(SUMMARY).await.unwrap();
}

#[tokio::test]
async fn bad_avro_and_orc_files_are_letters() {
    for (format, name) in [("avro", "Avro"), ("orc", "ORC")] {
        let t = with_dead_letters(&["a INT"], format);
        t.file("f", "this is none");
        assert_eq!(t.query("SELECT count(*) AS n FROM t").await.unwrap(), ["0"]);
        assert_letters(&t, &[&format!("f:1:NULL:not a valid {name} file")]);
    }
}

#[tokio::test]
async fn dead_letters_need_a_directory_that_the_table_does_not_read() {
    let mut t = with_dead_letters(&["a INT"], "csv");
    t.file("f", "1\n");
    let inside = t.path().join("letters").display().to_string();
    t.table.options.insert("scan.dead-letter.path".to_owned(), inside);
    assert!(t.query("SELECT a FROM t").await.unwrap_err().contains("would read the letters as its own rows"));
    t.table.options.remove("scan.dead-letter.path");
    assert!(t.query("SELECT a FROM t").await.unwrap_err().contains("needs `scan.dead-letter.path`"));
}
