//! Checks group aggregation against a reference model, across retractions, spilling and restarts.

use std::{cell::Cell, collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use arrow::{
    array::{ArrayRef, AsArray as _, Float64Array, Int64Array, RecordBatch},
    datatypes::{DataType, Field, Float64Type, Int64Type, Schema, SchemaRef},
};
use datafusion::{
    execution::memory_pool::{MemoryPool, MemoryReservation},
    functions_aggregate::{
        count::count_udaf,
        min_max::{max_udaf, min_udaf},
        sum::sum_udaf,
    },
    physical_expr::{
        aggregate::{AggregateExprBuilder, AggregateFunctionExpr},
        expressions::{col, lit},
    },
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy},
        empty::EmptyExec,
    },
};
use proptest::prelude::*;
use thalweg_plan::stream::MiniBatch;

use super::{GroupAggregate, InputKind, LocalGroupAggregate, accumulators::entries_of};
use crate::{
    operator::{
        testing::{
            disk, overflowing_disk, with_overflows,
            zset::{
                Any, Event, KEY_GROUPS, Row, Run, SpillComparison, Table, ZSet, assert_memory_within_shares,
                batch, memory, memory_of, pool, random, schema,
            },
        },
        traits::{Element, Next, Operator, Side},
        window_aggregate::Kernel,
    },
    state::{Restored, Snapshot, StateChunk, ttl::StateTtl},
    watermark::Watermark,
};

/// Aliases for `COUNT(*), SUM(v), MIN(v), MAX(v), COUNT(DISTINCT v)`.
const FUNCTIONS: [&str; 5] = ["count", "sum", "min", "max", "different"];

/// Builds a kernel for the first `functions` of `FUNCTIONS`, grouped by `k` if `keyed`.
fn kernel(keyed: bool, functions: usize) -> Kernel {
    let rows = schema(&["k", "v"], false);
    let value = || vec![col("v", &rows).unwrap()];
    let function = |name: &&str| -> Arc<AggregateFunctionExpr> {
        let builder = match *name {
            "count" => AggregateExprBuilder::new(count_udaf(), vec![lit(1i64)]),
            "sum" => AggregateExprBuilder::new(sum_udaf(), value()),
            "min" => AggregateExprBuilder::new(min_udaf(), value()),
            "max" => AggregateExprBuilder::new(max_udaf(), value()),
            _ => AggregateExprBuilder::new(count_udaf(), value()).distinct(),
        };
        Arc::new(builder.schema(rows.clone()).alias(*name).build().unwrap())
    };
    let keys = if keyed { vec![(col("k", &rows).unwrap(), "k".to_owned())] } else { Vec::new() };
    let plan = AggregateExec::try_new(
        AggregateMode::Single,
        PhysicalGroupBy::new_single(keys),
        FUNCTIONS[..functions].iter().map(function).collect(),
        vec![None; functions],
        Arc::new(EmptyExec::new(rows.clone())),
        rows.clone(),
    );
    let plan: Arc<dyn ExecutionPlan> = Arc::new(plan.unwrap());
    Kernel::of(&plan).unwrap()
}

fn aggregate_of(arriving: InputKind, keyed: bool, functions: usize) -> GroupAggregate {
    aggregate_with(arriving, keyed, functions, memory())
}

fn aggregate_with(
    arriving: InputKind,
    keyed: bool,
    functions: usize,
    memory: MemoryReservation,
) -> GroupAggregate {
    let names = [if keyed { &["k"][..] } else { &[] }, &FUNCTIONS[..functions]].concat();
    let output = schema(&names, true);
    GroupAggregate::new(kernel(keyed, functions), arriving, output, KEY_GROUPS, memory).unwrap()
}

/// Creates an in-memory aggregation with all of `FUNCTIONS`.
fn aggregate(keyed: bool, updating: bool) -> Any {
    Any::One(Box::new(aggregate_of(InputKind::Rows { updating }, keyed, FUNCTIONS.len())))
}

/// Creates a `COUNT` and `SUM` aggregation that spills.
fn on_disk(dir: &Path, updating: bool, memory_bytes: usize) -> GroupAggregate {
    let mut aggregate = aggregate_of(InputKind::Rows { updating }, true, 2);
    assert!(aggregate.keep_on_disk(&disk(dir, &pool(memory_bytes))).unwrap());
    aggregate
}

