//! Checks every join kind against a nested-loop join, across arrival orders, retractions, spilling and
//! restarts.

use std::{cell::Cell, path::Path, sync::Arc, time::Duration};

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::{
    execution::memory_pool::{MemoryPool, MemoryReservation},
    logical_expr::Operator,
    physical_expr::{
        PhysicalExpr,
        expressions::{BinaryExpr, Column},
    },
};
use proptest::prelude::*;
use thalweg_plan::stream::{JoinKind, changelog::with_weight};

use super::{Join, JoinPlan};
use crate::{
    operator::{
        testing::{
            disk, overflowing_disk, rows_of, with_overflows,
            zset::{
                Any, Event, KEY_GROUPS, Row, Run, SpillComparison, Table, ZSet, assert_memory_within_shares,
                batch, memory, memory_of, pool, random, schema,
            },
        },
        traits::{Next, PairOperator as _, Side},
    },
    state::{Restored, StateChunk, ttl::StateTtl},
};

const KINDS: [JoinKind; 9] = [
    JoinKind::Inner,
    JoinKind::Left,
    JoinKind::Right,
    JoinKind::Full,
    JoinKind::LeftSemi,
    JoinKind::LeftAnti,
    JoinKind::LeftMark,
    JoinKind::RightSemi,
    JoinKind::RightAnti,
];

/// A join on `l.k = r.k`, and also on `l.v < r.w` if `filtered`.
#[derive(Debug, Clone, Copy)]
struct Case {
    kind: JoinKind,
    filtered: bool,
    nulls_equal: bool,
    updating: [bool; 2],
}

impl Case {
    fn inputs(&self) -> [SchemaRef; 2] {
        [schema(&["k", "v"], self.updating[0]), schema(&["k", "w"], self.updating[1])]
    }

    fn join(&self) -> Any {
        Any::Pair(Box::new(self.operator()))
    }

    /// Creates a join that spills when it exceeds its share of `pool`.
    fn on_disk(&self, dir: &Path, pool: &Arc<dyn MemoryPool>) -> Join {
        let mut join = self.with_memory(memory_of(pool));
        assert!(join.keep_on_disk(&disk(dir, pool)).unwrap());
        join
    }

    fn operator(&self) -> Join {
        self.with_memory(memory())
    }

    fn with_memory(&self, memory: MemoryReservation) -> Join {
        let updating = self.updating[0] || self.updating[1] || self.kind.takes_back();
        let columns = match self.kind {
            JoinKind::LeftMark => marked(&schema(&["k", "v"], false), updating),
            kind if kind.gives_pairs() => schema(&["k", "v", "k2", "w"], updating),
            _ => schema(&["k", "x"], updating),
        };
        let key = || vec![Arc::new(Column::new("k", 0)) as Arc<dyn PhysicalExpr>];
        let less = || {
            let (left, right) = (Arc::new(Column::new("v", 1)), Arc::new(Column::new("w", 3)));
            Arc::new(BinaryExpr::new(left, Operator::Lt, right)) as Arc<dyn PhysicalExpr>
        };
        let plan = JoinPlan {
            kind: self.kind,
            keys: [key(), key()],
            nulls_equal: self.nulls_equal,
            filter: self.filtered.then(less),
            schema: columns,
        };
        Join::new(plan, &self.inputs(), KEY_GROUPS, memory).unwrap()
    }

    fn holds(&self, left: &Row, right: &Row) -> bool {
        let same = left[0] == right[0] && (left[0].is_some() || self.nulls_equal);
        let less = matches!((left[1], right[1]), (Some(left), Some(right)) if left < right);
        same && (less || !self.filtered)
    }

    /// Computes the expected result with nested loops.
    fn expected(&self, left: &ZSet, right: &ZSet) -> ZSet {
        use JoinKind::{Full, Left, LeftAnti, LeftMark, LeftSemi, Right, RightAnti, RightSemi};
        let mut expected = ZSet::new();
        let mut add = |row: Row, count: i64| *expected.entry(row).or_default() += count;
        for (row, count) in left {
            let matches: Vec<_> = right.iter().filter(|(other, _)| self.holds(row, other)).collect();
            if self.kind.gives_pairs() {
                matches.iter().for_each(|(other, more)| add([&row[..], &other[..]].concat(), count * *more));
            }
            match (self.kind, matches.is_empty()) {
                (Left | Full, true) => add([&row[..], &[None, None]].concat(), *count),
                (LeftSemi, false) | (LeftAnti, true) => add(row.clone(), *count),
                (LeftMark, unmatched) => add([&row[..], &[Some(i64::from(!unmatched))]].concat(), *count),
                _ => {}
            }
        }
        for (row, count) in right {
            let unmatched = !left.iter().any(|(other, _)| self.holds(other, row));
            match (self.kind, unmatched) {
                (Right | Full, true) => add([&[None, None], &row[..]].concat(), *count),
                (RightSemi, false) | (RightAnti, true) => add(row.clone(), *count),
                _ => {}
            }
        }
        expected
    }
}

