//! Checks the results and the cost of Top-N on one long partition with many ties.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch, StringViewArray},
    compute::SortOptions,
};
use datafusion::physical_expr::expressions::col;
use proptest::prelude::*;
use thalweg_plan::stream::changelog::with_weight;

use super::{TopN, TopNPlan};
use crate::{
    evaluate::sort_order::SortOrder,
    operator::{
        testing::{
            disk,
            zset::{Any, KEY_GROUPS, Row, Run, ZSet, batch, memory, pool, schema},
        },
        traits::{Next, Operator as _, Side},
    },
};

const NAMES: [&str; 4] = ["k", "v", "id", "place"];

fn top_n(order_by: &[&str], skip: usize, fetch: usize, with_rank: bool, updating: bool) -> TopN {
    let input = schema(&NAMES[..3], updating);
    let key = |name: &&str| (col(name, &input).unwrap(), SortOptions::default());
    let plan = TopNPlan {
        partition_by: vec![col("k", &input).unwrap()],
        order_by: SortOrder::new(order_by.iter().map(key).collect()),
        skip,
        fetch,
        with_rank,
        schema: schema(&NAMES[..3 + usize::from(with_rank)], true),
    };
    TopN::new(plan, &input, KEY_GROUPS, memory()).unwrap()
}

fn row(value: i64, id: i64) -> Row {
    vec![Some(0), Some(value), Some(id)]
}

fn feed(top_n: &mut TopN, changes: impl IntoIterator<Item = (Row, i64)>) {
    let rows = batch(&schema(&NAMES[..3], true), &Vec::from_iter(changes));
    top_n.process_batch(rows, &mut Next::new(&mut [], &mut Vec::new())).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]
    #[test]
    fn ties_rank_by_arrival(
        skip in 0usize..20,
        fetch in prop_oneof![0usize..3, 0usize..120],
        values in prop_oneof![Just(3), 1i64..30],
        [with_rank, updating, has_long_keys, spills] in any::<[bool; 4]>(),
        batches in prop::collection::vec(
            (prop::collection::vec((0i64..30, 0i64..50, 1i64..3), 1..40),
             prop::collection::vec(0usize..999, 0..50)),
            1..12
        )
    ) {
        let dir = tempfile::tempdir().unwrap();
        let mut run = Run::new([Some(0), None], || {
            let order_by = &NAMES[usize::from(!has_long_keys)..2];
            let mut top_n = top_n(order_by, skip, fetch, with_rank, updating);
            assert!(!spills || top_n.keep_on_disk(&disk(dir.path(), &pool(32 << 10))).unwrap());
            Any::One(Box::new(top_n))
        });
        let mut table: Vec<Row> = Vec::new();
        for (number, (added, retracted)) in batches.into_iter().enumerate() {
            let mut changes = Vec::new();
            for (value, id, weight) in added {
                let value = value % values;
                let weight = if updating { weight } else { 1 };
                table.extend((0..weight).map(|_| row(value, id)));
                changes.push((row(value, id), weight));
            }
            for pick in retracted.iter().take(if updating { table.len() } else { 0 }) {
                let oldest = table.iter().position(|row| *row == table[pick % table.len()]).unwrap();
                changes.push((table.remove(oldest), -1));
            }
            run.rows(Side::Left, &batch(&schema(&NAMES[..3], updating), &changes));
            table.sort_by_key(|row| row[1]);
            let mut expected = ZSet::new();
            for (rank, mut row) in (1..).zip(table.clone()).skip(skip).take(fetch) {
                row.extend(with_rank.then_some(Some(rank)));
                *expected.entry(row).or_default() += 1;
            }
            prop_assert_eq!(&run.total, &expected);
            if number == 6 {
                run.restart();
            }
        }
    }
}

#[test]
fn an_update_among_many_ties_takes_few_comparisons() {
    let mut top_n = top_n(&["v"], 0, 5000, true, true);
    feed(&mut top_n, (0..10_000).map(|id| (row(id / 4000, id), 1)));
    top_n.rows.sort_keys.comparisons.set(0);
    feed(&mut top_n, [(row(0, 3990), -1), (row(0, -1), 1)]);
    assert!(top_n.rows.sort_keys.comparisons.get() < 200);
}

#[test]
fn changes_far_below_the_top_take_no_search() {
    let mut top_n = top_n(&["v"], 0, 10, true, true);
    feed(&mut top_n, (0..1000).map(|id| (row(id, id), 1)));
    top_n.rows.sort_keys.comparisons.set(0);
    feed(&mut top_n, (500..550).flat_map(|id| [(row(id, id), -1), (row(id - 99, id), 1)]));
    assert_eq!(top_n.rows.sort_keys.comparisons.get(), 100);
}

#[test]
fn deferred_rows_move_up_after_a_compaction_and_a_restart() {
    let mut run = Run::new([Some(0), None], || Any::One(Box::new(top_n(&["v"], 0, 1, false, true))));
    let rows = |ids: std::ops::Range<i64>, weight| {
        batch(&schema(&NAMES[..3], true), &Vec::from_iter(ids.map(|id| (row(id, id), weight))))
    };
    run.rows(Side::Left, &rows(0..10_000, 1));
    run.rows(Side::Left, &rows(20..9_900, -1));
    run.restart();
    run.rows(Side::Left, &rows(0..20, -1));
    assert_eq!(run.total, ZSet::from([(row(9_900, 9_900), 1)]));
}

#[test]
fn the_strings_of_dropped_rows_are_freed() {
    // Each batch replaces the rows of the hot keys, and has one key that never comes again.
    for hot_keys in [1, 999] {
        let rows = |number: i64| {
            let keys = (0..999).map(|row| row % hot_keys).chain([1000 + number]);
            let keys: ArrayRef = Arc::new(Int64Array::from_iter_values(keys));
            let values = Arc::new(Int64Array::from(vec![-number; 1000]));
            let texts = Arc::new(StringViewArray::from_iter_values(vec!["x".repeat(500); 1000]));
            RecordBatch::try_from_iter([("k", keys), ("v", values), ("text", texts)]).unwrap()
        };
        let input = rows(0).schema();
        let plan = TopNPlan { schema: with_weight(&input), ..top_n(&["v"], 0, 1, false, false).plan };
        let mut top_n = TopN::new(plan, &input, KEY_GROUPS, memory()).unwrap();
        for number in 0..20 {
            top_n.process_batch(rows(number), &mut Next::new(&mut [], &mut Vec::new())).unwrap();
        }
        assert!(top_n.bytes() < 3 << 20, "{}", top_n.bytes());
    }
}

#[test]
fn a_partition_above_the_share_is_not_spilled_after_each_batch() {
    let dir = tempfile::tempdir().unwrap();
    let mut top_n = top_n(&["v"], 0, 3, false, true);
    assert!(top_n.keep_on_disk(&disk(dir.path(), &pool(1 << 20))).unwrap());
    feed(&mut top_n, (0..3000).map(|id| (row(id, id), 1)));
    assert_eq!(top_n.live, 0);
    feed(&mut top_n, [(row(0, 0), -1)]);
    assert_eq!(top_n.live, 2999);
}
