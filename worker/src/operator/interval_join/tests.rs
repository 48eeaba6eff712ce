//! Checks the interval join against a nested-loop join, across batch sizes, watermarks and restores, and
//! counts its work.

use std::{collections::HashSet, sync::Arc};

use arrow::{
    array::{BooleanArray, RecordBatch},
    compute::nullif,
    datatypes::{DataType, Schema},
};
use datafusion::{
    common::{JoinType, NullEquality},
    execution::memory_pool::{GreedyMemoryPool, MemoryPool},
    logical_expr::Operator as SqlOperator,
    physical_expr::expressions::{binary, cast, col},
    physical_plan::joins::utils::JoinFilter,
};
use proptest::prelude::*;

use super::{IntervalCondition, IntervalJoin, TimeBounds, time_index::PAIRS_MAX};
use crate::{
    operator::{
        testing::{Any, Input, KEY_GROUPS, batch, disk, memory, rows_of, run, run_restored, schema},
        traits::{Element, Next, PairOperator as _, Side},
    },
    state::{Restored, key_group::of_hash, local_disk::LocalDisk, sorted_runs::Order},
    watermark::Watermark,
};

/// A key, a value and an event time.
type Row = [i64; 3];

const TYPES: [JoinType; 4] = [JoinType::Inner, JoinType::Left, JoinType::Right, JoinType::Full];

/// A join on equal keys and `left.v >= right.v`.
#[derive(Clone, Copy)]
struct JoinCase {
    join_type: JoinType,
    bounds: TimeBounds,
}

impl JoinCase {
    fn new(join_type: JoinType, lower_ms: i64, upper_ms: i64) -> Self {
        Self { join_type, bounds: TimeBounds { lower_ms, upper_ms } }
    }

    fn operator(self, disk: Option<&LocalDisk>) -> IntervalJoin {
        let input = schema(&["k", "v"], "t");
        let values = Arc::new(schema(&["l", "r"], "t").project(&[0, 1]).unwrap());
        let value = |name| col(name, &values).unwrap();
        let filter = binary(value("l"), SqlOperator::GtEq, value("r"), &values).unwrap();
        let condition = IntervalCondition {
            join_type: self.join_type,
            orders: [order(), order()],
            bounds: self.bounds,
            nulls: NullEquality::NullEqualsNothing,
            filter: Some(JoinFilter::new(filter, JoinFilter::build_column_indices(vec![1], vec![1]), values)),
        };
        let output = Arc::new(Schema::new([input.fields().to_vec(), input.fields().to_vec()].concat()));
        let mut join =
            IntervalJoin::new(condition, [input.clone(), input], output, KEY_GROUPS, memory()).unwrap();
        assert!(disk.is_none_or(|disk| join.keep_on_disk(disk)));
        join
    }

    fn any(self, disk: Option<&LocalDisk>) -> Any {
        Any::Two(Box::new(self.operator(disk)))
    }

    fn reference(self, left: &[Row], right: &[Row]) -> Vec<Vec<Option<i64>>> {
        let distances = self.bounds.lower_ms..=self.bounds.upper_ms;
        let meets = |a: &Row, b: &Row| a[0] == b[0] && a[1] >= b[1] && distances.contains(&(a[2] - b[2]));
        let mut joined = Vec::new();
        for a in left {
            joined.extend(right.iter().filter(|b| meets(a, b)).map(|b| [a.map(Some), b.map(Some)].concat()));
        }
        if matches!(self.join_type, JoinType::Left | JoinType::Full) {
            let alone = left.iter().filter(|a| !right.iter().any(|b| meets(a, b)));
            joined.extend(alone.map(|a| [a.map(Some), [None; 3]].concat()));
        }
        if matches!(self.join_type, JoinType::Right | JoinType::Full) {
            let alone = right.iter().filter(|b| !left.iter().any(|a| meets(a, b)));
            joined.extend(alone.map(|b| [[None; 3], b.map(Some)].concat()));
        }
        joined.sort();
        joined
    }
}

/// The key is no integer, so that keys are compared after their hashes.
fn order() -> Order {
    let input = schema(&["k", "v"], "t");
    Order { time: 2, keys: vec![cast(col("k", &input).unwrap(), &input, DataType::Float64).unwrap()] }
}

fn rows(rows: &[Row]) -> RecordBatch {
    batch(&schema(&["k", "v"], "t"), rows)
}