fn all_functions(updating: bool, memory: MemoryReservation) -> GroupAggregate {
    aggregate_with(InputKind::Rows { updating }, true, FUNCTIONS.len(), memory)
}

/// Creates a spilling aggregation with all of `FUNCTIONS`, so that entries are spilled too.
fn all_on_disk(dir: &Path, updating: bool, pool: &Arc<dyn MemoryPool>) -> Any {
    let mut aggregate = all_functions(updating, memory_of(pool));
    assert!(aggregate.keep_on_disk(&disk(dir, pool)).unwrap());
    Any::One(Box::new(aggregate))
}

/// Computes the expected results directly from `rows`.
fn expected(rows: &ZSet, keyed: bool) -> ZSet {
    let mut groups: BTreeMap<Option<i64>, Vec<(Option<i64>, i64)>> = BTreeMap::new();
    if !keyed {
        groups.insert(None, Vec::new());
    }
    for (row, count) in rows {
        groups.entry(row[0].filter(|_| keyed)).or_default().push((row[1], *count));
    }
    let result = |(key, values): (Option<i64>, Vec<(Option<i64>, i64)>)| {
        let present: Vec<(i64, i64)> =
            values.iter().filter_map(|(value, count)| value.map(|value| (value, *count))).collect();
        let sum = (!present.is_empty()).then(|| present.iter().map(|(value, count)| value * count).sum());
        let different: std::collections::BTreeSet<i64> = present.iter().map(|(value, _)| *value).collect();
        let results = [
            Some(values.iter().map(|(_, count)| count).sum()),
            sum,
            present.iter().map(|(value, _)| *value).min(),
            present.iter().map(|(value, _)| *value).max(),
            Some(different.len() as i64),
        ];
        let row: Row = [key].into_iter().filter(|_| keyed).chain(results).collect();
        (row, 1)
    };
    groups.into_iter().map(result).collect()
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![4 => Just(Event::Nothing), 2 => Just(Event::Checkpoint), 1 => Just(Event::Restart)]
}

/// A key, a value, and whether to try to retract that row.
type Op = (Option<i64>, Option<i64>, bool);

fn batches() -> impl Strategy<Value = Vec<(Vec<Op>, Event)>> {
    let value = |upto| prop_oneof![1 => Just(None), 5 => (0..upto).prop_map(Some)];
    let op = (value(4i64), value(6i64), any::<bool>());
    prop::collection::vec((prop::collection::vec(op, 1..12), event()), 1..12)
}

