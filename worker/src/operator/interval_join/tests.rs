//! Checks the interval join against a nested-loop join, across batch sizes, watermarks and restores.

use std::sync::Arc;

use arrow::{
    array::RecordBatch,
    datatypes::{DataType, Field, Schema},
};
use datafusion::{
    common::{JoinSide, JoinType, NullEquality},
    execution::TaskContext,
    logical_expr::Operator as SqlOperator,
    physical_expr::{
        PhysicalExpr,
        expressions::{binary, cast, col, lit},
    },
    physical_plan::{
        ExecutionPlan,
        empty::EmptyExec,
        joins::{
            HashJoinExec, PartitionMode,
            utils::{ColumnIndex, JoinFilter},
        },
    },
};
use proptest::prelude::*;

use super::{Bounds, IntervalJoin};
use crate::{
    operator::{
        sub_plan::SubPlan,
        testing::{Any, Input, KEY_GROUPS, TIME, batch, memory, run, run_restored, schema},
        traits::Side,
        two_sides::{BatchJoin, LEFT, RIGHT, TwoSides},
    },
    state::{event_time_buffer::EventTimeBuffer, key_group::key_groups, local_disk::LocalDisk},
};

/// A key, a value and an event time.
type Row = [i64; 3];

/// `left.t - right.t BETWEEN lower_ms AND upper_ms`
fn filter(bounds: Bounds) -> JoinFilter {
    let times = Arc::new(Schema::new(vec![Field::new("l", TIME, true), Field::new("r", TIME, true)]));
    let time = |name| cast(col(name, &times).unwrap(), &times, DataType::Int64).unwrap();
    let apart = binary(time("l"), SqlOperator::Minus, time("r"), &times).unwrap();
    let lower = binary(Arc::clone(&apart), SqlOperator::GtEq, lit(bounds.lower_ms), &times).unwrap();
    let upper = binary(apart, SqlOperator::LtEq, lit(bounds.upper_ms), &times).unwrap();
    let both = binary(lower, SqlOperator::And, upper, &times).unwrap();
    let columns = [JoinSide::Left, JoinSide::Right].map(|side| ColumnIndex { index: 2, side });
    JoinFilter::new(both, columns.to_vec(), times)
}

fn join(bounds: Bounds, disk: Option<&LocalDisk>) -> Any {
    let rows = schema(&["k", "v"], "t");
    let side = || Arc::new(EmptyExec::new(rows.clone())) as Arc<dyn ExecutionPlan>;
    let key = || col("k", &rows).unwrap();
    let plan = HashJoinExec::try_new(
        side(),
        side(),
        vec![(key(), key())],
        Some(filter(bounds)),
        &JoinType::Inner,
        None,
        PartitionMode::CollectLeft,
        NullEquality::NullEqualsNothing,
        false,
    );
    let plan: Arc<dyn ExecutionPlan> = Arc::new(plan.unwrap());
    let columns = plan.schema();
    let plan = SubPlan::new(plan, &TaskContext::default(), columns).unwrap();
    let keys = || -> Vec<Arc<dyn PhysicalExpr>> { vec![key()] };
    let held = |table| EventTimeBuffer::new(2, keys(), table, KEY_GROUPS);
    let sides = TwoSides { left: held(LEFT), right: held(RIGHT), inputs: [rows.clone(), rows.clone()] };
    let mut join = IntervalJoin::new(BatchJoin::new(plan).unwrap(), sides, bounds, memory());
    assert!(disk.is_none_or(|disk| join.keep_on_disk(disk).unwrap()));
    Any::Two(Box::new(join))
}

fn key_group_of(_: Side, rows: &RecordBatch, row: usize) -> u16 {
    key_groups(&[rows.column(0).slice(row, 1)], 1, KEY_GROUPS).unwrap()[0]
}

fn reference(left: &[Row], right: &[Row], bounds: Bounds) -> Vec<Vec<Option<i64>>> {
    let meets =
        |a: &Row, b: &Row| a[0] == b[0] && (bounds.lower_ms..=bounds.upper_ms).contains(&(a[2] - b[2]));
    let pairs = left.iter().flat_map(|a| right.iter().filter(|b| meets(a, b)).map(move |b| (a, b)));
    let mut joined: Vec<Vec<Option<i64>>> =
        pairs.map(|(a, b)| a.iter().chain(b).copied().map(Some).collect()).collect();
    joined.sort();
    joined
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn batches_watermarks_and_barriers_change_nothing(
        rows in prop::collection::vec((any::<bool>(), 0i64..3, 0i64..9, 0i64..60), 1..30),
        size in 1usize..8, lower_ms in -15i64..10, length in 0i64..20
    ) {
        let bounds = Bounds { lower_ms, upper_ms: lower_ms + length };
        let columns = schema(&["k", "v"], "t");
        let (mut left, mut right, mut inputs) = (Vec::new(), Vec::new(), Vec::new());
        for (at, part) in rows.chunks(size).enumerate() {
            for side in [Side::Left, Side::Right] {
                let side_rows = part.iter().filter(|row| row.0 == (side == Side::Left));
                let side_rows: Vec<Row> = side_rows.map(|(_, key, value, time)| [*key, *value, *time]).collect();
                match side {
                    Side::Left => left.extend_from_slice(&side_rows),
                    Side::Right => right.extend_from_slice(&side_rows),
                }
                if !side_rows.is_empty() {
                    inputs.push(Input::Rows(side, batch(&columns, &side_rows)));
                }
            }
            if let Some(first) = rows.chunks(size).skip(at + 1).flatten().map(|row| row.3).min() {
                // A row may have the time of the watermark.
                inputs.push(Input::Watermark(first));
            }
        }
        let expected = reference(&left, &right, bounds);
        let make = |disk: Option<&LocalDisk>| join(bounds, disk);
        prop_assert_eq!(&run(make, &inputs), &expected);
        for restored in run_restored(make, &inputs, key_group_of) {
            prop_assert_eq!(&restored, &expected);
        }
    }
}

#[test]
fn rows_at_and_behind_the_watermark_join_the_rows_that_are_kept() {
    let bounds = Bounds { lower_ms: -5, upper_ms: 5 };
    let columns = schema(&["k", "v"], "t");
    let right: [Row; 1] = [[1, 0, 15]];
    let left: [Row; 3] = [[1, 1, 20], [1, 2, 17], [1, 3, 10]];
    let inputs = [
        Input::Rows(Side::Right, batch(&columns, &right)),
        Input::Watermark(20),
        Input::Rows(Side::Left, batch(&columns, &left)),
    ];
    assert_eq!(run(|disk: Option<&LocalDisk>| join(bounds, disk), &inputs), reference(&left, &right, bounds));
}
