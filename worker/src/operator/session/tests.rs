//! Tests how sessions merge, when they fire, and that restores do not change the result.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{AsArray as _, RecordBatch},
    datatypes::{DataType, Field, Int64Type, Schema},
};
use datafusion::{
    functions_aggregate::{count::count_udaf, sum::sum_udaf},
    physical_expr::{aggregate::AggregateExprBuilder, expressions::col},
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy},
        empty::EmptyExec,
    },
};
use proptest::prelude::*;
use thalweg_plan::{panes::WindowBound, stream::OutputColumn};

use super::{SessionContent, SessionOptions, SessionWindows};
use crate::{
    operator::{
        testing::{Any, Input, KEY_GROUPS, TIME, batch, memory, rows_of, run, run_restored, schema},
        traits::{Next, Operator as _, Side},
        window_aggregate::Kernel,
    },
    state::{
        Restored, StateChunk, encode_value, key_group::key_groups, local_disk::LocalDisk, progress::Progress,
    },
    watermark::Watermark,
};

pub(super) const GAP_MS: i64 = 10;

/// A key, a value and an event time.
type Row = [i64; 3];

/// Creates an operator that emits key, start, end, `SUM(v)` and `COUNT(v)`.
fn aggregate(disk: Option<&LocalDisk>) -> Any {
    let rows = schema(&["k", "v"], "t");
    let argument = || vec![col("v", &rows).unwrap()];
    let sum = AggregateExprBuilder::new(sum_udaf(), argument()).schema(rows.clone()).alias("s");
    let count = AggregateExprBuilder::new(count_udaf(), argument()).schema(rows.clone()).alias("c");
    let functions = [sum, count].map(|function| Arc::new(function.build().unwrap())).to_vec();
    let keys = PhysicalGroupBy::new_single(vec![(col("k", &rows).unwrap(), "k".to_owned())]);
    let input = Arc::new(EmptyExec::new(rows.clone()));
    let plan = AggregateExec::try_new(AggregateMode::Single, keys, functions, vec![None, None], input, rows);
    let plan: Arc<dyn ExecutionPlan> = Arc::new(plan.unwrap());
    let long = |name| Field::new(name, DataType::Int64, true);
    let columns =
        [long("k"), Field::new("f", TIME, false), Field::new("e", TIME, false), long("s"), long("c")];
    let output = vec![
        OutputColumn::Key(0),
        OutputColumn::Bound(WindowBound::Start),
        OutputColumn::Bound(WindowBound::End),
        OutputColumn::Aggregate(0),
        OutputColumn::Aggregate(1),
    ];
    operator(SessionContent::aggregates(Kernel::of(&plan).unwrap()).unwrap(), output, columns.to_vec(), disk)
}

pub(super) fn operator(
    content: SessionContent,
    output: Vec<OutputColumn>,
    fields: Vec<Field>,
    disk: Option<&LocalDisk>,
) -> Any {
    let schema = Arc::new(Schema::new(fields));
    let buffer_bytes = if disk.is_some() { 0 } else { usize::MAX };
    let options =
        SessionOptions { gap_ms: GAP_MS, time: 2, output, schema, key_groups: KEY_GROUPS, buffer_bytes };
    Any::One(Box::new(SessionWindows::new(options, content, disk.cloned(), memory()).unwrap()))
}

/// Creates an operator that emits each row with its session's start and end.
fn assign(disk: Option<&LocalDisk>) -> Any {
    let rows = schema(&["k", "v"], "t");
    let mut fields: Vec<_> = rows.fields().iter().map(|field| field.as_ref().clone()).collect();
    fields.extend(["f", "e"].map(|name| Field::new(name, TIME, false)));
    let mut output = Vec::from_iter((0..3).map(OutputColumn::Aggregate));
    output.extend([WindowBound::Start, WindowBound::End].map(OutputColumn::Bound));
    operator(SessionContent::rows(rows, vec![0]), output, fields, disk)
}

pub(super) fn input(rows: &[Row]) -> Input {
    Input::Rows(Side::Left, batch(&schema(&["k", "v"], "t"), rows))
}

pub(super) fn key_group_of(_: Side, rows: &RecordBatch, row: usize) -> u16 {
    key_groups(&[rows.column(0).slice(row, 1)], 1, KEY_GROUPS).unwrap()[0]
}

fn some(rows: &[&[i64]]) -> Vec<Vec<Option<i64>>> {
    let mut rows: Vec<Vec<Option<i64>>> =
        rows.iter().map(|row| row.iter().map(|value| Some(*value)).collect()).collect();
    rows.sort();
    rows
}

