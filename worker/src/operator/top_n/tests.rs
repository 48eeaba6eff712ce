//! Checks Top-N against a reference model, across retractions, spilling and restarts.

use std::{cell::Cell, collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use arrow::compute::SortOptions;
use datafusion::{
    execution::memory_pool::{MemoryPool, MemoryReservation},
    physical_expr::{PhysicalExpr, expressions::Column},
};
use proptest::prelude::*;

use super::{TopN, TopNPlan};
use crate::{
    evaluate::sort_order::SortOrder,
    operator::{
        testing::{
            disk, overflowing_disk, with_overflows,
            zset::{
                Any, Event, KEY_GROUPS, Row, Run, SpillComparison, Table, ZSet, assert_memory_within_shares,
                batch, memory, memory_of, pool, random, schema,
            },
        },
        traits::{Next, Operator as _, Side},
    },
    state::ttl::StateTtl,
};

#[derive(Debug, Clone, Copy)]
struct Case {
    skip: usize,
    fetch: usize,
    descending: bool,
    with_rank: bool,
    updating: bool,
}

impl Case {
    fn top_n(&self) -> Any {
        Any::One(Box::new(self.operator()))
    }

    /// Creates an operator that spills when it exceeds its share of `pool`.
    fn on_disk(&self, dir: &Path, pool: &Arc<dyn MemoryPool>) -> Any {
        let mut top_n = self.with_memory(memory_of(pool));
        assert!(top_n.keep_on_disk(&disk(dir, pool)).unwrap());
        Any::One(Box::new(top_n))
    }

    fn operator(&self) -> TopN {
        self.with_memory(memory())
    }

    fn with_memory(&self, memory: MemoryReservation) -> TopN {
        let column = |name: &str, at| Arc::new(Column::new(name, at)) as Arc<dyn PhysicalExpr>;
        let options = SortOptions { descending: self.descending, nulls_first: false };
        // Rows that tie are identical, so there is only one correct result.
        let order_by = SortOrder::new(vec![(column("v", 1), options)]);
        let names: &[&str] = if self.with_rank { &["k", "v", "place"] } else { &["k", "v"] };
        let plan = TopNPlan {
            partition_by: vec![column("k", 0)],
            order_by,
            skip: self.skip,
            fetch: self.fetch,
            with_rank: self.with_rank,
            schema: schema(names, true),
        };
        let input = schema(&["k", "v"], self.updating);
        TopN::new(plan, &input, KEY_GROUPS, memory).unwrap()
    }

    /// Computes the expected result by sorting each partition.
    fn expected(&self, rows: &ZSet) -> ZSet {
        let mut partitions: BTreeMap<Option<i64>, Vec<&Row>> = BTreeMap::new();
        for (row, count) in rows {
            (0..*count).for_each(|_| partitions.entry(row[0]).or_default().push(row));
        }
        let mut expected = ZSet::new();
        for rows in partitions.values_mut() {
            rows.sort_by_key(|row| (row[1].is_none(), row[1].map(|v| if self.descending { -v } else { v })));
            for (position, row) in rows.iter().enumerate().skip(self.skip).take(self.fetch) {
                let mut row = (*row).clone();
                row.extend(self.with_rank.then_some(Some(position as i64 + 1)));
                *expected.entry(row).or_default() += 1;
            }
        }
        expected
    }
}

fn case() -> impl Strategy<Value = Case> {
    (0usize..3, 0usize..4, any::<bool>(), any::<bool>(), any::<bool>()).prop_map(
        |(skip, fetch, descending, with_rank, updating)| Case {
            skip,
            fetch,
            descending,
            with_rank,
            updating,
        },
    )
}

/// Batches of key, value and whether to try to retract the row. The `u8` selects the event after the batch.
type Batches = Vec<(Vec<(i64, Option<i64>, bool)>, u8)>;

fn batches() -> impl Strategy<Value = Batches> {
    let op = (0i64..3, prop::option::of(0i64..9), any::<bool>());
    prop::collection::vec((prop::collection::vec(op, 1..10), 0..6u8), 1..12)
}

impl Case {
    /// Feeds `batches` to an operator and checks the accumulated output after each one.
    fn check(&self, batches: Batches, make: impl Fn() -> Any) -> Result<(), TestCaseError> {
        let input = schema(&["k", "v"], self.updating);
        let mut run = Run::new([Some(0), None], make);
        let mut table = Table::default();
        for (ops, event) in batches {
            let mut change =
                |(key, value, remove)| table.change(vec![Some(key), value], remove && self.updating);
            let changes: Vec<(Row, i64)> = ops.into_iter().map(&mut change).collect();
            run.rows(Side::Left, &batch(&input, &changes));
            prop_assert_eq!(&run.total, &self.expected(&table.rows));
            run.inject(match event {
                0 => Event::Checkpoint,
                1 => Event::Restart,
                _ => Event::Nothing,
            });
        }
        Ok(())
    }
}

proptest! {
    #[test]
    fn results_match_the_reference(case in case(), batches in batches()) {
        case.check(batches, || case.top_n())?;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]
    #[test]
    fn spilling_does_not_change_the_result(case in case(), batches in batches(), memory_bytes in 16usize..80) {
        let dir = tempfile::tempdir().unwrap();
        case.check(batches, || case.on_disk(dir.path(), &pool(memory_bytes << 10)))?;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]
    #[test]
    fn moving_to_disk_does_not_change_the_result(case in case(), batches in batches(), checks in 0usize..8) {
        let dir = tempfile::tempdir().unwrap();
        case.check(batches, || {
            let mut top_n = case.operator();
            assert!(top_n.keep_on_disk(&overflowing_disk(dir.path(), checks)).unwrap());
            Any::One(Box::new(top_n))
        })?;
    }
}

#[test]
fn state_larger_than_memory_gives_the_same_result() {
    const MEMORY_BYTES: usize = 512 << 10;
    const KEYS: i64 = 20_000;
    let mut random = random();
    let mut below = |end: i64| i64::from(random.next_u32()) % end;
    for (updating, with_rank) in [(false, true), (true, false)] {
        let case = Case { skip: 1, fetch: 2, descending: true, with_rank, updating };
        let (input, dir) = (schema(&["k", "v"], updating), tempfile::tempdir().unwrap());
        let (small, large) = (pool(MEMORY_BYTES), pool(usize::MAX));
        let in_memory = || Any::One(Box::new(case.with_memory(memory_of(&large))));
        let mut both = SpillComparison::new([Some(0), None], in_memory, || case.on_disk(dir.path(), &small));
        let mut table = Table::default();
        for part in 0..14 {
            let mut changes = Vec::new();
            for _ in 0..4000 {
                let key = if below(8) == 0 { below(200) } else { below(KEYS) };
                let remove = updating && below(3) == 0;
                changes.push(table.change(vec![Some(key), Some(below(10))], remove));
            }
            let rows = batch(&input, &changes);
            let event = match part {
                1 | 4 | 12 => Event::Checkpoint,
                7 | 13 => Event::Restart,
                _ => Event::Nothing,
            };
            both.rows(Side::Left, &rows, event, &format!("{case:?} after batch {part}"));
        }
        assert_memory_within_shares(&small, MEMORY_BYTES, &large);
    }
}

/// Every row displaces the previous top row of its key.
#[test]
fn rows_that_are_replaced_leave_nothing_behind() {
    let case = Case { skip: 0, fetch: 1, descending: true, with_rank: false, updating: false };
    let input = schema(&["k", "v"], false);
    let mut run = Run::new([Some(0), None], || case.top_n());
    for round in 0..10i64 {
        let rows: Vec<(Row, i64)> =
            (0..10_000).map(|key| (vec![Some(key % 100), Some(round * 10_000 + key)], 1)).collect();
        run.rows(Side::Left, &batch(&input, &rows));
        run.checkpoint();
    }
    run.restart();
    run.rows(Side::Left, &batch(&input, &[(vec![Some(0), Some(0)], 1)]));
    let expected: ZSet = (0..100).map(|key| (vec![Some(key), Some(99_900 + key)], 1)).collect();
    assert_eq!(run.total, expected);
}

#[test]
fn a_limit_without_an_order_finishes_early() {
    let input = schema(&["k", "v"], false);
    let limit = |skip, fetch, order_by: Vec<_>| {
        let order_by = SortOrder::new(order_by);
        let schema = schema(&["k", "v"], false);
        let plan = TopNPlan { partition_by: vec![], order_by, skip, fetch, with_rank: false, schema };
        TopN::new(plan, &input, KEY_GROUPS, memory()).unwrap()
    };
    let is_over = |mut top_n: TopN, rows: i64| {
        let rows: Vec<(Row, i64)> = (0..rows).map(|v| (vec![Some(v), Some(v)], 1)).collect();
        let mut out = Vec::new();
        top_n.process_batch(batch(&input, &rows), &mut Next::new(&mut [], &mut out)).unwrap();
        top_n.is_over()
    };
    assert!(!is_over(limit(2, 3, vec![]), 4));
    assert!(is_over(limit(2, 3, vec![]), 5));
    let by_v: Arc<dyn PhysicalExpr> = Arc::new(Column::new("v", 1));
    assert!(!is_over(limit(0, 1, vec![(by_v, SortOptions::default())]), 5), "a smaller row may still arrive");
}

thread_local! {
    static NOW_MS: Cell<i64> = const { Cell::new(0) };
}

#[test]
fn idle_partitions_expire() {
    let dir = tempfile::tempdir().unwrap();
    for (updating, checks) in with_overflows([false, true]) {
        NOW_MS.set(0);
        let case = Case { skip: 0, fetch: 1, descending: true, with_rank: false, updating };
        let input = schema(&["k", "v"], updating);
        let mut run = Run::new([Some(0), None], || {
            let mut top_n = case.operator();
            top_n.forget_after(StateTtl::by_clock(Duration::from_millis(100), || NOW_MS.get()));
            if let Some(checks) = checks {
                assert!(top_n.keep_on_disk(&overflowing_disk(dir.path(), checks)).unwrap());
            }
            Any::One(Box::new(top_n))
        });
        let mut add = |at_ms: i64, rows: &[(i64, i64)], restart: bool| {
            NOW_MS.set(at_ms);
            let rows: Vec<(Row, i64)> = rows.iter().map(|(k, v)| (vec![Some(*k), Some(*v)], 1)).collect();
            run.rows(Side::Left, &batch(&input, &rows));
            run.inject(if restart { Event::Restart } else { Event::Checkpoint });
        };
        add(0, &[(1, 5), (2, 5), (3, 5)], false);
        add(50, &[(3, 4)], false);
        add(120, &[(2, 3)], true);
        add(121, &[(2, 4), (3, 2)], false);
        // Key 2 expired and started again without retracting its old result. Key 3 did not expire.
        let out = |k: i64, v: i64| (vec![Some(k), Some(v)], 1);
        assert_eq!(
            run.total,
            ZSet::from([out(1, 5), out(2, 5), out(2, 4), out(3, 5)]),
            "updating: {updating}, overflow: {checks:?}"
        );
    }
}

#[test]
fn the_materializer_keeps_a_row_whose_predecessor_is_retracted_late() {
    let input = schema(&["k", "v", "now"], true);
    let make = || {
        let plan = TopNPlan {
            partition_by: vec![Arc::new(Column::new("k", 0))],
            order_by: SortOrder::new(Vec::new()),
            skip: 0,
            fetch: 1,
            with_rank: false,
            schema: Arc::clone(&input),
        };
        let mut operator = TopN::new(plan, &input, KEY_GROUPS, memory()).unwrap();
        operator.materialize_upserts(vec![0, 1]);
        Any::One(Box::new(operator))
    };
    let mut run = Run::new([Some(0), None], make);
    let row = |values: [i64; 3]| values.map(Some).to_vec();
    let steps = [
        ([1, 10, 100], 1, Some([1, 10, 100])),
        ([1, 11, 101], 1, Some([1, 11, 101])),
        ([1, 12, 102], 1, Some([1, 12, 102])),
        ([1, 10, 103], -1, Some([1, 12, 102])),
        ([1, 12, 104], -1, Some([1, 11, 101])),
        ([1, 9, 105], -1, Some([1, 11, 101])),
        ([1, 11, 106], 1, Some([1, 11, 106])),
        ([1, 11, 106], -1, Some([1, 11, 106])),
        ([1, 11, 106], -1, None),
    ];
    for (values, weight, expected) in steps {
        run.rows(Side::Left, &batch(&input, &[(row(values), weight)]));
        assert_eq!(run.total, expected.into_iter().map(|values| (row(values), 1)).collect(), "{values:?}");
        run.inject(Event::Restart);
    }
    // The sink may have these rows from before the operator was added.
    let retracted = [2, 3, 4, 5].map(|key| (row([key, 20, 107]), -1));
    let updated = [[3, 21, 107], [4, 20, 108], [5, 20, 107]].map(|values| (row(values), 1));
    let short_lived = [(row([6, 20, 107]), 1), (row([6, 20, 108]), -1)];
    run.rows(Side::Left, &batch(&input, &[&retracted[..], &updated, &short_lived].concat()));
    assert_eq!(run.total, retracted[..1].iter().chain(&updated).cloned().collect());
    run.inject(Event::Restart);
    let deleted = [[3, 21, 109], [4, 20, 109], [5, 20, 109]].map(|values| (row(values), -1));
    run.rows(Side::Left, &batch(&input, &deleted));
    assert_eq!(run.total, ZSet::from([retracted[0].clone()]));
}