fn key_group_of(_: Side, rows: &RecordBatch, row: usize) -> u16 {
    of_hash(order().positions(rows).unwrap()[row].hash, KEY_GROUPS)
}

/// Returns the number of rows that each call emits for a batch.
fn feed(join: &mut IntervalJoin, side: Side, batch: &[Row]) -> Vec<usize> {
    let mut out = Vec::new();
    join.process_batch(side, rows(batch), &mut Next::new(&mut [], &mut out)).unwrap();
    let mut parts = vec![rows_of(&out).len()];
    while join.has_more() {
        out.clear();
        join.emit_more(&mut Next::new(&mut [], &mut out)).unwrap();
        parts.push(rows_of(&out).len());
    }
    parts
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn batches_watermarks_and_barriers_change_nothing(
        all in prop::collection::vec((0usize..2, 0i64..3, 0i64..3, 0i64..30), 1..30),
        size in 1usize..8, lower_ms in -15i64..10, length in -1i64..20, join_type in 0usize..4
    ) {
        let case = JoinCase::new(TYPES[join_type], lower_ms, lower_ms + length);
        let all: Vec<(usize, Row)> =
            all.iter().zip(0..).map(|(row, at)| (row.0, [row.1, row.2, row.3 + at])).collect();
        let of_side = |part: &[(usize, Row)], side: Side| -> Vec<Row> {
            part.iter().filter(|row| row.0 == side as usize).map(|row| row.1).collect()
        };
        let mut inputs = Vec::new();
        for (at, part) in all.chunks(size).enumerate() {
            inputs.extend([Side::Left, Side::Right].map(|side| Input::Rows(side, rows(&of_side(part, side)))));
            // A row may have the time of the watermark.
            inputs.extend(all.iter().skip((at + 1) * size).map(|row| row.1[2]).min().map(Input::Watermark));
        }
        let expected = case.reference(&of_side(&all, Side::Left), &of_side(&all, Side::Right));
        prop_assert_eq!(&run(|disk| case.any(disk), &inputs), &expected);
        for restored in run_restored(|disk| case.any(disk), &inputs, key_group_of) {
            prop_assert_eq!(&restored, &expected);
        }
    }
}

#[test]
fn rows_at_and_behind_the_watermark_join_the_rows_that_are_kept() {
    let right: [Row; 2] = [[1, 0, 14], [1, 0, 15]];
    let left: [Row; 4] = [[1, 1, 20], [1, 2, 17], [1, 3, 10], [1, 4, 9]];
    let inputs =
        [Input::Rows(Side::Right, rows(&right)), Input::Watermark(20), Input::Rows(Side::Left, rows(&left))];
    for case in [JoinType::Inner, JoinType::Left].map(|join_type| JoinCase::new(join_type, -5, 5)) {
        assert_eq!(run(|disk| case.any(disk), &inputs), case.reference(&left, &right[1..]));
    }
}

#[test]
fn a_row_is_padded_when_it_expires_and_before_the_watermark_reaches_it() {
    let mut join = JoinCase::new(JoinType::Left, -5, 0).any(None);
    assert!(join.rows(Side::Left, rows(&[[1, 0, 10]])).is_empty());
    assert!(matches!(join.watermark(Watermark(15))[..], [Element::Watermark(Watermark(9))]));
    assert!(matches!(
        join.watermark(Watermark(16))[..],
        [Element::Rows(_), Element::Watermark(Watermark(10))]
    ));
}

#[test]
fn null_keys_and_times_match_nothing() {
    for column in [0, 2] {
        let (schema, mut columns, _) = rows(&[[1, 0, 10]; 2]).into_parts();
        columns[column] = nullif(&columns[column], &BooleanArray::from(vec![true, false])).unwrap();
        let both = RecordBatch::try_new(schema, columns).unwrap();
        let inputs = [Side::Left, Side::Right].map(|side| Input::Rows(side, both.clone()));
        let counts =
            TYPES.map(|join_type| run(|disk| JoinCase::new(join_type, 0, 0).any(disk), &inputs).len());
        assert_eq!(counts, [1, 2, 2, 3]);
    }
}

#[test]
fn a_hot_key_gives_its_pairs_in_any_order_of_arrival() {
    let case = JoinCase::new(JoinType::Full, -20, 20);
    let left: Vec<Row> = (0..900).map(|at| [1, at % 5, at * 7 % 900]).collect();
    let right: Vec<Row> = (0..900).map(|at| [1, at % 7, 1000 - at]).collect();
    let parts = left.chunks(450).zip(right.chunks(450));
    let inputs: Vec<Input> = parts
        .flat_map(|(a, b)| [Input::Rows(Side::Left, rows(a)), Input::Rows(Side::Right, rows(b))])
        .collect();
    assert_eq!(run(|disk| case.any(disk), &inputs), case.reference(&left, &right));
}