#[test]
fn a_row_between_two_sessions_makes_them_one() {
    let mut sessions = aggregate(None);
    let rows = schema(&["k", "v"], "t");
    sessions.rows(Side::Left, batch(&rows, &[[1, 1, 0], [1, 2, 20], [2, 4, 5]]));
    // This row is exactly one gap from both sessions of key 1.
    sessions.rows(Side::Left, batch(&rows, &[[1, 8, 10]]));
    assert!(rows_of(&sessions.watermark(Watermark(14))).is_empty());
    assert_eq!(rows_of(&sessions.watermark(Watermark(15))), some(&[&[2, 5, 15, 4, 1]]));
    assert_eq!(rows_of(&sessions.watermark(Watermark::END)), some(&[&[1, 0, 30, 11, 3]]));
}

#[test]
fn a_late_row_makes_no_session_of_its_own_but_joins_one_that_is_open() {
    let mut sessions = aggregate(None);
    let rows = schema(&["k", "v"], "t");
    sessions.rows(Side::Left, batch(&rows, &[[1, 1, 30]]));
    sessions.watermark(Watermark(35));
    sessions.rows(Side::Left, batch(&rows, &[[1, 2, 25], [1, 4, 14], [2, 8, 25]]));
    assert_eq!(rows_of(&sessions.watermark(Watermark::END)), some(&[&[1, 25, 40, 3, 2]]));
}

#[test]
fn sessions_delay_the_watermark_by_a_millisecond() {
    for mut sessions in [aggregate(None), assign(None)] {
        let out = sessions.watermark(Watermark(7));
        assert!(matches!(out[..], [crate::operator::Element::Watermark(Watermark(6))]));
    }
}

#[test]
fn merged_sessions_have_the_rows_of_the_older_one_first_and_the_merging_row_last() {
    for times in [[0, 20, 1, 10], [20, 0, 19, 10]] {
        let mut sessions = assign(None);
        let rows = Vec::from_iter((0..).zip(times).map(|(value, time)| [1, value, time]));
        sessions.rows(Side::Left, batch(&schema(&["k", "v"], "t"), &rows));
        let out = sessions.watermark(Watermark::END);
        let crate::operator::Element::Rows(rows) = &out[0] else { unreachable!() };
        assert_eq!(rows.column(1).as_primitive::<Int64Type>().values()[..], [0, 2, 1, 3]);
    }
}

#[test]
fn sessions_of_one_row_do_not_enter_keyed_state() {
    let rows = schema(&["k", "v"], "t");
    let output = Vec::from_iter((0..3).map(OutputColumn::Aggregate));
    let options = SessionOptions {
        gap_ms: GAP_MS,
        time: 2,
        output,
        schema: rows.clone(),
        key_groups: KEY_GROUPS,
        buffer_bytes: usize::MAX,
    };
    let mut sessions =
        SessionWindows::new(options, SessionContent::rows(rows.clone(), vec![0]), None, memory()).unwrap();
    let mut out = Vec::new();
    for time in 0..100 {
        sessions
            .process_batch(batch(&rows, &[[time % 15, 1, time]]), &mut Next::new(&mut [], &mut out))
            .unwrap();
        sessions.handle_watermark(Watermark(time), &mut Next::new(&mut [], &mut out)).unwrap();
        if time % 25 == 24 {
            let stored: usize =
                sessions.snapshot().unwrap().chunks.iter().map(|chunk| chunk.rows.num_rows()).sum();
            assert_eq!(stored, GAP_MS as usize);
        }
        assert_eq!(sessions.store.state.key_count(), 0);
    }
    assert_eq!(rows_of(&out).len(), 90);
}

#[test]
fn long_sessions_are_merged_and_emitted_whole() {
    let rows =
        Vec::from_iter((0..24_000).map(|value| [1, value, value / 3_000 % 2 * 20]).chain([[1, -1, 10]]));
    let inputs = Vec::from_iter(rows.chunks(3_000).map(input));
    let mut each = Vec::from_iter(rows.iter().map(|row| [1, row[1], row[2], 0, 30].map(Some)));
    each.sort();
    assert_eq!(run(assign, &inputs), each);
    assert_eq!(run(aggregate, &inputs), some(&[&[1, 0, 30, rows.iter().map(|row| row[1]).sum(), 24_001]]));
}

#[test]
fn a_checkpoint_stores_only_the_newest_rows() {
    for sessions in [aggregate(None), assign(None)] {
        let Any::One(mut sessions) = sessions else { unreachable!() };
        let mut stored_bytes = |rows: &[Row]| {
            let rows = batch(&schema(&["k", "v"], "t"), rows);
            sessions.process_batch(rows, &mut Next::new(&mut [], &mut Vec::new())).unwrap();
            sessions
                .snapshot()
                .unwrap()
                .chunks
                .iter()
                .map(|chunk| crate::own_bytes::batch_bytes(&chunk.rows))
                .sum::<usize>()
        };
        assert!(stored_bytes(&Vec::from_iter((0..6_000).map(|row| [row % 2 * row, 1, 0]))) > 100_000);
        assert!((0..20).all(|_| stored_bytes(&[[0, 1, 1]]) < 1_000));
    }
}

