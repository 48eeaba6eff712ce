//! Checks the asynchronous lookup join against a nested-loop join, across response orders and restarts. The
//! test plays the external system.

use std::{sync::Arc, time::Duration};

use arrow::{
    array::{AsArray as _, RecordBatch},
    datatypes::{DataType, Int64Type},
};
use datafusion::physical_plan::{ExecutionPlan, empty::EmptyExec};
use proptest::prelude::*;
use thalweg_connector_core::lookup::PartialCache;
use thalweg_plan::versions::{AsyncLookup, LookupRetry};
use tokio::sync::{Notify, mpsc};

use super::{
    FoundRows, LookupClient, LookupJoinByKey, LookupPlan,
    channels::{LookupChannels, LookupRequest, LookupResponse},
};
use crate::{
    counters::TaskCounters,
    operator::{
        calc::Calc,
        testing::zset::{Row, batch, memory, schema},
        traits::{Element, Next, Operator},
    },
    state::Restored,
    watermark::Watermark,
};

const CACHE: PartialCache =
    PartialCache { max_rows: 3, expire_after_write: None, expire_after_access: None, keeps_missing: true };

/// The operator under test and the far ends of its channels.
struct Harness {
    operator: LookupJoinByKey,
    requests: mpsc::Receiver<LookupRequest>,
    responses: mpsc::Sender<LookupResponse>,
    pending: Vec<LookupRequest>,
    out: Vec<Element>,
}

impl Harness {
    fn new(async_lookup: &AsyncLookup, cache: Option<PartialCache>) -> Self {
        let key = || vec![Arc::new(datafusion::physical_expr::expressions::Column::new("k", 0)) as _];
        let plan = LookupPlan {
            keeps_all: true,
            keys: key(),
            filter: None,
            schema: schema(&["k", "v", "k2", "w"], false),
        };
        let columns = schema(&["k", "w"], false);
        let rows: Arc<dyn ExecutionPlan> = Arc::new(EmptyExec::new(Arc::clone(&columns)));
        let found = FoundRows { calc: Calc::of(&rows).unwrap(), keys: key(), schema: columns };
        let (request_sender, requests) = mpsc::channel(async_lookup.capacity as usize);
        let (responses, response_receiver) = mpsc::channel(async_lookup.capacity as usize);
        let channels = LookupChannels {
            requests: request_sender,
            responses: response_receiver,
            woken: Arc::new(Notify::new()),
        };
        let client =
            LookupClient { key: vec![(0, DataType::Int32)], async_lookup: *async_lookup, cache, channels };
        let input = schema(&["k", "v"], false);
        let counters = Arc::new(TaskCounters::default());
        let operator = LookupJoinByKey::new(plan, found, client, &input, 0, memory(), counters).unwrap();
        Self { operator, requests, responses, pending: Vec::new(), out: Vec::new() }
    }