/// Appends the boolean column of a mark join.
fn marked(columns: &SchemaRef, updating: bool) -> SchemaRef {
    let mark = Arc::new(Field::new("mark", DataType::Boolean, false));
    let fields: Vec<_> = columns.fields().iter().cloned().chain([mark]).collect();
    let columns = Arc::new(Schema::new(fields));
    if updating { with_weight(&columns) } else { columns }
}

fn case() -> impl Strategy<Value = Case> {
    let flags = (any::<bool>(), any::<bool>(), any::<bool>(), any::<bool>());
    (prop::sample::select(&KINDS[..]), flags).prop_map(|(kind, (filtered, nulls_equal, left, right))| Case {
        kind,
        filtered,
        nulls_equal,
        updating: [left, right],
    })
}

/// Whether the batch is for the right side, and its rows: key, value, and whether to try to retract the row.
type SideOps = (bool, Vec<(Option<i64>, Option<i64>, bool)>);

fn batches() -> impl Strategy<Value = Vec<(SideOps, Event)>> {
    let value = |upto| prop_oneof![1 => Just(None), 5 => (0..upto).prop_map(Some)];
    let op = (value(3i64), value(4i64), any::<bool>());
    let event =
        prop_oneof![4 => Just(Event::Nothing), 1 => Just(Event::Checkpoint), 1 => Just(Event::Restart)];
    prop::collection::vec(((any::<bool>(), prop::collection::vec(op, 1..8)), event), 1..12)
}

