//! Rust types as SQL values.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use ::thalweg::{
    chrono::{DateTime, NaiveDate, NaiveDateTime, Utc},
    stream::{Decimal, Either, Row, from_batch, to_batch},
    testing::TestRun,
};

use super::{Event, event};

#[derive(Debug, Clone, PartialEq, Row)]
enum Colour {
    Red,
    Green,
}

#[derive(Debug, Clone, PartialEq, Row)]
struct Everything {
    flag: bool,
    small: (i8, i16, i32),
    unsigned: (u8, u16, u32, u64, usize),
    floats: (f32, f64),
    price: Decimal<10, 2>,
    #[row(name = "a `day`")]
    day: NaiveDate,
    local: NaiveDateTime,
    instant: Option<DateTime<Utc>>,
    r#type: Colour,
    events: Vec<Option<Event>>,
    queue: VecDeque<BTreeSet<String>>,
    index: BTreeMap<String, HashMap<i32, Vec<i64>>>,
    side: Either<Option<i64>, Event>,
}

fn samples() -> Vec<Everything> {
    let instant = DateTime::from_timestamp_micros(1_700_000_000_123_456).unwrap();
    let full = Everything {
        flag: true,
        small: (i8::MIN, i16::MAX, -1),
        unsigned: (u8::MAX, u16::MAX, u32::MAX, i64::MAX as u64, 0),
        floats: (0.5, f64::MIN_POSITIVE),
        price: Decimal(-1999),
        day: NaiveDate::from_ymd_opt(1969, 12, 31).unwrap(),
        local: instant.naive_utc(),
        instant: Some(instant),
        r#type: Colour::Green,
        events: vec![Some(event("a text of more than twelve bytes", 1, 2)), None],
        queue: [BTreeSet::new(), ["x".to_owned()].into()].into(),
        index: [("k".to_owned(), [(1, vec![2, 3])].into())].into(),
        side: Either::Right(event("r", 0, 0)),
    };
    let (events, queue, index) = Default::default();
    let empty = Everything {
        instant: None,
        r#type: Colour::Red,
        events,
        queue,
        index,
        side: Either::Left(None),
        ..full.clone()
    };
    vec![full, empty]
}

#[test]
fn every_type_survives_an_exchange_a_view_and_a_table() {
    assert_eq!(from_batch::<Everything>(&to_batch(&samples()).unwrap()).unwrap(), samples());
    let run = TestRun::new(|env| {
        env.from_rows(samples())?.rebalance().create_view("all of it");
        env.sql::<Everything>("SELECT * FROM `all of it`")?.map(|row| row).insert_into("copy")
    });
    let mut rows =
        run.streaming().output::<Everything>("copy").run().unwrap().rows::<Everything>("copy").unwrap();
    rows.sort_by_key(|row| row.instant.is_none());
    assert_eq!(rows, samples());
}

/// A step that only borrows rows reads each into the value of the row before it.
#[test]
fn a_filter_sees_nothing_of_the_row_before() {
    type Pair = (Option<String>, Everything);
    let rows = || -> Vec<Pair> {
        let texts = [Some("a text of more than twelve bytes"), Some("b"), None, Some("")];
        texts.map(|text| text.map(str::to_owned)).into_iter().zip(samples().into_iter().cycle()).collect()
    };
    let run = TestRun::new(move |env| {
        let is_known = move |row: &Pair| rows().contains(row);
        let kept = env.from_rows(rows())?.filter(is_known).filter(|(text, _)| text.as_deref() != Some("b"));
        kept.map(|(text, _)| (text,)).filter(|(text,)| text.is_some()).insert_into("kept")
    });
    let mut kept = run.streaming().output::<String>("kept").run().unwrap().rows::<String>("kept").unwrap();
    kept.sort();
    assert_eq!(kept, ["", "a text of more than twelve bytes"]);
}

#[test]
fn rust_values_are_those_that_sql_writes() {
    let mut result =
        TestRun::new(|env| env.from_rows([1])?.insert_into("one")).output::<i32>("one").run().unwrap();
    let query = "SELECT CAST(19.99 AS DECIMAL(4, 2)), DATE '1969-12-31', 'Red', MAP['a', 1], ARRAY[ROW(1, 'x')], NULL";
    type Values =
        (Decimal<10, 2>, NaiveDate, Colour, BTreeMap<String, i64>, Vec<(i64, String)>, Option<Event>);
    let day = NaiveDate::from_ymd_opt(1969, 12, 31).unwrap();
    let expected =
        (Decimal(1999), day, Colour::Red, [("a".to_owned(), 1)].into(), vec![(1, "x".to_owned())], None);
    assert_eq!(result.query::<Values>(query).unwrap(), [expected]);
}

#[test]
fn a_value_that_sql_cannot_hold_is_refused() {
    assert_eq!(to_batch(&[u64::MAX]).unwrap_err().to_string(), "a value is out of the range of BIGINT");
    assert_eq!(
        to_batch(&[Decimal::<3, 1>(1000)]).unwrap_err().to_string(),
        "a value is out of the range of DECIMAL(3, 1)"
    );
    let unknown = from_batch::<Colour>(&to_batch(&["Blue".to_owned()]).unwrap());
    assert_eq!(unknown.unwrap_err().to_string(), "the value names no variant of its enum");
}
