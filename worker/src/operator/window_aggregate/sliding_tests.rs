//! Compares overlapping windows with a model, and counts the partial aggregates that they read and store.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arrow::{
    array::RecordBatch,
    datatypes::{DataType, Schema},
};
use datafusion::{
    execution::memory_pool::{MemoryPool, UnboundedMemoryPool},
    functions_aggregate::{count::count_udaf, first_last::last_value_udaf, min_max::max_udaf, sum::sum_udaf},
    logical_expr::Operator::Gt,
    physical_expr::{
        aggregate::AggregateExprBuilder,
        expressions::{binary, cast, col, lit},
    },
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy},
        empty::EmptyExec,
    },
};
use proptest::prelude::*;
use thalweg_plan::{
    panes::{Panes, WindowBound, WindowShape},
    stream::OutputColumn,
};

use super::{
    Kernel, WindowAggregate,
    pane::Pane,
    sliding::{SlidingWindow, VisitPane},
    table::InputKind,
};
use crate::{
    operator::{
        assign_windows::AssignWindows,
        testing::{Any, Input, KEY_GROUPS, batch, memory, rows_of, run, run_restored, schema},
        traits::{Next, Operator as _, Side},
    },
    state::{key_group::key_groups, local_disk::LocalDisk},
};

/// A key, a value and an event time.
type Row = [i64; 3];

fn rows(rows: &[Row]) -> RecordBatch {
    batch(&schema(&["k", "v"], "t"), rows)
}

/// `COUNT(DISTINCT text), COUNT(v), SUM(DISTINCT v) FILTER (WHERE v > 0)`, and `LAST_VALUE(v)` or `MAX(v)`.
fn kernel(is_ordered: bool) -> Kernel {
    let input = schema(&["k", "v"], "t");
    let value = || col("v", &input).unwrap();
    let text = cast(value(), &input, DataType::Utf8View).unwrap();
    let calls = [
        AggregateExprBuilder::new(count_udaf(), vec![text]).distinct(),
        AggregateExprBuilder::new(count_udaf(), vec![value()]),
        AggregateExprBuilder::new(sum_udaf(), vec![value()]).distinct(),
        AggregateExprBuilder::new(if is_ordered { last_value_udaf() } else { max_udaf() }, vec![value()]),
    ];
    let calls = calls.map(|call| Arc::new(call.schema(input.clone()).alias("a").build().unwrap())).to_vec();
    let filters = vec![None, None, Some(binary(value(), Gt, lit(0_i64), &input).unwrap()), None];
    let keys = PhysicalGroupBy::new_single(vec![(col("k", &input).unwrap(), "k".to_owned())]);
    let empty = Arc::new(EmptyExec::new(input.clone()));
    let plan = AggregateExec::try_new(AggregateMode::Single, keys, calls, filters, empty, input).unwrap();
    Kernel::of(&(Arc::new(plan) as Arc<dyn ExecutionPlan>)).unwrap()
}

fn operator(panes: Panes, is_ordered: bool, disk: Option<&LocalDisk>) -> Any {
    let mut output = Vec::from_iter((0..4).map(OutputColumn::Aggregate));
    output.extend([OutputColumn::Key(0), OutputColumn::Bound(WindowBound::End)]);
    let columns = schema(&["a", "b", "c", "d", "k"], "e");
    let mut windows =
        WindowAggregate::new(kernel(is_ordered), panes, Some(2), output, columns, KEY_GROUPS, memory());
    disk.into_iter().for_each(|disk| windows.keep_on_disk(disk));
    Any::One(Box::new(windows))
}

/// Returns the aggregates of one group's values, which are given with their panes.
fn model(mut values: Vec<(i64, i64)>, is_ordered: bool) -> Vec<Option<i64>> {
    values.sort_by_key(|(pane, _)| *pane);
    let distinct = BTreeSet::from_iter(values.iter().map(|(_, value)| *value));
    let sum = distinct.range(1..).copied().reduce(|a, b| a + b);
    let last = if is_ordered { values.last().map(|(_, value)| value) } else { distinct.last() };
    vec![Some(distinct.len() as i64), Some(values.len() as i64), sum, last.copied()]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn late_rows_spills_and_restores_agree_with_a_model(
        batches in prop::collection::vec(prop::collection::vec((0i64..3, -3i64..6, -30i64..10), 1..8), 2..5),
        step_ms in 1i64..4, size in 2i64..40, offset_ms in 0i64..2, hops in any::<bool>(), is_ordered in any::<bool>()
    ) {
        let shape = match hops {
            true => WindowShape::Hop { slide_ms: step_ms, size_ms: size },
            false => WindowShape::Cumulate { step_ms, max_size_ms: step_ms * size },
        };
        let panes = Panes { shape, offset_ms };
        let mut inputs = Vec::new();
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (now_ms, batch) in (-7..).step_by(9).zip(batches) {
            let batch = Vec::from_iter(batch.into_iter().map(|(key, value, time)| [key, value, now_ms + time]));
            inputs.extend([Input::Watermark(now_ms - 1), Input::Rows(Side::Left, rows(&batch))]);
            for [key, value, time] in batch {
                let pane = panes.pane_start(time);
                for end in panes.window_ends(pane).filter(|end| *end > now_ms) {
                    groups.entry([Some(key), Some(end)]).or_default().push((pane, value));
                }
            }
        }
        let expected = groups.into_iter().map(|(key, values)| [model(values, is_ordered), key.to_vec()].concat());
        let mut expected = Vec::from_iter(expected);
        expected.sort();
        let make = |disk: Option<&LocalDisk>| operator(panes, is_ordered, disk);
        prop_assert_eq!(&run(make, &inputs), &expected);
        let key_group_of = |_, rows: &RecordBatch, row| key_groups(&[rows.column(0).slice(row, 1)], 1, KEY_GROUPS).unwrap()[0];
        for restored in run_restored(make, &inputs, key_group_of) {
            prop_assert_eq!(&restored, &expected);
        }
    }
}

