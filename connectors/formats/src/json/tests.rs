//! The predicted keys change no answer, and spare the lookups.

use std::sync::Arc;

use arrow::{
    array::AsArray as _,
    datatypes::{DataType, Field, Int64Type, Schema},
};
use proptest::{collection::vec, prelude::*, sample::select};

use super::{JsonDecoder, JsonOptions};

fn decoder(field: Field, ignore_parse_errors: bool) -> JsonDecoder {
    let options = JsonOptions { ignore_parse_errors, fail_on_missing_field: false };
    JsonDecoder::new(options, Arc::new(Schema::new(vec![field])))
}

fn row(levels: usize) -> Field {
    let integer = Field::new("i", DataType::Int64, true);
    let fields =
        [integer.clone(), Field::new("s", DataType::Utf8View, true), Field::new_list("l", integer, true)];
    Field::new_struct("r", Vec::from_iter(fields.into_iter().chain(levels.checked_sub(1).map(row))), true)
}

fn value() -> impl Strategy<Value = String> {
    let scalar = r#"null|true|false|-?[0-9]{1,3}(\.5|e1)?|[0-9]{15,35}|\[1?\]|"[aé]{0,40}(\\")?""#;
    scalar.prop_recursive(4, 200, 4, |inner| {
        let entry = (select(&["r", "r", "R", "i", "I", "s", "l", "other"][..]), " ?", inner);
        let entry = entry.prop_map(|(key, space, value)| format!("\"{key}\":{space}{value}"));
        vec(entry, 0..5).prop_map(|entries| format!("{{{}}}", entries.join(",")))
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// The rows of an array are read from the tape, without any prediction.
    #[test]
    fn rows_are_read_as_within_an_array(values in vec(value(), 1..5), is_lenient: bool) {
        let array = format!("{{\"r\":[{}]}}", values.join(","));
        let mut model = decoder(Field::new_list("r", row(2), true), is_lenient);
        let expected = model.decode_each(&[array.as_bytes()], |_, _| Ok(()));
        let expected = expected.map(|batch| batch.column(0).as_list::<i32>().value(0));
        let texts = Vec::from_iter(values.iter().map(|value| format!("{{\"r\":{value}}}")));
        let mut decoder = decoder(row(2), is_lenient);
        for _ in 0..2 {
            let found = decoder.decode_each(&Vec::from_iter(texts.iter().map(String::as_bytes)), |_, _| Ok(()));
            prop_assert_eq!(&found.map(|batch| Arc::clone(batch.column(0))), &expected);
        }
    }
}

const RECORD: &[u8] = b"{\"r\":{\"i\":\n1,\"s\":\"a\"},\"unread\":{\"x\":[\n1]}}";

#[test]
fn keys_in_the_same_order_are_looked_up_once_for_all_batches() {
    let mut decoder = decoder(row(0), false);
    for rows in [1, 50, 1000] {
        assert_eq!(decoder.decode_each(&vec![RECORD; rows], |_, _| Ok(())).unwrap().num_rows(), rows);
    }
    let objects = decoder.builder.unwrap().reader;
    assert_eq!([objects.prefixes.misses, objects.nested[0].as_ref().unwrap().prefixes.misses], [2, 2]);
}

#[test]
fn a_record_does_not_go_on_in_the_next() {
    let decode = |records: &[&[u8]]| decoder(row(0), false).decode_each(records, |_, _| Ok(())).unwrap_err();
    for end in 1..RECORD.len() {
        assert_eq!(decode(&[RECORD, &RECORD[..end], &RECORD[end + 1..]]), decode(&[&RECORD[..end]]));
    }
}

#[test]
fn a_batch_does_not_keep_the_room_reserved_after_a_larger_one() {
    let record: &[u8] = br#"{"r":{"i":1,"s":"too long to be inline"}}"#;
    let mut decoder = decoder(row(0), false);
    let [before, _, after] =
        [1, 1000, 1].map(|rows| decoder.decode_each(&vec![record; rows], |_, _| Ok(())).unwrap());
    assert_eq!(before, after);
    assert_eq!(before.get_array_memory_size(), after.get_array_memory_size());
}

#[test]
fn objects_that_differ_only_in_scalars_share_a_layout() {
    let record = |i: i64| match i % 5 {
        0 => r#"{"r":null}"#.to_owned(),
        _ => format!(
            r#"{{"a name that is longer than one literal": {i}e3, "r":{{"s":"{}","i":{i}}}}}"#,
            "é".repeat(i as usize)
        ),
    };
    let records = Vec::from_iter((0..500).map(record));
    let mut decoder = decoder(row(0), false);
    let batch =
        decoder.decode_each(&Vec::from_iter(records.iter().map(String::as_bytes)), |_, _| Ok(())).unwrap();
    let fields = batch.column(0).as_struct().columns();
    let expected = (0..500).map(|i| (i % 5 != 0).then_some(i));
    assert!(fields[0].as_primitive::<Int64Type>().iter().eq(expected.clone()));
    assert!(fields[1].as_string_view().iter().map(|s| Some(s?.chars().count() as i64)).eq(expected));
    assert_eq!(decoder.builder.unwrap().layouts.misses, 2);
}

#[test]
fn layouts_are_rarely_tried_if_none_fits() {
    let mut decoder = decoder(row(0), false);
    decoder.decode_each(&vec![RECORD; 10_000], |_, _| Ok(())).unwrap();
    assert!(decoder.builder.unwrap().layouts.misses < 100);
}

#[test]
fn unread_fields_are_skipped_unless_that_would_keep_a_dropped_record() {
    let decode = |record: &str, read: Option<&[String]>, is_lenient, drops_malformed| {
        let mut decoder = decoder(row(1), is_lenient);
        if let Some(read) = read {
            decoder.skip_unread_fields(0, read, drops_malformed);
        }
        [1, 9, 3].map(|rows| decoder.decode_each(&[record.as_bytes(), b"{}"].repeat(rows), |_, _| Ok(())))
    };
    let record = r#"{"r":{"i":"bad","s":"a","l":[1],"r":{"i":2}}}"#;
    for (read, kept) in [(&["s".to_owned()][..], r#"{"r":{"s":"a"}}"#), (&[], r#"{"r":{}}"#)] {
        let expected = decode(kept, None, false, false);
        assert_eq!(decode(record, Some(read), false, false), expected);
        assert_eq!(decode(record, Some(read), true, true), expected);
        assert!(decode(record, Some(read), false, true)[0].is_err());
    }
}

#[test]
fn of_repeated_rows_the_last_counts_and_the_others_take_no_memory() {
    let mut decoder =
        decoder(Field::new_struct("r", vec![row(1).with_name("a"), row(1).with_name("b")], true), false);
    let last = r#""b":{"r":{"i":3}},"a":{"i":4}"#;
    let [once, repeated] = [0, 1000].map(|count| {
        let record = format!(r#"{{"r":{{{}{last}}}}}"#, r#""a":{"r":{"i":1}},"b":{"s":"x"},"#.repeat(count));
        decoder.decode_each(&[record.as_bytes(); 2], |_, _| Ok(())).unwrap()
    });
    assert_eq!(once, repeated);
    assert!(decoder.builder.unwrap().slots.capacity() < 100);
}
