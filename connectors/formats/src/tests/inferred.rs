//! Values and fields behind the sample from which columns were inferred.

use thalweg_plan::connect::INFERRED_COLUMNS;

use super::{Table, table};
use crate::{
    FileFormat::{self, Csv, Json},
    csv::CsvDecoder,
    inferred::warn_of_fields,
    json::JsonDecoder,
    text::DecodeRecords as _,
};

fn inferred(format: FileFormat, columns: &str) -> Table {
    let mut t = table(format, columns);
    t.options.insert(INFERRED_COLUMNS.to_owned(), "true".to_owned());
    t
}

#[test]
fn a_value_that_the_type_would_change_is_refused() {
    for (data_type, kept, lost) in [
        ("BIGINT", "0", "01067"),
        ("BIGINT", "-10", "+49170"),
        ("DOUBLE", "0.5", "007"),
        ("DOUBLE", "100000000000000000000", "100000000000000000001"),
        ("BOOLEAN", "TRUE", "no"),
        ("DATE", "2024-01-02", "2024-01-02 23:30:00"),
        ("TIMESTAMP(3)", "2024-01-02 03:04:05.678000", "2024-01-02 03:04:05.6789"),
    ] {
        let (columns, file) = (format!("a {data_type}"), format!("{kept}\n{lost}\n"));
        assert_eq!(table(Csv, &columns).read(&file).len(), 2, "{lost}");
        inferred(Csv, &columns).refuses(&file, &format!("line 2: column `a`: '{lost}' is not a value"));
    }
    let t = inferred(Json, "a BIGINT, l ARRAY<BIGINT>, d DECIMAL(38, 0)");
    assert_eq!(t.read(r#"{"a":1e3,"l":["12",2.0]}"#), ["1000|[12, 2]|NULL"]);
    for object in [r#"{"a":"01067"}"#, r#"{"a":19.99}"#, r#"{"l":["007"]}"#, r#"{"d":0.5}"#] {
        t.refuses(object, "inferred from the first rows");
    }
}

#[test]
fn fields_without_a_column_are_noticed() {
    let (columns, object) = ("a INT, unread INT, r ROW<x INT>", br#"{"A":1,"unread":2,"b":3,"r":{"y":4}}"#);
    for (t, unknown) in [(inferred(Json, columns), &["b", "y"][..]), (table(Json, columns), &[])] {
        let mut decoder = JsonDecoder::of(t.options(), &t.schema, &[0, 2]).unwrap();
        decoder.decode(object).unwrap();
        assert_eq!(decoder.unknown_fields(), unknown);
    }
    let t = inferred(Csv, "a INT, unread INT");
    let mut decoder = CsvDecoder::of(t.options(), &t.schema, &[0]).unwrap();
    decoder.read_header(b"unread,Day,a,\n").unwrap();
    assert_eq!(decoder.unknown_fields(), ["Day"]);
    assert!(warn_of_fields("/t/1.csv", decoder.unknown_fields()));
    assert!(!warn_of_fields("/t/day=1/1.csv", decoder.unknown_fields()));
}
