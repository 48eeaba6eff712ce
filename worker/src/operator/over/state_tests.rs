//! Checks ranks, `LAG` and `DISTINCT` across series of checkpoints and spills, and the size of those checkpoints.

use std::{cell::Cell, collections::BTreeSet, sync::Arc};

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::{
    error::Result,
    functions_aggregate::{count::count_udaf, sum::sum_udaf},
    physical_expr::{
        PhysicalSortExpr,
        aggregate::AggregateExprBuilder,
        expressions::{col, lit},
    },
};
use proptest::prelude::*;
use thalweg_plan::functions::aggregate::FrameValue;

use super::{Frame, Function, Over, Shape, frame::RankFunction};
use crate::{
    evaluate::times::times,
    operator::{
        testing::{
            KEY_GROUPS, batch, disk, memory, overflowing_disk, schema,
            zset::{Any, Event, Run, ZSet, pool},
        },
        traits::{Next, Operator, Side},
    },
    state::{Restored, Snapshot},
    watermark::Watermark,
};

/// A key, a value and an event time.
type Row = [i64; 3];

/// Follows each batch, which is sorted by time, with its watermark.
struct WithWatermarks(Over);

impl Operator for WithWatermarks {
    fn process_batch(&mut self, rows: arrow::array::RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let Some(last_ms) = times(rows.column(2))?.values().last().copied() else { return Ok(()) };
        self.0.process_batch(rows, next)?;
        self.0.handle_watermark(Watermark(last_ms), next)?;
        while self.0.has_more() {
            self.0.emit_more(next)?;
        }
        Ok(())
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        self.0.snapshot()
    }

    fn restore(&mut self, mut restored: Restored) -> Result<()> {
        if self.0.takes_state_in_parts() {
            for chunk in restored.chunks.drain(..) {
                self.0.restore(Restored { chunks: vec![chunk], ..Restored::default() })?;
            }
        }
        self.0.restore(restored)
    }
}

/// Creates the first `count` functions of [`reference`], ordered by time and value.
fn over(count: usize) -> WithWatermarks {
    let input = schema(&["k", "v"], "t");
    let value = || col("v", &input).unwrap();
    let call = |udaf| AggregateExprBuilder::new(udaf, vec![value()]);
    let lag = AggregateExprBuilder::new(FrameValue::Lag.into_udaf(), vec![value(), lit(2_i64), lit(-1_i64)]);
    let calls = [
        (call(sum_udaf()).distinct(), Frame::Range(Some(9)), None),
        (call(count_udaf()).distinct(), Frame::Rows(Some(3)), None),
        (call(count_udaf()).distinct(), Frame::Range(None), None),
        (call(count_udaf()), Frame::Rows(None), Some(RankFunction::Rank)),
        (call(count_udaf()), Frame::Rows(None), Some(RankFunction::DenseRank)),
        (lag, Frame::Rows(None), None),
    ];
    let functions = calls.into_iter().take(count).map(|(call, frame, ranking)| {
        let aggregate = Arc::new(call.schema(input.clone()).alias("a").build().unwrap());
        Function { aggregate, frame, ranking, tie_breakers: vec![PhysicalSortExpr::new_default(value())] }
    });
    let mut fields = input.fields().to_vec();
    fields.resize(3 + count, Arc::new(Field::new("a", DataType::Int64, true)));
    let keys = vec![col("k", &input).unwrap()];
    let shape =
        Shape { time: 2, keys, functions: functions.collect(), input, output: Arc::new(Schema::new(fields)) };
    WithWatermarks(Over::new(shape, KEY_GROUPS, memory()).unwrap())
}

fn reference(mut rows: Vec<Row>, count: usize) -> ZSet {
    rows.sort_by_key(|[key, value, time]| [*key, *time, *value]);
    let values = |rows: &[Row]| rows.iter().map(|row| row[1]).collect::<BTreeSet<_>>();
    let mut expected = ZSet::new();
    for rows in rows.chunk_by(|left, right| left[0] == right[0]) {
        for (at, row) in rows.iter().enumerate() {
            let results = [
                values(&rows[rows.partition_point(|other| other[2] < row[2] - 9)..=at]).iter().sum(),
                values(&rows[at.saturating_sub(3)..=at]).len() as i64,
                values(&rows[..=at]).len() as i64,
                rows.iter().position(|other| other == row).unwrap() as i64 + 1,
                rows[..=at].chunk_by(Row::eq).count() as i64,
                at.checked_sub(2).map_or(-1, |before| rows[before][1]),
            ];
            *expected.entry(row.iter().chain(&results[..count]).copied().map(Some).collect()).or_default() +=
                1;
        }
    }
    expected
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    #[test]
    fn checkpoints_and_backends_change_nothing(
        count in prop_oneof![Just(1), Just(6)],
        backend in 0usize..30,
        batches in prop::collection::vec((prop::collection::vec((0i64..16, 0i64..7), 1..300), 0..8), 1..20)
    ) {
        let dir = tempfile::tempdir().unwrap();
        let backend = Cell::new(backend);
        let mut run = Run::new([Some(0), None], || {
            let mut over = over(count);
            match backend.replace(backend.get() + 1) % 4 {
                0 => over.0.keep_on_disk(&disk(dir.path(), &pool(320 << 10))).unwrap(),
                1 => over.0.keep_on_disk(&overflowing_disk(dir.path(), backend.get())).unwrap(),
                _ => {}
            }
            Any::One(Box::new(over))
        });
        let mut all = Vec::new();
        for (number, (rows, event)) in (0..).zip(batches) {
            let row = |(at, (key, value)): (i64, (i64, i64))| [3 * number + key, value + number, 6 * number + at / 50];
            let rows: Vec<Row> = (0..).zip(rows).map(row).collect();
            run.rows(Side::Left, &batch(&schema(&["k", "v"], "t"), &rows));
            all.extend(rows);
            run.inject(match event {
                0 => Event::Restart,
                1..5 => Event::Checkpoint,
                _ => Event::Nothing,
            });
        }
        prop_assert!(run.total == reference(all, count));
    }
}

#[test]
fn a_checkpoint_stores_only_new_rows_and_values() {
    let mut over = over(6);
    let mut stored_bytes = |rows: Vec<Row>| -> usize {
        let rows = batch(&schema(&["k", "v"], "t"), &rows);
        over.process_batch(rows, &mut Next::new(&mut [], &mut Vec::new())).unwrap();
        over.snapshot().unwrap().chunks.iter().map(|chunk| chunk.bytes()).sum()
    };
    // Key 0 has half of the rows.
    assert!(stored_bytes((0..10_000).map(|id| [id % 2 * id, id, 0]).collect()) > 500_000);
    assert!(stored_bytes(vec![[0, -1, 1]]) < 10_000);
}