#[test]
fn the_tables_of_earlier_releases_are_restored() {
    let numbers = |names: &[&str]| {
        Arc::new(Schema::new(Vec::from_iter(
            names.iter().map(|name| Field::new(*name, DataType::Int64, true)),
        )))
    };
    let bounds = batch(&numbers(&["k", "first", "last"]), &[[1, 20, 25]]);
    // The first row of each is left from a closed session.
    let parts = batch(&numbers(&["k", "pane", "s", "c"]), &[[1, 0, 9, 9], [1, 20, 1, 1], [1, 25, 2, 1]]);
    let rows = batch(&schema(&["k", "v"], "t"), &[[1, 9, 0], [1, 1, 20], [1, 2, 25]]);
    for (mut sessions, rows, expected) in [
        (aggregate(None), parts, some(&[&[1, 20, 35, 3, 2]])),
        (assign(None), rows, some(&[&[1, 1, 20, 20, 35], &[1, 2, 25, 20, 35]])),
    ] {
        let Any::One(operator) = &mut sessions else { unreachable!() };
        let chunks = vec![StateChunk::new(0, bounds.clone(), vec![0]), StateChunk::new(1, rows, vec![0; 3])];
        let values = vec![encode_value(&Progress::default())];
        operator.restore(Restored { chunks, unstored: true, values }).unwrap();
        assert_eq!(rows_of(&sessions.watermark(Watermark::END)), expected);
    }
}

#[test]
fn state_of_other_types_is_refused() {
    let Any::One(mut before) = aggregate(None) else { unreachable!() };
    let Any::One(mut after) = assign(None) else { unreachable!() };
    let values = Vec::from_iter(before.snapshot().unwrap().value);
    let error = after.restore(Restored { values, ..Restored::default() }).unwrap_err();
    assert!(error.to_string().contains("the query was changed"), "{error}");
}

/// Computes the expected sessions: sorts each key's rows by time and splits them at pauses longer than the
/// gap.
fn reference(rows: &[Row]) -> Vec<(i64, Vec<Row>)> {
    let mut by_key: BTreeMap<i64, Vec<Row>> = BTreeMap::new();
    rows.iter().for_each(|row| by_key.entry(row[0]).or_default().push(*row));
    let mut sessions = Vec::new();
    for (key, mut rows) in by_key {
        rows.sort_by_key(|row| row[2]);
        sessions.extend(rows.chunk_by(|a, b| b[2] - a[2] <= GAP_MS).map(|session| (key, session.to_vec())));
    }
    sessions
}

fn inputs(rows: &[Row], size: usize) -> Vec<Input> {
    let mut inputs = Vec::new();
    for at in (0..rows.len()).step_by(size) {
        inputs.push(input(&rows[at..rows.len().min(at + size)]));
        // Send the highest watermark that makes no remaining row late.
        if let Some(next) = rows[rows.len().min(at + size)..].iter().map(|row| row[2]).min() {
            inputs.push(Input::Watermark(next - 1));
        }
    }
    inputs
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn batches_watermarks_and_barriers_change_nothing(
        rows in prop::collection::vec((0i64..3, -9i64..9, 0i64..200), 1..40), size in 1usize..20
    ) {
        let rows: Vec<Row> = rows.into_iter().map(|(key, value, time)| [key, value, time]).collect();
        let (mut sums, mut each) = (Vec::new(), Vec::new());
        for (key, session) in reference(&rows) {
            let (start, end) = (session[0][2], session[session.len() - 1][2] + GAP_MS);
            let sum: i64 = session.iter().map(|row| row[1]).sum();
            sums.push(vec![key, start, end, sum, session.len() as i64]);
            each.extend(session.iter().map(|[key, value, time]| vec![*key, *value, *time, start, end]));
        }
        let sums = some(&sums.iter().map(Vec::as_slice).collect::<Vec<_>>());
        let each = some(&each.iter().map(Vec::as_slice).collect::<Vec<_>>());
        let inputs = inputs(&rows, size);
        prop_assert_eq!(&run(aggregate, &inputs), &sums);
        prop_assert_eq!(&run(assign, &inputs), &each);
        for restored in run_restored(aggregate, &inputs, key_group_of) {
            prop_assert_eq!(&restored, &sums);
        }
        for restored in run_restored(assign, &inputs, key_group_of) {
            prop_assert_eq!(&restored, &each);
        }
    }
}