#[test]
fn a_window_of_720_panes_reads_only_a_few() {
    let kernel = kernel(false);
    let mut pane = Pane::default();
    pane.add(&kernel, &kernel.rows(&rows(&[[1, 1, 0]])).unwrap(), InputKind::Rows).unwrap();
    let states = pane.freeze(&kernel, 0, KEY_GROUPS).unwrap()[0].rows.clone();
    for shape in [
        WindowShape::Hop { slide_ms: 1, size_ms: 720 },
        WindowShape::Cumulate { step_ms: 1, max_size_ms: 720 },
    ] {
        let mut sliding =
            SlidingWindow::new(&kernel, Panes { shape, offset_ms: 0 }, KEY_GROUPS, None).unwrap().unwrap();
        let mut reads = 0;
        let mut read = |mut times: std::ops::Range<i64>, visit: &mut VisitPane<'_>| {
            reads += times.end - times.start;
            Ok(times.all(|start| visit(start, &states).unwrap()))
        };
        for end in 1..=720 {
            assert_eq!(sliding.fire(end, &mut read, usize::MAX).unwrap().unwrap().rows, 1);
        }
        assert!(reads < 12 * 720, "{reads}");
    }
}

#[test]
fn distinct_values_above_memory_give_the_same_results_from_a_few_panes() {
    const BYTES_MAX: usize = 256 << 10;
    let kernel = kernel(false);
    let folder = tempfile::tempdir().unwrap();
    let pool: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
    let disk = LocalDisk::new(folder.path(), &pool, &Arc::default());
    let states = |start: i64| {
        let input = rows(&Vec::from_iter((0..300).map(|value| [1, start * 200 + value, 0])));
        let mut pane = Pane::default();
        pane.add(&kernel, &kernel.rows(&input).unwrap(), InputKind::Rows).unwrap();
        pane.freeze(&kernel, start, KEY_GROUPS).unwrap()[0].rows.clone()
    };
    let panes = Vec::from_iter((0..70).map(states));
    let windows = Panes { shape: WindowShape::Hop { slide_ms: 1, size_ms: 50 }, offset_ms: 0 };
    let results = [usize::MAX, BYTES_MAX].map(|bytes_max| {
        let mut sliding = SlidingWindow::new(&kernel, windows, KEY_GROUPS, Some(&disk)).unwrap().unwrap();
        let mut reads = 0;
        let mut read = |mut times: std::ops::Range<i64>, visit: &mut VisitPane<'_>| {
            reads += times.end - times.start;
            Ok(times.all(|start| visit(start, &panes[start as usize]).unwrap()))
        };
        let mut results = Vec::new();
        for end in 50..70 {
            results.push(sliding.fire(end, &mut read, bytes_max).unwrap().unwrap().aggregates);
            // Late values must not expire before their copies in a later pane.
            sliding.add_late(end - 48, &panes[end as usize - 48]).unwrap();
        }
        assert!(reads < 20 * 25, "{reads}");
        assert_eq!(sliding.bytes() > BYTES_MAX, bytes_max > BYTES_MAX);
        results
    });
    assert_eq!(results[0], results[1]);
}

#[test]
fn checkpoints_do_not_store_a_large_pane_again_for_small_changes() {
    let kernel = kernel(false);
    let mut pane = Pane::default();
    let mut stored = BTreeMap::new();
    for keys in [5_000].into_iter().chain([1; 40]) {
        let input = rows(&Vec::from_iter((0..keys).map(|key| [key, 1, 0])));
        pane.add(&kernel, &kernel.rows(&input).unwrap(), InputKind::Rows).unwrap();
        let chunks = pane.freeze(&kernel, 0, KEY_GROUPS).unwrap();
        assert!(chunks.len() < 12);
        stored.extend(chunks.iter().map(|chunk| (chunk.id(), chunk.rows.num_rows())));
    }
    assert_eq!(stored.values().sum::<usize>(), 5_040);
}

#[test]
fn the_table_function_emits_a_batch_in_steps() {
    let input = rows(&[[1, 1, 0]; 100]);
    let windows = Panes { shape: WindowShape::Hop { slide_ms: 1, size_ms: 720 }, offset_ms: 0 };
    let schema: Arc<Schema> = input.schema();
    let mut assign = AssignWindows { time: 2, windows, bounds: Vec::new(), schema, pending: None };
    let mut out = Vec::new();
    assign.process_batch(input, &mut Next::new(&mut [], &mut out)).unwrap();
    assert!(assign.has_more());
    assign.emit_more(&mut Next::new(&mut [], &mut out)).unwrap();
    assert_eq!(rows_of(&out).len(), 72_000);
}