proptest! {
    #[test]
    fn results_match_the_reference(batches in batches(), updating in any::<bool>(), keyed in any::<bool>()) {
        let input = schema(&["k", "v"], updating);
        let mut run = Run::new([keyed.then_some(0), None], || aggregate(keyed, updating));
        let mut table = Table::default();
        for (ops, event) in batches {
            let changes: Vec<(Row, i64)> =
                ops.into_iter().map(|(key, value, remove)| table.change(vec![key, value], remove && updating)).collect();
            run.rows(Side::Left, &batch(&input, &changes));
            prop_assert_eq!(&run.total, &expected(&table.rows, keyed));
            run.inject(event);
        }
        run.end();
        prop_assert_eq!(&run.total, &expected(&table.rows, keyed));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    #[test]
    fn spilling_groups_does_not_change_the_result(batches in batches(), updating in any::<bool>()) {
        let dir = tempfile::tempdir().unwrap();
        let input = schema(&["k", "v"], updating);
        let mut run = Run::new([Some(0), None], || Any::One(Box::new(on_disk(dir.path(), updating, 8 << 10))));
        let mut table = Table::default();
        for (ops, event) in batches {
            let changes: Vec<(Row, i64)> =
                ops.into_iter().map(|(key, value, remove)| table.change(vec![key, value], remove && updating)).collect();
            run.rows(Side::Left, &batch(&input, &changes));
            let expected: ZSet = expected(&table.rows, true).into_iter().map(|(row, n)| (row[..3].to_vec(), n)).collect();
            prop_assert_eq!(&run.total, &expected);
            run.inject(event);
        }
    }
}

/// Creates a local phase with no limit on the mini-batch size.
fn local(keyed: bool, functions: usize) -> LocalGroupAggregate {
    let mut fields = if keyed { vec![Field::new("key0", DataType::Int64, true)] } else { Vec::new() };
    // The state columns are: weight, count, sum and its count, minimum, maximum.
    let states = [0, 2, 4, 5, 6][functions];
    fields.extend((0..states).map(|at| Field::new(format!("state{at}"), DataType::Int64, true)));
    let mini_batch = MiniBatch { wait_ms: 500, rows: u64::MAX };
    LocalGroupAggregate::new(kernel(keyed, functions), mini_batch, Arc::new(Schema::new(fields)), memory())
        .unwrap()
}

proptest! {
    #[test]
    fn two_phases_give_the_same_result_as_one(batches in batches(), updating in any::<bool>(), keyed in any::<bool>()) {
        // With retractions, `MIN` and `MAX` need every value and have no partial aggregate.
        let functions = if updating { 2 } else { 4 };
        let input = schema(&["k", "v"], updating);
        let mut locals = [local(keyed, functions), local(keyed, functions)];
        let arriving = InputKind::Partials { updating };
        let mut run = Run::new([keyed.then_some(0), None], || Any::One(Box::new(aggregate_of(arriving, keyed, functions))));
        let mut table = Table::default();
        for (ops, event) in batches {
            for (key, value, remove) in ops {
                let change = table.change(vec![key, value], remove && updating);
                // A retraction goes to the same subtask as its insertion.
                let local = &mut locals[usize::from(value > Some(2))];
                local.process_batch(batch(&input, &[change]), &mut Next::new(&mut [], &mut Vec::new())).unwrap();
            }
            for local in &mut locals {
                let mut partials = Vec::new();
                local.before_barrier(&mut Next::new(&mut [], &mut partials)).unwrap();
                for partial in partials {
                    let Element::Rows(rows) = partial else { panic!("{partial:?}") };
                    run.rows(Side::Left, &rows);
                }
            }
            let expected = expected(&table.rows, keyed).into_iter();
            let width = usize::from(keyed) + functions;
            let expected: ZSet = expected.map(|(row, n)| (row[..width].to_vec(), n)).collect();
            prop_assert_eq!(&run.total, &expected);
            run.inject(event);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]
    #[test]
    fn spilling_entries_does_not_change_the_result(batches in batches(), updating in any::<bool>(), memory_bytes in 16usize..80) {
        let (dir, input) = (tempfile::tempdir().unwrap(), schema(&["k", "v"], updating));
        let mut run = Run::new([Some(0), None], || all_on_disk(dir.path(), updating, &pool(memory_bytes << 10)));
        let mut table = Table::default();
        for (ops, event) in batches {
            let changes: Vec<(Row, i64)> =
                ops.into_iter().map(|(key, value, remove)| table.change(vec![key, value], remove && updating)).collect();
            run.rows(Side::Left, &batch(&input, &changes));
            prop_assert_eq!(&run.total, &expected(&table.rows, true));
            run.inject(event);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]
    #[test]
    fn moving_to_disk_does_not_change_the_result(batches in batches(), updating in any::<bool>(), checks in 0usize..12) {
        let (dir, input) = (tempfile::tempdir().unwrap(), schema(&["k", "v"], updating));
        let mut run = Run::new([Some(0), None], || {
            let mut aggregate = all_functions(updating, memory());
            assert!(aggregate.keep_on_disk(&overflowing_disk(dir.path(), checks)).unwrap());
            Any::One(Box::new(aggregate))
        });
        let mut table = Table::default();
        for (ops, event) in batches {
            let changes: Vec<(Row, i64)> =
                ops.into_iter().map(|(key, value, remove)| table.change(vec![key, value], remove && updating)).collect();
            run.rows(Side::Left, &batch(&input, &changes));
            prop_assert_eq!(&run.total, &expected(&table.rows, true));
            run.inject(event);
        }
    }
}

#[test]
fn a_mini_batch_is_flushed_when_its_timer_fires() {
    let input = schema(&["k", "v"], false);
    let mut local = local(true, 2);
    let mut out = Vec::new();
    let mut next = Next::new(&mut [], &mut out);
    assert_eq!(local.wake_at_ms(), None);
    local.process_batch(batch(&input, &[(vec![Some(1), Some(2)], 1)]), &mut next).unwrap();
    local.process_batch(batch(&input, &[(vec![Some(1), Some(3)], 1)]), &mut next).unwrap();
    let at = local.wake_at_ms().unwrap();
    local.handle_timer(at - 1, &mut next).unwrap();
    local.handle_watermark(Watermark(7), &mut next).unwrap();
    local.handle_timer(at, &mut next).unwrap();
    local.handle_timer(at + 1, &mut next).unwrap();
    assert_eq!(local.wake_at_ms(), None);
    let [Element::Watermark(_), Element::Rows(rows)] = &out[..] else { panic!("{out:?}") };
    // Key 1, weight 2, count 2, and a sum of 5 over 2 values.
    let row: Vec<i64> =
        rows.columns().iter().map(|column| column.as_primitive::<Int64Type>().value(0)).collect();
    assert_eq!((rows.num_rows(), row), (1, vec![1, 2, 2, 5, 2]));
}

#[test]
fn state_larger_than_memory_gives_the_same_result() {
    const MEMORY_BYTES: usize = 1 << 20;
    const KEYS: i64 = 20_000;
    let (mut random, input) = (random(), schema(&["k", "v"], true));
    let mut below = |end: i64| i64::from(random.next_u32()) % end;
    let (dir, small, large) = (tempfile::tempdir().unwrap(), pool(MEMORY_BYTES), pool(usize::MAX));
    let in_memory = || Any::One(Box::new(all_functions(true, memory_of(&large))));
    let mut both = SpillComparison::new([Some(0), None], in_memory, || all_on_disk(dir.path(), true, &small));
    let mut table = Table::default();
    for part in 0..14 {
        let mut changes = Vec::new();
        for _ in 0..4000 {
            let key = if below(8) == 0 { below(200) } else { below(KEYS) };
            changes.push(table.change(vec![Some(key), Some(below(10))], below(3) == 0));
        }
        let rows = batch(&input, &changes);
        let event = match part {
            1 | 4 | 12 => Event::Checkpoint,
            7 | 13 => Event::Restart,
            _ => Event::Nothing,
        };
        both.rows(Side::Left, &rows, event, &format!("after batch {part}"));
    }
    assert_memory_within_shares(&small, MEMORY_BYTES, &large);
}

#[test]
fn a_group_larger_than_memory_is_not_read_for_each_batch() {
    for (keyed, updating) in [(true, true), (true, false), (false, false)] {
        let dir = tempfile::tempdir().unwrap();
        let input = schema(&["k", "v"], updating);
        let make = || {
            let pool = pool(256 << 10);
            let mut aggregate =
                aggregate_with(InputKind::Rows { updating }, keyed, FUNCTIONS.len(), memory_of(&pool));
            assert!(aggregate.keep_on_disk(&disk(dir.path(), &pool)).unwrap());
            aggregate
        };
        let mut run = Run::new([keyed.then_some(0), None], || Any::One(Box::new(make())));
        let mut observed = make();
        let mut table = Table::default();
        for part in 0..6 {
            let change = |value: i64| table.change(vec![Some(1), Some(value)], updating && part == 4);
            let first = part % 4 * 2000;
            let rows = batch(&input, &Vec::from_iter((first..first + 3000).map(change)));
            run.rows(Side::Left, &rows);
            assert_eq!(run.total, expected(&table.rows, keyed));
            run.inject(if part % 2 == 0 { Event::Restart } else { Event::Checkpoint });
            observed.process_batch(rows, &mut Next::new(&mut [], &mut Vec::new())).unwrap();
        }
        let row = batch(&input, &[(vec![Some(1), Some(5000)], 1)]);
        observed.process_batch(row, &mut Next::new(&mut [], &mut Vec::new())).unwrap();
        assert!(entries_of(&mut observed.aggregates).all(|entries| entries.table.count() == 1));
    }
}

#[test]
fn snapshots_of_spilled_groups_are_incremental() {
    let dir = tempfile::tempdir().unwrap();
    let input = schema(&["k", "v"], false);
    let mut aggregate = on_disk(dir.path(), false, 1 << 20);
    let take = |aggregate: &mut GroupAggregate, keys: std::ops::Range<i64>| {
        let rows: Vec<(Row, i64)> = keys.map(|key| (vec![Some(key), Some(1)], 1)).collect();
        aggregate.process_batch(batch(&input, &rows), &mut Next::new(&mut [], &mut Vec::new())).unwrap();
    };
    (0..10).for_each(|part| take(&mut aggregate, part * 1000..(part + 1) * 1000));
    let first = aggregate.snapshot().unwrap();
    take(&mut aggregate, 5000..5010);
    let second = aggregate.snapshot().unwrap();
    let rows = |snapshot: &Snapshot| snapshot.chunks.iter().map(|chunk| chunk.rows.num_rows()).sum::<usize>();
    assert_eq!((rows(&second), second.kept.is_empty(), second.on_disk.is_empty()), (10, false, true));
    let from_disk =
        first.on_disk.iter().flat_map(|rows| rows.chunks()).map(|chunk| chunk.unwrap().rows.num_rows());
    assert_eq!(from_disk.sum::<usize>() + rows(&first), 10_000);
}

#[test]
fn state_that_fits_makes_no_files_and_moving_it_stores_nothing_again() {
    let (dir, input) = (tempfile::tempdir().unwrap(), schema(&["k", "v"], false));
    let mut aggregate = aggregate_of(InputKind::Rows { updating: false }, true, 2);
    assert!(aggregate.keep_on_disk(&overflowing_disk(dir.path(), 1)).unwrap());
    let mut files_and_new_rows = |keys: std::ops::Range<i64>| {
        let rows: Vec<(Row, i64)> = keys.map(|key| (vec![Some(key), Some(1)], 1)).collect();
        aggregate.process_batch(batch(&input, &rows), &mut Next::new(&mut [], &mut Vec::new())).unwrap();
        let snapshot = aggregate.snapshot().unwrap();
        let on_disk = snapshot.on_disk.iter().flat_map(|rows| rows.chunks()).map(Result::unwrap);
        let rows: usize = on_disk.chain(snapshot.chunks.clone()).map(|chunk| chunk.rows.num_rows()).sum();
        (dir.path().read_dir().unwrap().count() > 0, rows)
    };
    assert_eq!(files_and_new_rows(0..1000), (false, 1000));
    assert_eq!(files_and_new_rows(995..1005), (true, 10));
}

#[test]
fn a_keyless_aggregation_emits_a_result_for_empty_input() {
    let mut run = Run::new([None, None], || aggregate(false, false));
    run.end();
    assert_eq!(run.total, ZSet::from([(vec![Some(0), None, None, None, Some(0)], 1)]));
}

#[test]
fn retracted_groups_leave_no_state() {
    let input = schema(&["k", "v"], true);
    let mut run = Run::new([Some(0), None], || aggregate(true, true));
    let rows =
        |weight| -> Vec<(Row, i64)> { (0..40_000).map(|key| (vec![Some(key), Some(key)], weight)).collect() };
    for _ in 0..3 {
        run.rows(Side::Left, &batch(&input, &rows(1)));
        run.checkpoint();
        run.rows(Side::Left, &batch(&input, &rows(-1)));
        run.checkpoint();
    }
    run.rows(Side::Left, &batch(&input, &[(vec![Some(7), Some(8)], 1)]));
    run.restart();
    run.rows(Side::Left, &batch(&input, &[(vec![Some(7), Some(9)], 1)]));
    assert_eq!(run.total, ZSet::from([(vec![Some(7), Some(2), Some(17), Some(8), Some(9), Some(2)], 1)]));
}

thread_local! {
    static NOW_MS: Cell<i64> = const { Cell::new(0) };
}

#[test]
fn idle_groups_expire() {
    const KEYS: i64 = 40;
    let dir = tempfile::tempdir().unwrap();
    for (changes_ms, checks) in with_overflows([10, 99]) {
        NOW_MS.set(0);
        let input = schema(&["k", "v"], false);
        let make = || {
            let mut aggregate = aggregate_of(InputKind::Rows { updating: false }, true, 2);
            aggregate.forget_after(StateTtl::by_clock(Duration::from_millis(100), || NOW_MS.get()));
            if let Some(checks) = checks {
                assert!(aggregate.keep_on_disk(&overflowing_disk(dir.path(), checks)).unwrap());
            }
            Any::One(Box::new(aggregate))
        };
        let mut run = Run::new([Some(0), None], make);
        let add = |run: &mut Run<_>, at_ms: i64, keys: std::ops::Range<i64>| {
            NOW_MS.set(at_ms);
            let rows: Vec<(Row, i64)> = keys.map(|key| (vec![Some(key), Some(1)], 1)).collect();
            run.rows(Side::Left, &batch(&input, &rows));
        };
        add(&mut run, 0, 0..KEYS);
        add(&mut run, changes_ms, 1..2);
        run.checkpoint();
        add(&mut run, 140, KEYS..KEYS + 1);
        add(&mut run, 141, 0..2);
        // An expired group's result is not retracted, and the group starts again from zero.
        let result = |key: i64, count: i64| (vec![Some(key), Some(count), Some(count)], 1);
        let mut expected: ZSet = (0..KEYS + 1).map(|key| result(key, 1)).collect();
        expected.insert(result(0, 1).0, 2);
        let second = if changes_ms == 10 { vec![result(1, 2), result(1, 1)] } else { vec![result(1, 3)] };
        expected.remove(&result(1, 1).0);
        expected.extend(second);
        assert_eq!(run.total, expected, "overflow: {checks:?}, changed at {changes_ms}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    #[test]
    fn spilled_entries_expire_like_those_in_memory(batches in batches(), updating in any::<bool>(), checks in 0usize..4) {
        let dir = tempfile::tempdir().unwrap();
        let input = schema(&["k", "v"], updating);
        let make = |spills: bool| {
            let mut aggregate = all_functions(updating, memory());
            aggregate.forget_after(StateTtl::by_clock(Duration::from_millis(100), || NOW_MS.get()));
            if spills {
                assert!(aggregate.keep_on_disk(&overflowing_disk(dir.path(), checks)).unwrap());
            }
            Any::One(Box::new(aggregate))
        };
        let mut both = SpillComparison::new([Some(0), None], || make(false), || make(true));
        for (ops, event) in batches {
            NOW_MS.set(NOW_MS.get() + 10 * ops.len() as i64);
            let rows: Vec<(Row, i64)> = ops.into_iter().map(|(key, value, _)| (vec![key, value], 1)).collect();
            both.rows(Side::Left, &batch(&input, &rows), event, "with a TTL");
        }
    }
}

/// Creates `SUM(v), COUNT(v)` of floats by `k`.
fn float_sum(updating: bool) -> GroupAggregate {
    let rows = float_schema(&["k", "v"], false);
    let function = |udaf, name| {
        let builder = AggregateExprBuilder::new(udaf, vec![col("v", &rows).unwrap()]);
        Arc::new(builder.schema(rows.clone()).alias(name).build().unwrap())
    };
    let plan = AggregateExec::try_new(
        AggregateMode::Single,
        PhysicalGroupBy::new_single(vec![(col("k", &rows).unwrap(), "k".to_owned())]),
        vec![function(sum_udaf(), "sum"), function(count_udaf(), "count")],
        vec![None; 2],
        Arc::new(EmptyExec::new(rows.clone())),
        rows.clone(),
    );
    let kernel = Kernel::of(&(Arc::new(plan.unwrap()) as Arc<dyn ExecutionPlan>)).unwrap();
    let output = float_schema(&["k", "v", "count"], true);
    GroupAggregate::new(kernel, InputKind::Rows { updating }, output, KEY_GROUPS, memory()).unwrap()
}

/// Returns a schema in which `v` is a float.
fn float_schema(names: &[&str], updating: bool) -> SchemaRef {
    let integers = schema(names, updating);
    let mut fields = integers.fields().to_vec();
    fields[1] = Arc::new(Field::new("v", DataType::Float64, true));
    Arc::new(Schema::new(fields))
}

#[test]
fn a_sum_of_floats_restores_the_state_of_checkpoint_version_5() {
    let (mut old, mut new) = (float_sum(false), float_sum(true));
    // Without retractions, the state still has the columns of that version.
    let columns: Vec<ArrayRef> = vec![
        Arc::new(Int64Array::from(vec![7])),
        Arc::new(Int64Array::from(vec![3])),
        Arc::new(Float64Array::from(vec![2.5])),
        Arc::new(Int64Array::from(vec![2])),
        Arc::new(Int64Array::from(vec![2])),
    ];
    let rows = RecordBatch::try_new(Arc::clone(&old.state_schema), columns).unwrap();
    for aggregate in [&mut old, &mut new] {
        let chunks = vec![StateChunk::new(0, rows.clone(), vec![Default::default()])];
        aggregate.restore(Restored { chunks, ..Restored::default() }).unwrap();
        let results: Vec<_> = aggregate.aggregates.iter_mut().map(|it| it.results(&[0]).unwrap()).collect();
        assert_eq!(results[0].as_primitive::<Float64Type>().values(), &[2.5]);
        assert_eq!(results[1].as_primitive::<Int64Type>().values(), &[2]);
    }
    assert_eq!(new.state_schema.fields().len(), 8);
}
