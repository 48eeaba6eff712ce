//! Reading and inferring CSV.

use super::{Table, table};
use crate::format::FileFormat::Csv;

fn people() -> Table {
    table(Csv, "id INT, first_name STRING, city STRING").with("header", "true")
}

#[test]
fn a_header_places_the_columns() {
    for file in [
        "city,id,first_name\nOslo,1,Ann\n",
        "CITY, Id,\"First Name\"\nOslo,1,Ann\n",
        ",id,age,city,first_name,\n0,1,33,Oslo,Ann,\n",
        "ID,id,first_name,city\n9,1,Ann,Oslo\n",
        "\u{feff}# exported\r\r\ncity,id,first_name\rOslo,1,Ann",
    ] {
        assert_eq!(people().with("allow-comments", "true").read(file), ["1|Ann|Oslo"], "{file}");
    }
    assert_eq!(people().read("city,id\nOslo,1\n"), ["1|NULL|Oslo"]);
}

#[test]
fn a_header_with_other_names_is_read_by_position() {
    for header in ["nr,vorname,ort", "id,vorname,city", "id,first_name,", "Customers"] {
        assert_eq!(people().read(format!("{header}\n1,Ann,Oslo\n")), ["1|Ann|Oslo"], "{header}");
    }
}

#[test]
fn an_ambiguous_header_needs_the_option() {
    let file = "id,city,zip\n1,Oslo,0150\n";
    people().refuses(file, "`f`, line 1: the header lacks the column `first_name`, and has `zip`");
    assert_eq!(people().with("match-columns", "name").read(file), ["1|NULL|Oslo"]);
    assert_eq!(people().with("match-columns", "position").read(file), ["1|Oslo|0150"]);
}

#[test]
fn fields_are_split_as_in_flink() {
    let t = table(Csv, "a INT, b STRING");
    assert_eq!(
        t.read("1,x,\n2,\"y\" \n3, \"z\"\n 4 , w \n007,\n"),
        ["1|x", "2|y", "3| \"z\"", "4| w ", "7|"]
    );
    let t = t.with("escape-character", "\\").with("null-literal", "\\N");
    assert_eq!(
        t.read("1,a\\,b\n2,\"5\\\" \\\\\\n\"\n\\N,\"a\"\"é\"\n"),
        ["1|a,b", "2|5\" \\\n", "NULL|a\"é"]
    );
    assert_eq!(table(Csv, "a STRING").read("a\r\n\r\n\"\"\r\nb\r\n"), ["a", "", "", "b"]);
}

#[test]
fn a_malformed_line_is_named_with_its_likely_cause() {
    let t = table(Csv, "a INT, b STRING");
    t.refuses("1,x\r2,\"5\\\" pipe\"\r", "line 2: field 2 goes on after its closing quote");
    t.refuses("1,x\r\n2,\"y\r\n3,z\r\n", "line 2: a quote is not closed");
    t.refuses("1,x,y\n", "expected 2 got 3");
    t.refuses("1;x\n", "`csv.field-delimiter`");
    t.refuses("a,b\n1,x\n", "`csv.header`");
    t.refuses(b"1,K\xf6ln\n", "not UTF-8");
    t.refuses(b"\xff\xfe1\0", "UTF-16");
    table(Csv, "t TIMESTAMP(3)").refuses("1714557600\n", "a number has no unit");
}

#[test]
fn ignoring_errors_makes_fields_null_and_skips_broken_lines() {
    let file = "x,y,1\n2\n3,a,4,5\n5,\"a\"b,6\n7,z,1.5\n";
    let read = |columns| table(Csv, columns).with("ignore-parse-errors", "true").read(file);
    assert_eq!(read("a INT, b STRING, c INT"), ["NULL|y|1", "2|NULL|NULL", "7|z|NULL"]);
    assert_eq!(read("a INT NOT NULL, b STRING NOT NULL, c INT"), ["7|z|NULL"]);
}

#[test]
fn inference_loses_no_digits_and_no_columns() {
    let infer = |files: &[&str]| people().with("null-literal", "NA").infer(files);
    assert_eq!(
        infer(&[
            "zip,n,x,empty,long,at,\r01067,0,0.5,,12345678901234567890,2024-01-02,\r1,NA,2,,1,2024-01-02 03:04:05.6,\r"
        ]),
        "zip STRING, n BIGINT, x DOUBLE, empty STRING, long STRING, at TIMESTAMP(3)"
    );
    assert_eq!(
        infer(&["a,b,c\n1,,1\n", "C,B,A,d\nx,2,1.5,TRUE\n"]),
        "a DOUBLE, b BIGINT, c STRING, d BOOLEAN"
    );
    assert_eq!(infer(&[",a,a\n1,2,3\n"]), "_c0 BIGINT, a BIGINT, a_c2 BIGINT");
    assert!(infer(&["a,b\n1\n"]).contains("line 2: incorrect number of fields"));
}