    fn call(&mut self, call: impl FnOnce(&mut LookupJoinByKey, &mut Next<'_>)) {
        call(&mut self.operator, &mut Next::new(&mut [], &mut self.out));
        while let Ok(request) = self.requests.try_recv() {
            self.pending.push(request);
        }
    }

    fn rows(&mut self, rows: &[Row]) {
        let rows: Vec<(Row, i64)> = rows.iter().map(|row| (row.clone(), 1)).collect();
        let rows = batch(&schema(&["k", "v"], false), &rows);
        self.call(|operator, next| operator.process_batch(rows, next).unwrap());
    }

    /// Responds to one pending request with the whole table, including rows that were not requested.
    fn respond(&mut self, which: usize, table: &[Row]) {
        let LookupRequest { number, .. } = self.pending.remove(which);
        let rows: Vec<(Row, i64)> = table.iter().map(|row| (row.clone(), 1)).collect();
        let rows = Ok(vec![batch(&schema(&["k", "w"], false), &rows)]);
        self.responses.try_send(LookupResponse { number, rows }).unwrap();
        self.call(|operator, next| operator.poll_lookups(next).unwrap());
    }

    /// Snapshots the operator and restores a new one from the snapshot.
    fn restarted(mut self, async_lookup: &AsyncLookup, cache: Option<PartialCache>) -> Self {
        let chunks = self.operator.snapshot().unwrap().chunks;
        let mut new = Self::new(async_lookup, cache);
        new.operator.restore(Restored { chunks, ..Restored::default() }).unwrap();
        new.out = self.out;
        new.call(|operator, next| operator.poll_lookups(next).unwrap());
        new
    }

    fn joined(&self) -> Vec<Row> {
        self.out
            .iter()
            .flat_map(|element| match element {
                Element::Rows(rows) => values(rows),
                _ => Vec::new(),
            })
            .collect()
    }
}

fn values(rows: &RecordBatch) -> Vec<Row> {
    let value = |column: &arrow::array::ArrayRef, row| {
        (!column.is_null(row)).then(|| column.as_primitive::<Int64Type>().value(row))
    };
    (0..rows.num_rows()).map(|row| rows.columns().iter().map(|column| value(column, row)).collect()).collect()
}

fn nested_loop(async_lookup: &[Row], table: &[Row]) -> Vec<Row> {
    let mut joined = Vec::new();
    for row in async_lookup {
        let found: Vec<&Row> = table.iter().filter(|other| row[0].is_some() && row[0] == other[0]).collect();
        joined.extend(found.iter().map(|other| [&row[..], &other[..]].concat()));
        if found.is_empty() {
            joined.push([&row[..], &[None, None]].concat());
        }
    }
    joined
}

#[derive(Debug, Clone)]
enum Step {
    Rows(Vec<Option<i64>>),
    Respond(usize),
    Restart,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    // One key overflows the table's `INT` column.
    let key = prop_oneof![1 => Just(None), 1 => Just(Some(1 << 40)), 8 => (0..6i64).prop_map(Some)];
    let step = prop_oneof![
        4 => prop::collection::vec(key, 1..5).prop_map(Step::Rows),
        4 => any::<usize>().prop_map(Step::Respond),
        1 => Just(Step::Restart),
    ];
    prop::collection::vec(step, 0..30)
}

proptest! {
    #[test]
    fn output_matches_a_nested_loop_join(
        steps in steps(), table in prop::collection::vec(0..5i64, 0..8), in_order in any::<bool>(), capacity in 1..4u32, cached in any::<bool>()
    ) {
        let table: Vec<Row> = table.iter().enumerate().map(|(w, k)| vec![Some(*k), Some(w as i64)]).collect();
        let async_lookup = AsyncLookup { in_order, capacity, ..AsyncLookup::default() };
        let cache = cached.then_some(CACHE);
        let mut harness = Harness::new(&async_lookup, cache);
        let mut all = Vec::new();
        for (time, step) in steps.into_iter().enumerate() {
            match step {
                Step::Rows(keys) => {
                    let rows: Vec<Row> = keys.into_iter().map(|key| vec![key, Some(time as i64)]).collect();
                    harness.rows(&rows);
                    harness.call(|operator, next| operator.handle_watermark(Watermark(time as i64), next).unwrap());
                    all.extend(rows);
                }
                Step::Respond(which) if !harness.pending.is_empty() => harness.respond(which % harness.pending.len(), &table),
                Step::Respond(_) => {}
                Step::Restart => harness = harness.restarted(&async_lookup, cache),
            }
            prop_assert!(harness.pending.len() <= capacity as usize);
        }
        while !harness.pending.is_empty() {
            harness.respond(harness.pending.len() - 1, &table);
        }
        prop_assert!(!harness.operator.is_waiting());
        let (mut joined, mut expected) = (harness.joined(), nested_loop(&all, &table));
        if !in_order {
            joined.sort();
            expected.sort();
        }
        prop_assert_eq!(joined, expected);
        let mut passed = Watermark(i64::MIN);
        for element in &harness.out {
            match element {
                Element::Watermark(watermark) => passed = *watermark,
                Element::Rows(rows) => prop_assert!(values(rows).iter().all(|row| row[1] > Some(passed.0))),
                Element::Idle => {}
            }
        }
    }
}

#[test]
fn misses_are_retried_and_delay_later_rows_only_in_ordered_mode() {
    let retry = Some(LookupRetry { delay: Duration::from_secs(1), attempts: 2 });
    let rows: Vec<Row> = [1, 2, 3].iter().map(|key| vec![Some(*key), Some(0)]).collect();
    let table = |keys: &[i64]| keys.iter().map(|key| vec![Some(*key), Some(key * 10)]).collect::<Vec<Row>>();
    for (in_order, first) in [(true, vec![Some(1)]), (false, vec![Some(1), Some(3)])] {
        let async_lookup = AsyncLookup { in_order, retry, ..AsyncLookup::default() };
        let mut harness = Harness::new(&async_lookup, Some(PartialCache { max_rows: 100, ..CACHE }));
        let emitted_keys = |harness: &Harness| harness.joined().iter().map(|row| row[0]).collect::<Vec<_>>();
        harness.rows(&rows);
        harness.respond(0, &table(&[1, 3]));
        assert_eq!(emitted_keys(&harness), first);
        assert_eq!(
            (harness.pending.len(), harness.pending[0].delay, harness.pending[0].keys[0].len()),
            (1, Duration::from_secs(1), 1)
        );
        harness.respond(0, &table(&[1, 2, 3]));
        assert!(harness.joined().contains(&vec![Some(2), Some(0), Some(2), Some(20)]));
        assert_eq!(emitted_keys(&harness).len(), 3);
        // Key 1 is cached. Key 5 is missing, so it is requested once and retried twice.
        harness.rows(&[rows[0].clone(), vec![Some(5), Some(0)]]);
        for left in [2, 1, 0] {
            assert_eq!(harness.pending.len(), 1, "{left}");
            harness.respond(0, &table(&[1, 2, 3]));
        }
        assert!(harness.pending.is_empty() && harness.joined().contains(&vec![Some(5), Some(0), None, None]));
    }
}

#[test]
fn many_matches_leave_in_bounded_batches_before_the_watermark() {
    let rows: Vec<Row> = (0..300).map(|value| vec![Some(value % 2), Some(value)]).collect();
    let settings = AsyncLookup { capacity: 2, timeout: Duration::from_secs(60), in_order: true, retry: None };
    let mut harness = Harness::new(&settings, None);
    harness.rows(&rows);
    harness.call(|operator, next| operator.handle_watermark(Watermark(1), next).unwrap());
    harness.respond(0, &rows);
    assert!(harness.joined().len() < 9000);
    while harness.operator.has_more() {
        harness.call(|operator, next| operator.emit_more(next).unwrap());
    }
    assert_eq!(harness.joined(), nested_loop(&rows, &rows));
    assert!(matches!(harness.out.last(), Some(Element::Watermark(_))) && !harness.operator.is_waiting());
}
