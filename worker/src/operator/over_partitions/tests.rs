//! Checks `OverPartitions` against a reference model, across retractions and restarts.

use std::{
    cell::Cell,
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use arrow::datatypes::{DataType, SchemaRef};
use datafusion::{
    common::DFSchema,
    execution::{TaskContext, memory_pool::MemoryReservation},
    functions_aggregate::sum::sum_udaf,
    functions_window::{
        lead_lag::lead_udwf,
        rank::{dense_rank_udwf, rank_udwf},
        row_number::row_number_udwf,
    },
    logical_expr::{
        ColumnarValue, Expr, Volatility, WindowFrame, WindowFrameBound, WindowFrameUnits,
        WindowFunctionDefinition, col, create_udf, lit,
    },
    physical_expr::{LexOrdering, PhysicalSortExpr},
    physical_plan::{
        ExecutionPlan,
        empty::EmptyExec,
        sorts::sort::SortExec,
        windows::{WindowAggExec, create_window_expr},
    },
    prelude::SessionContext,
    scalar::ScalarValue,
};
use proptest::prelude::*;
use thalweg_plan::{
    functions::window::time_attributes::arrival,
    stream::changelog::{with_weight, without_weight},
};

use super::{FrameReach, OverPartitions, Shape};
use crate::{
    operator::{
        sub_plan::SubPlan,
        testing::{
            disk,
            zset::{
                Any, Event, KEY_GROUPS, Row, Run, SpillComparison, Table, ZSet, batch, memory, memory_of,
                pool, random, schema,
            },
        },
        traits::Side,
    },
    state::local_disk::LocalDisk,
};

type WindowCall = (WindowFunctionDefinition, Vec<Expr>);

/// `calls OVER (PARTITION BY k ORDER BY v ROWS BETWEEN 1 PRECEDING AND CURRENT ROW)`
fn shape(calls: &[WindowCall], input: &SchemaRef) -> Shape {
    let rows = without_weight(input);
    let context = SessionContext::new();
    let columns = DFSchema::try_from(Arc::clone(&rows)).unwrap();
    let physical = |expr: Expr| context.create_physical_expr(expr, &columns).unwrap();
    let order = [col("k"), col("v"), arrival()].map(|key| PhysicalSortExpr::new_default(physical(key)));
    let keys = vec![physical(col("k"))];
    let start = WindowFrameBound::Preceding(ScalarValue::UInt64(Some(1)));
    let frame =
        Arc::new(WindowFrame::new_bounds(WindowFrameUnits::Rows, start, WindowFrameBound::CurrentRow));
    let mut exprs = Vec::new();
    for (function, arguments) in calls {
        let arguments: Vec<_> = arguments.iter().cloned().map(physical).collect();
        let name = function.name().to_owned();
        let expr = create_window_expr(
            function,
            name,
            &arguments,
            &keys,
            &order[1..2],
            Arc::clone(&frame),
            Arc::clone(&rows),
            false,
            false,
            None,
        );
        exprs.push(expr.unwrap());
    }
    let sorted = SortExec::new(LexOrdering::new(order).unwrap(), Arc::new(EmptyExec::new(Arc::clone(&rows))));
    let plan: Arc<dyn ExecutionPlan> =
        Arc::new(WindowAggExec::try_new(exprs, Arc::new(sorted), false).unwrap());
    Shape {
        functions: SubPlan::new(Arc::clone(&plan), &TaskContext::default(), plan.schema()).unwrap(),
        reach: FrameReach::of(&plan, 1, &rows).unwrap(),
        keys,
        input: Arc::clone(input),
        output: with_weight(&plan.schema()),
    }
}

fn over(shape: Shape, disk: Option<&LocalDisk>, memory: MemoryReservation) -> Any {
    let mut over = OverPartitions::new(shape, KEY_GROUPS, memory).unwrap();
    disk.into_iter().for_each(|disk| over.keep_on_disk(disk));
    Any::One(Box::new(over))
}

fn sums(updating: bool) -> Any {
    over(shape(&[(sum_udaf().into(), vec![col("v")])], &schema(&["k", "v"], updating)), None, memory())
}

/// Two calls that read nearby rows, and the ranks.
fn calls(value: Expr) -> [WindowCall; 5] {
    [
        (lead_udwf().into(), vec![value, lit(2_i64)]),
        (sum_udaf().into(), vec![col("v")]),
        (row_number_udwf().into(), vec![]),
        (rank_udwf().into(), vec![]),
        (dense_rank_udwf().into(), vec![]),
    ]
}

fn reference(rows: &ZSet) -> ZSet {
    let mut values: BTreeMap<i64, Vec<i64>> = BTreeMap::new();
    for (row, count) in rows {
        let (Some(key), Some(value)) = (row[0], row[1]) else { continue };
        values.entry(key).or_default().extend((0..*count).map(|_| value));
    }
    let mut expected = ZSet::new();
    for (key, mut values) in values {
        values.sort_unstable();
        for (at, value) in values.iter().enumerate() {
            let before = at.checked_sub(1).map_or(0, |at| values[at]);
            *expected.entry(vec![Some(key), Some(*value), Some(value + before)]).or_default() += 1;
        }
    }
    expected
}

proptest! {
    #[test]
    fn results_match_the_reference(
        updating in any::<bool>(),
        batches in prop::collection::vec((prop::collection::vec((0i64..3, 0i64..6, any::<bool>()), 1..8), 0..3usize), 1..12)
    ) {
        let columns = schema(&["k", "v"], updating);
        let mut run = Run::new([Some(0), None], || sums(updating));
        let mut table = Table::default();
        for (ops, event) in batches {
            let change = |(key, value, remove): (i64, i64, bool)| {
                table.change(vec![Some(key), Some(value)], remove && updating)
            };
            let changes: Vec<(Row, i64)> = ops.into_iter().map(change).collect();
            run.rows(Side::Left, &batch(&columns, &changes));
            prop_assert_eq!(&run.total, &reference(&table.rows));
            run.inject([Event::Nothing, Event::Checkpoint, Event::Restart][event]);
        }
    }
}

#[test]
fn retracted_partitions_leave_no_state() {
    let columns = schema(&["k", "v"], true);
    let mut run = Run::new([Some(0), None], || sums(true));
    for round in 0..3 {
        let keys = round * 20_000..(round + 1) * 20_000;
        for weight in [1, -1] {
            let rows: Vec<(Row, i64)> = keys.clone().map(|key| (vec![Some(key), Some(1)], weight)).collect();
            run.rows(Side::Left, &batch(&columns, &rows));
        }
    }
    assert_eq!(run.total, ZSet::new());
    run.rows(Side::Left, &batch(&columns, &[(vec![Some(7), Some(2)], 1), (vec![Some(7), Some(3)], 1)]));
    run.restart();
    run.rows(Side::Left, &batch(&columns, &[(vec![Some(7), Some(2)], -1)]));
    assert_eq!(run.total, ZSet::from([(vec![Some(7), Some(3), Some(3)], 1)]));
}

#[test]
fn partial_recomputation_and_spills_give_the_results_of_whole_partitions() {
    let columns = schema(&["k", "v", "w"], true);
    let dir = tempfile::tempdir().unwrap();
    let mut random = random();
    // Long partitions with ties and equal rows, then many that are emptied on disk.
    for (count, ends @ [keys, ..], batch_rows) in
        [(2, [2_u32, 40, 2], 4), (5, [2, 40, 2], 4), (5, [1000, 2, 1], 200)]
    {
        let calls = &calls(col("w"))[..count];
        let whole = || over(Shape { reach: FrameReach::default(), ..shape(calls, &columns) }, None, memory());
        let subtasks = Cell::new(0);
        let partial = || {
            // The fourth subtask restores spilled partitions without a disk.
            if subtasks.replace(subtasks.get() + 1) == 3 || keys == 2 {
                return over(shape(calls, &columns), None, memory());
            }
            let pool = pool(256 << 10);
            over(shape(calls, &columns), Some(&disk(dir.path(), &pool)), memory_of(&pool))
        };
        let mut runs = SpillComparison::new([Some(0), None], whole, partial);
        let mut table = Table::default();
        for step in 1..80 {
            let change = |_| {
                let row = ends.map(|end| Some(i64::from(random.next_u32() % end)));
                table.change(row.to_vec(), !random.next_u32().is_multiple_of(3))
            };
            let changes: Vec<(Row, i64)> = (0..batch_rows).map(change).collect();
            let event = match step % 20 {
                0 => Event::Restart,
                7 | 17 => Event::Checkpoint,
                _ => Event::Nothing,
            };
            runs.rows(Side::Left, &batch(&columns, &changes), event, &format!("{keys} keys, step {step}"));
        }
    }
}

#[test]
fn only_the_rows_around_a_change_are_computed() {
    static ROWS: AtomicUsize = AtomicUsize::new(0);
    let count_rows = |values: &[ColumnarValue]| -> datafusion::error::Result<ColumnarValue> {
        if let ColumnarValue::Array(rows) = &values[0] {
            ROWS.fetch_add(rows.len(), Relaxed);
        }
        Ok(values[0].clone())
    };
    let counted = create_udf(
        "counted",
        vec![DataType::Int64],
        DataType::Int64,
        Volatility::Immutable,
        Arc::new(count_rows),
    );
    let calls = calls(counted.call(vec![col("v")]));
    let columns = schema(&["k", "v"], false);
    let row = |value: i64| (vec![Some(0), Some(value)], 1);
    for (count, values) in [(2, [100, 1900]), (5, [1990, 3000])] {
        let mut run = Run::new([Some(0), None], || over(shape(&calls[..count], &columns), None, memory()));
        run.rows(Side::Left, &batch(&columns, &Vec::from_iter((0..2000).map(row))));
        assert!(ROWS.swap(0, Relaxed) >= 2000);
        run.rows(Side::Left, &batch(&columns, &values.map(row)));
        assert!(ROWS.swap(0, Relaxed) < 50);
    }
}
