//! Compares the order of a session's rows, and which rows are late, with a model that takes a row at a time.

use std::sync::Arc;

use arrow::datatypes::Field;
use datafusion::{
    functions_aggregate::{
        array_agg::array_agg_udaf,
        first_last::{first_value_udaf, last_value_udaf},
        sum::sum_udaf,
    },
    logical_expr::AggregateUDF,
    physical_expr::{aggregate::AggregateExprBuilder, expressions::col},
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy},
        empty::EmptyExec,
    },
};
use proptest::prelude::*;
use thalweg_plan::{panes::WindowBound, stream::OutputColumn};

use super::{
    SessionContent,
    tests::{GAP_MS, input, key_group_of, operator},
};
use crate::{
    operator::{
        testing::{Any, Input, TIME, feed, list_hash, rows_of, run, run_restored, schema},
        window_aggregate::Kernel,
    },
    state::local_disk::LocalDisk,
    watermark::Watermark,
};

struct ModelSession {
    key: i64,
    start_ms: i64,
    end_ms: i64,
    /// The numbers of the rows, which count up as they arrive.
    values: Vec<i64>,
}

fn add_to_model(sessions: &mut Vec<ModelSession>, [key, value, time_ms]: [i64; 3], watermark_ms: i64) {
    let mut merged = ModelSession { key, start_ms: time_ms, end_ms: time_ms + GAP_MS, values: Vec::new() };
    sessions.sort_by_key(|session| session.values[0]);
    for other in sessions.extract_if(.., |other| {
        other.key == key
            && other.end_ms > watermark_ms
            && (other.start_ms - GAP_MS..=other.end_ms).contains(&time_ms)
    }) {
        merged.start_ms = merged.start_ms.min(other.start_ms);
        merged.end_ms = merged.end_ms.max(other.end_ms);
        merged.values.extend(other.values);
    }
    merged.values.push(value);
    sessions.extend((merged.end_ms > watermark_ms).then_some(merged));
}

/// Creates an operator that emits start, end and `function(v)`.
fn aggregate(function: &Arc<AggregateUDF>, disk: Option<&LocalDisk>) -> Any {
    let rows = schema(&["k", "v"], "t");
    let call = AggregateExprBuilder::new(function.clone(), vec![col("v", &rows).unwrap()]);
    let call = Arc::new(call.schema(rows.clone()).alias("a").build().unwrap());
    let fields =
        vec![Field::new("f", TIME, false), Field::new("e", TIME, false), call.field().as_ref().clone()];
    let keys = PhysicalGroupBy::new_single(vec![(col("k", &rows).unwrap(), "k".to_owned())]);
    let empty = Arc::new(EmptyExec::new(rows.clone()));
    let plan = AggregateExec::try_new(AggregateMode::Single, keys, vec![call], vec![None], empty, rows);
    let plan: Arc<dyn ExecutionPlan> = Arc::new(plan.unwrap());
    let mut output = [WindowBound::Start, WindowBound::End].map(OutputColumn::Bound).to_vec();
    output.push(OutputColumn::Aggregate(0));
    operator(SessionContent::aggregates(Kernel::of(&plan).unwrap()).unwrap(), output, fields, disk)
}

/// Takes a checkpoint after every `interval` inputs, and goes on without a restore.
fn run_with_checkpoints(mut sessions: Any, inputs: &[Input], interval: usize) -> Vec<Vec<Option<i64>>> {
    let mut out = Vec::new();
    for inputs in inputs.chunks(interval) {
        out.extend(inputs.iter().flat_map(|input| feed(&mut sessions, input)));
        sessions.snapshot();
    }
    out.extend(sessions.watermark(Watermark::END));
    rows_of(&out)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn merged_sessions_and_late_rows_agree_with_a_model(
        steps in prop::collection::vec(prop::collection::vec((0i64..6, -22i64..40), 1..24), 4..7),
        batch_rows in 8usize..24,
    ) {
        let mut inputs = Vec::new();
        let mut model = Vec::new();
        let mut numbers = 0..;
        for (now_ms, rows) in (0..).step_by(7).zip(steps) {
            let rows = rows.into_iter().zip(&mut numbers).map(|((key, ms), value)| [key, value, now_ms + ms]);
            let rows = Vec::from_iter(rows);
            inputs.push(Input::Watermark(now_ms));
            inputs.extend(rows.chunks(batch_rows).map(input));
            rows.into_iter().for_each(|row| add_to_model(&mut model, row, now_ms));
        }
        for (function, result) in [
            (array_agg_udaf(), list_hash as fn(&[i64]) -> i64),
            (sum_udaf(), |values| values.iter().sum()),
            (first_value_udaf(), |values| values[0]),
            (last_value_udaf(), |values| values[values.len() - 1]),
        ] {
            let row = |session: &ModelSession| [session.start_ms, session.end_ms, result(&session.values)];
            let mut expected = Vec::from_iter(model.iter().map(|session| row(session).map(Some)));
            expected.sort();
            let mut outputs = vec![run(|disk| aggregate(&function, disk), &inputs)];
            for step in 1..4 {
                outputs.push(run_with_checkpoints(aggregate(&function, None), &inputs, step));
            }
            if function.name() == "array_agg" {
                outputs.extend(run_restored(|disk| aggregate(&function, disk), &inputs, key_group_of));
            }
            for output in outputs {
                prop_assert_eq!(&output, &expected, "{}", function.name());
            }
        }
    }
}
