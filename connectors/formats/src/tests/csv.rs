//! Reading and inferring CSV.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, Date32Array, Decimal128Array, Float64Array, Int64Array, RecordBatch, StringViewArray,
};
use proptest::{collection::vec, option, prelude::*};

use super::{Table, table};
use crate::FileFormat::Csv;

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
fn without_multi_line_an_open_quote_costs_only_its_line() {
    let t = || table(Csv, "a INT, b STRING").with("multi-line", "false");
    let line = |n: usize| format!("{n},{}\n", if n % 50 == 7 { "\"open" } else { "some text" });
    let file: String = (0..200).map(line).collect();
    let good: Vec<_> = (0..200).filter(|n| n % 50 != 7).map(|n| format!("{n}|some text")).collect();
    let (tolerant, end) = (t().with("ignore-parse-errors", "true"), file.len() as u64);
    for cut in [1, 90, 700, end - 1] {
        assert_eq!([0..cut, cut..end].map(|range| tolerant.read_range(&file, range)).concat(), good);
    }
    t().refuses(&file, "line 8: a quote is not closed in its line");
    t().refuses("1,\"first line\n7,second\"\n", "`csv.multi-line`");
    assert_eq!(t().with("escape-character", "\\").read("1,a\\\n2,b\n"), ["1|a\\", "2|b"]);
    let inferring = tolerant.with("header", "true");
    assert_eq!(inferring.infer(&["a,b\n1,2\n2,\"3\n1.5,4\n"]), "a DOUBLE, b BIGINT");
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

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]

    #[test]
    fn what_arrow_writes_is_read_back(
        values in vec((option::of(any::<i64>()), 0..64_u32, -700_000..2_900_000, "[a-zé\",\r\n ]{0,30}"), 1..1500),
    ) {
        let numbers = || values.iter().map(|(number, shift, ..)| number.map(|number| number >> shift));
        let decimals = Decimal128Array::from_iter(numbers().map(|number| number.map(i128::from)));
        let columns: Vec<ArrayRef> = vec![
            Arc::new(Int64Array::from_iter(numbers())),
            Arc::new(decimals.with_precision_and_scale(20, 3).unwrap()),
            Arc::new(Float64Array::from_iter(numbers().map(|number| Some(number? as f64 / 100.0)))),
            Arc::new(Date32Array::from_iter_values(values.iter().map(|(_, _, day, _)| *day))),
            Arc::new(StringViewArray::from_iter_values(values.iter().map(|(.., text)| text))),
        ];
        let t = table(Csv, "i BIGINT, d DECIMAL(20, 3), f DOUBLE, t DATE, s STRING").with("header", "true");
        let (batch, mut text) = (RecordBatch::try_new(Arc::clone(&t.schema), columns).unwrap(), Vec::new());
        arrow::csv::Writer::new(&mut text).write(&batch).unwrap();
        prop_assert_eq!(t.batch(text), batch);
    }
}