#[test]
fn rare_batches_scan_and_frequent_ones_use_the_index() {
    let mut join = JoinCase::new(JoinType::Inner, 0, 0).operator(None);
    feed(&mut join, Side::Left, &vec![[1, 0, 0]; 5000]);
    for has_index in [false, false, false, true] {
        assert_eq!(feed(&mut join, Side::Right, &[[1, 0, 0]; 2])[..2], [PAIRS_MAX, 10_000 - PAIRS_MAX]);
        assert_eq!(join.sides[0].index.is_some(), has_index);
    }
}

#[test]
fn a_lookup_reads_few_of_the_spilled_rows_of_a_hot_key() {
    let dir = tempfile::tempdir().unwrap();
    let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(64 << 10));
    let case = JoinCase::new(JoinType::Inner, -5, 5);
    let mut join = case.operator(Some(&disk(dir.path(), &pool)));
    feed(&mut join, Side::Left, &(0..10_000).map(|time| [1, 0, time]).collect::<Vec<_>>());
    let hash = order().positions(&rows(&[[1, 0, 0]])).unwrap()[0].hash;
    let table = &join.sides[0].spilled[0];
    let reads = table.reads(&[(hash, 5000)], case.bounds);
    let read: usize = reads.iter().map(|pages| table.read(pages).unwrap().0.num_rows()).sum();
    assert!((11..=256).contains(&read), "{read} rows");
}

#[test]
fn state_and_checkpoints_of_small_batches_follow_the_interval() {
    let mut join = JoinCase::new(JoinType::Full, -500, 500).operator(None);
    let mut stored = HashSet::new();
    let mut stored_rows = 0;
    let mut bytes = Vec::new();
    for now in (0..10_000).step_by(10) {
        let batch: Vec<Row> = (now..now + 10).map(|time| [time, 0, time]).collect();
        feed(&mut join, Side::Left, &batch);
        assert_eq!(feed(&mut join, Side::Right, &batch).iter().sum::<usize>(), 10);
        let mut out = Vec::new();
        join.handle_watermark(Watermark(now), &mut Next::new(&mut [], &mut out)).unwrap();
        while join.has_more() {
            join.emit_more(&mut Next::new(&mut [], &mut out)).unwrap();
        }
        let chunks = join.snapshot().unwrap().chunks;
        assert!(chunks.len() < 40, "{} chunks", chunks.len());
        let new = chunks.iter().filter(|chunk| chunk.table == 0 && stored.insert(chunk.id()));
        stored_rows += new.map(|chunk| chunk.rows.num_rows()).sum::<usize>();
        bytes.push(join.bytes());
    }
    assert!(stored_rows < 40_000, "{stored_rows} rows");
    assert!(bytes[500..].iter().max().unwrap() / bytes[..200].iter().max().unwrap() < 2);
}

#[test]
fn a_padded_row_does_not_match_after_subtasks_are_merged() {
    let case = JoinCase::new(JoinType::Left, -5, 0);
    let left: [Row; 4] = [[1, 0, 10], [1, 0, 30], [2, 0, 10], [2, 0, 30]];
    let mut restored = Restored::default();
    let mut out = Vec::new();
    for (own, watermark_ms) in [(&left[..2], 20), (&left[2..], 5)] {
        let mut join = case.operator(None);
        feed(&mut join, Side::Left, own);
        join.handle_watermark(Watermark(watermark_ms), &mut Next::new(&mut [], &mut out)).unwrap();
        while join.has_more() {
            join.emit_more(&mut Next::new(&mut [], &mut out)).unwrap();
        }
        let snapshot = join.snapshot().unwrap();
        restored.chunks.extend(snapshot.chunks);
        restored.values.extend(snapshot.value);
    }
    let mut merged = case.operator(None);
    merged.restore(restored).unwrap();
    let mut merged = Any::Two(Box::new(merged));
    let right: [Row; 2] = [[1, 0, 15], [2, 0, 31]];
    out.extend(merged.rows(Side::Right, rows(&right)));
    out.extend(merged.watermark(Watermark::END));
    assert_eq!(rows_of(&out), case.reference(&left, &right[1..]));
}
