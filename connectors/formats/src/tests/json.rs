//! Reading and inferring JSON.

use proptest::prelude::*;

use super::{file, rows, table};
use crate::{
    FileFormat::Json,
    record::{RecordFormat, decoder, salvage},
};

fn nested(levels: usize) -> String {
    format!("{}7{}", "{\"a\":".repeat(levels), "}".repeat(levels))
}

#[test]
fn values_are_converted_as_in_flink() {
    let t = table(Json, "a INT, s STRING, o BOOLEAN, m MAP<STRING, INT>, d DECIMAL(4, 2), b BYTES");
    let file = r#"{"a":1.9,"s":{"x": [1.50, {}, "\u00e9\/\""]},"o":"TRUE","m":{"k":1,"k":2},"d":1.555,"b":"AP8="}
                  {"a":5,"a":" 6","s":1.50,"m":{},"d":"1E+1"}
                  {"s":"\ud83d\ude00"}"#;
    assert_eq!(
        t.read(file),
        [
            r#"1|{"x":[1.5,{},"é/\""]}|true|{k: 2}|1.56|00ff"#,
            "6|1.50|NULL|{}|10.00|NULL",
            "NULL|😀|NULL|NULL|NULL|NULL"
        ]
    );
}

#[test]
fn a_number_is_a_time_only_in_debezium() {
    for temporal in ["TIMESTAMP(3)", "TIMESTAMP_LTZ(3)", "DATE", "TIME"] {
        let t = table(Json, &format!("r ROW<t {temporal}>"));
        t.refuses(r#"{"r":{"t":20240102}}"#, "column `r.t`: '20240102' is not a value of");
    }
    let t = table(Json, "d DATE, t TIMESTAMP(3)");
    let mut events = decoder(RecordFormat::DebeziumJson, t.options(), &t.schema, &[0, 1]).unwrap();
    let decoded = events.decode(&[br#"{"after":{"d":19844,"t":1714557600000},"op":"c"}"#]).unwrap();
    assert_eq!(rows(&[decoded.rows]), ["2024-05-01|2024-05-01T10:00:00"]);
}

#[test]
fn fields_are_found_by_name_at_any_depth() {
    let t = table(Json, "id INT, l ARRAY<ROW<a INT, b INT> >");
    let object = r#"{"L":[{"B":2,"new":[{}],"a":1},{"b":3,"B":4},null],"ID":7}"#;
    assert_eq!(t.read(object), ["7|[{a: 1, b: 2}, {a: NULL, b: 3}, NULL]"]);
    t.with("fail-on-missing-field", "true").refuses(object, "the field `l.a` is missing");
    // A key that names another column exactly is not taken, even if the query does not read that column.
    let only_first = table(Json, "e INT, E INT").scan(file("f", br#"{"E":1}"#), &[0]).unwrap();
    assert_eq!(rows(&only_first), ["NULL"]);
}

#[test]
fn ignoring_errors_makes_fields_null_and_skips_broken_lines() {
    let t = table(Json, "a INT, l ARRAY<INT>, r ROW<x INT NOT NULL>").with("ignore-parse-errors", "true");
    for broken in ["{\"a\":", "{", "[INFO] started", "{\"r\":{}}"] {
        let file = [broken, r#"{"a":"x","l":[1,"x"],"r":5}"#, r#"{"a":2,"l":{}}"#].join("\n");
        assert_eq!(t.read(file), ["NULL|[1, NULL]|NULL", "2|NULL|NULL"], "{broken}");
    }
}

#[test]
fn a_broken_document_is_named() {
    let t = table(Json, "a INT");
    t.refuses("[\n{\"a\":1},\n{\"a\":\"x\"}\n]\n", "line 3: column `a`");
    t.refuses("[\n{\"a\":1},\n", "the array does not end");
    t.refuses("[1,2]", "an array of objects");
    t.refuses(nested(100_000), "more than 1000 levels");
}

#[test]
fn the_first_fault_of_a_line_is_named() {
    let t = table(Json, "a INT, b INT");
    t.refuses(r#"[{"a":1,"b":"x"},{"a":"y"},{]"#, "column `b`: 'x'");
    t.refuses("{\"a\":1,\"b\":2}\n{\"a\":1,\"b\":", "line 2: the object does not end");
}

#[test]
fn keys_may_be_data() {
    let file: String = (0..3000).map(|n| format!("{{\"k{n}\":0,\"a\":{n}}}\n")).collect();
    assert_eq!(table(Json, "a INT").read(file), Vec::from_iter((0..3000).map(|n| n.to_string())));
}

#[test]
fn a_record_does_not_go_on_in_the_next() {
    let t = table(Json, "a STRING");
    let mut records = decoder(RecordFormat::Json, t.options(), &t.schema, &[0]).unwrap();
    for (start, rest) in [(r#"{"a":"x"#, r#""}"#), ("{", r#""a":1}"#), (r#"{"a":1"#, "}")] {
        assert!(records.decode(&[b"{\n\"a\":1}", start.as_bytes(), rest.as_bytes()]).is_err(), "{start}");
    }
}

#[test]
fn a_record_may_be_an_array() {
    let t = table(Json, "a INT");
    let mut records = decoder(RecordFormat::Json, t.options(), &t.schema, &[0]).unwrap();
    let salvaged = salvage(records.as_mut(), &[br#"{"a":1}"#, b"{", b"[]", br#"[{"a":2},{"a":3}]"#]).unwrap();
    assert_eq!(salvaged.origins.unwrap(), [0, 3, 3]);
    let decoded = salvaged.decoded.unwrap();
    assert_eq!(decoded.changes.unwrap().weights, [1, 1, 1]);
    assert_eq!(rows(&[decoded.rows]), ["1", "2", "3"]);
}

#[test]
fn inference_finds_a_type_for_every_field() {
    let infer = |files: &[&str]| table(Json, "a INT").infer(files);
    assert_eq!(
        infer(&[r#"{"o":{},"l":[],"n":null,"m":1,"r":{"a":1}}"#, r#"[{"m":[1],"R":{"b":true,"A":0.5}}]"#]),
        "o STRING, l ARRAY<STRING>, n STRING, m STRING, r ROW<`a` DOUBLE, `b` BOOLEAN>"
    );
    assert_eq!(infer(&[r#"{"e":18446744073709551615,"E":1}"#]), "e DECIMAL(38, 0), E BIGINT");
    assert_eq!(infer(&[&nested(40)]).matches("ROW").count(), 24);
    assert!(infer(&["{}"]).contains("declare the columns"));
}

proptest! {
    #[test]
    fn a_string_column_holds_the_text_of_an_object(key in any::<String>(), text in "[\\x00-\\x7fé😀]*", n in any::<i64>()) {
        let object = serde_json::json!({ key: [text, n, null, { "k": [] }] });
        let file = serde_json::to_string_pretty(&serde_json::json!({ "s": object })).unwrap();
        prop_assert_eq!(table(Json, "s STRING").read(file), [object.to_string()]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]

    #[test]
    fn keys_may_change_from_object_to_object(
        objects in prop::collection::vec(
            prop::collection::vec(("(a|ab|a_key_of_many_bytes_)[12]", r#"[a"\\é\n]{0,20}"#), 0..5),
            1..1200,
        ),
    ) {
        let names = ["a1", "ab1", "ab2", "a_key_of_many_bytes_1", "a_key_of_many_bytes_2"];
        let objects: Vec<serde_json::Value> = objects.into_iter().map(serde_json::Value::from_iter).collect();
        let file: String = objects.iter().map(|object| format!("{object}\n")).collect();
        let row = |object: &serde_json::Value| names.map(|name| object[name].as_str().unwrap_or("NULL")).join("|");
        let t = table(Json, &names.map(|name| format!("{name} STRING")).join(", "));
        prop_assert_eq!(t.read(file), objects.iter().map(row).collect::<Vec<_>>());
    }
}