impl Case {
    /// Feeds `batches` to an operator and checks the accumulated output after each one.
    fn check(&self, batches: Vec<(SideOps, Event)>, make: impl Fn() -> Any) -> Result<(), TestCaseError> {
        let inputs = self.inputs();
        let mut run = Run::new([Some(0), Some(0)], make);
        let mut tables = [Table::default(), Table::default()];
        for ((is_right, ops), event) in batches {
            let at = usize::from(is_right);
            let mut change =
                |(key, value, remove)| tables[at].change(vec![key, value], remove && self.updating[at]);
            let changes: Vec<(Row, i64)> = ops.into_iter().map(&mut change).collect();
            let side = if is_right { Side::Right } else { Side::Left };
            run.rows(side, &batch(&inputs[at], &changes));
            prop_assert_eq!(&run.total, &self.expected(&tables[0].rows, &tables[1].rows));
            run.inject(event);
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn output_matches_a_nested_loop_join(case in case(), batches in batches()) {
        case.check(batches, || case.join())?;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]

    #[test]
    fn spilling_does_not_change_the_result(case in case(), batches in batches(), memory_bytes in 16usize..80) {
        let dir = tempfile::tempdir().unwrap();
        case.check(batches, || Any::Pair(Box::new(case.on_disk(dir.path(), &pool(memory_bytes << 10)))))?;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]
    #[test]
    fn moving_to_disk_does_not_change_the_result(case in case(), batches in batches(), checks in 0usize..8) {
        let dir = tempfile::tempdir().unwrap();
        case.check(batches, || {
            let mut join = case.operator();
            assert!(join.keep_on_disk(&overflowing_disk(dir.path(), checks)).unwrap());
            Any::Pair(Box::new(join))
        })?;
    }
}

/// Lists of hundreds of rows are indexed. Some rows have copies, and the batches change both sides.
#[test]
fn keys_with_many_rows_are_changed_like_others() {
    let mut random = random();
    let mut below = |end: i64| i64::from(random.next_u32()) % end;
    let mut batches = Vec::new();
    for part in 0..12 {
        let is_right = part % 3 == 2;
        let ops =
            (0..if is_right { 6 } else { 400 }).map(|_| (Some(below(2)), Some(below(150)), below(2) == 0));
        batches.push(((is_right, ops.collect()), if part == 6 { Event::Restart } else { Event::Nothing }));
    }
    let case = Case { kind: JoinKind::Full, filtered: true, nulls_equal: false, updating: [true; 2] };
    case.check(batches.clone(), || case.join()).unwrap();
    for memory_bytes in [64 << 10, 1 << 20] {
        let dir = tempfile::tempdir().unwrap();
        case.check(batches.clone(), || Any::Pair(Box::new(case.on_disk(dir.path(), &pool(memory_bytes)))))
            .unwrap();
    }
}

/// Covers the three code paths: pairs only, match counts per row, and match counts per key.
#[test]
fn state_larger_than_memory_gives_the_same_result() {
    const MEMORY_BYTES: usize = 512 << 10;
    const KEYS: i64 = 20_000;
    let mut random = random();
    let mut below = |end: i64| i64::from(random.next_u32()) % end;
    let cases = [
        (JoinKind::Inner, false, [false, true]),
        (JoinKind::Full, true, [true, false]),
        (JoinKind::LeftAnti, false, [true, true]),
    ];
    for (kind, filtered, updating) in cases {
        let case = Case { kind, filtered, nulls_equal: false, updating };
        let (inputs, dir) = (case.inputs(), tempfile::tempdir().unwrap());
        let (small, large) = (pool(MEMORY_BYTES), pool(usize::MAX));
        let in_memory = || Any::Pair(Box::new(case.with_memory(memory_of(&large))));
        let on_disk = || Any::Pair(Box::new(case.on_disk(dir.path(), &small)));
        let mut both = SpillComparison::new([Some(0), Some(0)], in_memory, on_disk);
        let mut tables = [Table::default(), Table::default()];
        for part in 0..12 {
            let at = usize::from(part % 3 == 0);
            let mut changes = Vec::new();
            for _ in 0..4000 {
                let key = if below(8) == 0 { below(200) } else { below(KEYS) };
                let remove = case.updating[at] && below(3) == 0;
                changes.push(tables[at].change(vec![Some(key), Some(below(10))], remove));
            }
            let (side, rows) = ([Side::Left, Side::Right][at], batch(&inputs[at], &changes));
            let event = match part {
                1 | 4 | 10 => Event::Checkpoint,
                6 | 11 => Event::Restart,
                _ => Event::Nothing,
            };
            both.rows(side, &rows, event, &format!("{case:?} after batch {part}"));
        }
        assert_memory_within_shares(&small, MEMORY_BYTES, &large);
    }
}

/// One key produces more pairs than fit into an output batch.
#[test]
fn a_key_with_many_rows_gives_all_its_pairs() {
    let case = Case { kind: JoinKind::Inner, filtered: false, nulls_equal: false, updating: [false; 2] };
    let [left, right] = case.inputs();
    let mut run = Run::new([Some(0), Some(0)], || case.join());
    let rows =
        |count: i64| -> Vec<(Row, i64)> { (0..count).map(|at| (vec![Some(1), Some(at)], 1)).collect() };
    run.rows(Side::Left, &batch(&left, &rows(9000)));
    run.rows(Side::Right, &batch(&right, &rows(3)));
    assert_eq!(run.total.len(), 27_000);
}

#[test]
fn retracted_rows_and_keys_leave_no_state() {
    let case = Case { kind: JoinKind::Left, filtered: false, nulls_equal: false, updating: [true, true] };
    let [left, right] = case.inputs();
    let mut run = Run::new([Some(0), Some(0)], || case.join());
    for round in 0..3 {
        let keys = round * 30_000..(round + 1) * 30_000;
        for weight in [1, -1] {
            let rows: Vec<(Row, i64)> = keys.clone().map(|key| (vec![Some(key), Some(1)], weight)).collect();
            run.rows(Side::Left, &batch(&left, &rows));
            run.rows(Side::Right, &batch(&right, &rows));
            run.checkpoint();
        }
    }
    assert_eq!(run.total, ZSet::new());
    run.rows(Side::Left, &batch(&left, &[(vec![Some(5), Some(1)], 1)]));
    run.restart();
    run.rows(Side::Right, &batch(&right, &[(vec![Some(5), Some(2)], 1)]));
    assert_eq!(run.total, ZSet::from([(vec![Some(5), Some(1), Some(5), Some(2)], 1)]));
}

thread_local! {
    static NOW_MS: Cell<i64> = const { Cell::new(0) };
}

#[test]
fn idle_rows_expire() {
    let dir = tempfile::tempdir().unwrap();
    for (is_updating, checks) in with_overflows([false, true]) {
        NOW_MS.set(0);
        let case =
            Case { kind: JoinKind::Inner, filtered: false, nulls_equal: false, updating: [is_updating; 2] };
        let [left, right] = case.inputs();
        let mut run = Run::new([Some(0), Some(0)], || {
            let mut join = case.operator();
            join.forget_after([Some(StateTtl::by_clock(Duration::from_millis(100), || NOW_MS.get())); 2]);
            if let Some(checks) = checks {
                assert!(join.keep_on_disk(&overflowing_disk(dir.path(), checks)).unwrap());
            }
            Any::Pair(Box::new(join))
        });
        let row = |key: i64, value: i64| (vec![Some(key), Some(value)], 1);
        run.rows(Side::Left, &batch(&left, &[row(1, 1), row(2, 1)]));
        NOW_MS.set(50);
        run.rows(Side::Left, &batch(&left, &[row(1, 2)]));
        run.checkpoint();
        NOW_MS.set(120);
        run.rows(Side::Right, &batch(&right, &[row(1, 9), row(2, 9)]));
        let young = ZSet::from([(vec![Some(1), Some(2), Some(1), Some(9)], 1)]);
        assert_eq!(run.total, young, "updating: {is_updating}, overflow: {checks:?}");
        // Expired rows must not reappear after a restore.
        run.restart();
        run.rows(Side::Right, &batch(&right, &[row(2, 8)]));
        assert_eq!(run.total, young, "updating: {is_updating}, overflow: {checks:?}");
    }
}

#[test]
fn state_under_other_keys_restores_only_where_those_keys_belong() {
    let case = Case { kind: JoinKind::Inner, filtered: false, nulls_equal: false, updating: [false; 2] };
    let rows: Vec<(Row, i64)> = (0..20).map(|key| (vec![Some(key), Some(0)], 1)).collect();
    let rows = batch(&case.inputs()[0], &rows);
    let restore_into = |groups| {
        let (mut join, chunks) = (case.operator(), vec![StateChunk::new(0, rows.clone(), vec![0; 20])]);
        join.own_key_groups(groups);
        join.restore(Restored { chunks, ..Restored::default() })
    };
    restore_into(0..KEY_GROUPS).unwrap();
    assert!(restore_into(0..1).unwrap_err().to_string().contains("under other keys"));
}

#[test]
fn retracted_rows_match_nothing_however_their_changes_were_batched() {
    let case = Case { kind: JoinKind::Inner, filtered: false, nulls_equal: false, updating: [true; 2] };
    let [left, right] = case.inputs();
    let row = |weight: i64| (vec![Some(1), Some(1)], weight);
    for batches in [vec![vec![row(1), row(-1)]], vec![vec![row(1), row(1)], vec![row(-2)]]] {
        let (mut join, mut out) = (case.operator(), Vec::new());
        for rows in &batches {
            join.process_batch(Side::Left, batch(&left, rows), &mut Next::new(&mut [], &mut out)).unwrap();
        }
        join.process_batch(Side::Right, batch(&right, &[row(1)]), &mut Next::new(&mut [], &mut out)).unwrap();
        assert!(out.is_empty(), "{batches:?}: {out:?}");
    }
}

#[test]
fn the_output_for_a_hot_key_comes_in_bounded_parts() {
    for filtered in [false, true] {
        let case = Case { kind: JoinKind::Left, filtered, nulls_equal: false, updating: [false; 2] };
        let [left, right] = case.inputs();
        let mut join = case.operator();
        let mut out = Vec::new();
        let rows = |value: i64, count: usize| vec![(vec![Some(1), Some(value)], 1); count];
        join.process_batch(
            Side::Left,
            batch(&left, &rows(0, 30_000)),
            &mut Next::new(&mut [], &mut Vec::new()),
        )
        .unwrap();
        join.process_batch(Side::Right, batch(&right, &rows(1, 2)), &mut Next::new(&mut [], &mut out))
            .unwrap();
        let mut parts = vec![rows_of(&out).len()];
        while join.has_more() {
            out.clear();
            join.emit_more(&mut Next::new(&mut [], &mut out)).unwrap();
            parts.push(rows_of(&out).len());
        }
        // Each left row has two pairs, and its padded row is retracted.
        assert_eq!(parts.iter().sum::<usize>(), 90_000);
        assert!(parts.iter().all(|rows| *rows <= 2 * 8192), "{parts:?}");
    }
}

#[test]
fn dead_rows_and_keys_are_dropped_without_checkpoints() {
    let case = Case { kind: JoinKind::Inner, filtered: false, nulls_equal: false, updating: [true; 2] };
    let mut join = case.operator();
    let mut out = Vec::new();
    for first in (0..50_000).step_by(5_000) {
        for weight in [1, -1] {
            let rows = Vec::from_iter((first..first + 5_000).map(|key| (vec![Some(key), Some(0)], weight)));
            let rows = batch(&case.inputs()[0], &rows);
            join.process_batch(Side::Left, rows, &mut Next::new(&mut [], &mut out)).unwrap();
        }
    }
    assert!(join.sides[0].rows.count() < 25_000 && join.keys.count() < 25_000);
}
