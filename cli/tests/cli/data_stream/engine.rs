//! Whole programs, each as a batch job and as a stream. SQL over the same rows gives the expected answers.

use std::{
    fmt::Debug,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use ::thalweg::{
    arrow::{
        array::{Int64Array, RecordBatch},
        compute::kernels::cmp::gt,
    },
    stream::{
        Aggregate, AsyncOptions, Either, Env, KeyedContext, KeyedProcess, OutputTag, Row, Stream, Timer,
        Timestamp, WatermarkStrategy, Windowed, Windows,
    },
    table::col,
    testing::TestRun,
};
use anyhow::{Result, ensure};

use super::{Event, event, ms, sorted};

/// More rows than a batch has, in the order of their times, with gaps in each key's times.
fn events() -> impl Iterator<Item = Event> {
    (0..20_000_i64).map(|n| event(&format!("key {}", n * n % 41), n % 97, n + n / 500 * 300))
}

/// Checks that the stream has the rows of `query`, in both modes and with several subtasks.
pub(super) fn assert_like_sql<T: Row + Ord + Debug>(
    build: impl Fn(&Env, Stream<Event>) -> Result<Stream<T>> + Clone + Send + Sync + 'static,
    query: &str,
) {
    for mode in ["BATCH", "STREAMING"] {
        let build = build.clone();
        let run =
            TestRun::new(move |env| build(env, env.sql("SELECT * FROM events")?)?.insert_into("results"));
        let run = run.option("execution.runtime-mode", mode).option("parallelism.default", "3");
        let mut result = run.input("events", events()).output::<T>("results").run().unwrap();
        let (found, expected) =
            (sorted(result.rows::<T>("results").unwrap()), sorted(result.query::<T>(query).unwrap()));
        assert!(!expected.is_empty());
        assert!(
            found == expected,
            "{mode}: {} rows instead of {}: {:?}",
            found.len(),
            expected.len(),
            found.iter().zip(&expected).find(|(a, b)| a != b)
        );
    }
}

#[derive(Clone)]
struct Sum;

impl Aggregate<Event> for Sum {
    type Accumulator = i64;
    type Out = i64;

    fn add(&mut self, sum: &mut i64, row: &Event) {
        *sum += row.amount;
    }

    fn merge(&mut self, sum: &mut i64, other: i64) {
        *sum += other;
    }

    fn result(&mut self, sum: &i64) -> i64 {
        *sum
    }
}

fn by_windows(function: &str, value: &str, condition: &str) -> String {
    format!(
        "SELECT `key`, window_start, window_end, {value} AS `value` FROM TABLE({function}) WHERE {condition} \
         GROUP BY `key`, window_start, window_end"
    )
}

const TUMBLE: &str = "TUMBLE(TABLE events, DESCRIPTOR(`at`), INTERVAL '1' SECOND)";

#[test]
fn windows_are_those_of_sql() {
    for (windows, function) in [
        (Windows::tumbling(ms(1_000)), TUMBLE),
        (
            Windows::sliding(ms(3_000), ms(1_000)),
            "HOP(TABLE events, DESCRIPTOR(`at`), INTERVAL '1' SECOND, INTERVAL '3' SECOND)",
        ),
        (
            Windows::session(ms(200)),
            "SESSION(TABLE events PARTITION BY `key`, DESCRIPTOR(`at`), INTERVAL '0.2' SECOND)",
        ),
    ] {
        let sums = move |_: &Env, events: Stream<Event>| {
            Ok(events.key_by(|it| it.key.clone()).window(windows).aggregate(Sum))
        };
        assert_like_sql(sums, &by_windows(function, "SUM(amount)", "TRUE"));
    }
}

#[test]
fn whole_batches_give_what_rows_do() {
    let counts = |_: &Env, events: Stream<Event>| -> Result<Stream<Windowed<String, u64>>> {
        let large = events.filter_batches(|rows| Ok(gt(&rows["amount"], &Int64Array::new_scalar(50))?));
        let narrow = large.map_batches::<(String, Timestamp)>(|rows: RecordBatch| Ok(rows.project(&[0, 2])?));
        Ok(narrow.key_by_field("f0").window(Windows::tumbling(ms(1_000))).count())
    };
    assert_like_sql(counts, &by_windows(TUMBLE, "COUNT(*)", "amount > 50"));
}

#[test]
fn joins_are_those_of_sql() {
    let sides = |events: &Stream<Event>| {
        [1, 2].map(|amount| events.filter(move |it| it.amount == amount).key_by(|it| it.key.clone()))
    };
    let pairs = "SELECT a.`at`, b.`at` FROM events a JOIN events b ON a.`key` = b.`key` WHERE a.amount = 1 AND b.amount = 2";
    let by_interval = move |_: &Env, events: Stream<Event>| {
        let [a, b] = sides(&events);
        Ok(a.interval_join(&b, ms(1_000), ms(3_000), |a, b| (a.at, b.at)))
    };
    let near = "b.`at` BETWEEN a.`at` - INTERVAL '1' SECOND AND a.`at` + INTERVAL '3' SECOND";
    assert_like_sql(by_interval, &format!("{pairs} AND {near}"));
    let by_window = move |_: &Env, events: Stream<Event>| {
        let [a, b] = sides(&events);
        Ok(a.window_join(&b, Windows::tumbling(ms(1_000)), |a, b| (a.at, b.at)))
    };
    assert_like_sql(by_window, &format!("{pairs} AND FLOOR(a.`at` TO SECOND) = FLOOR(b.`at` TO SECOND)"));
}

#[test]
fn streams_and_tables_convert_into_each_other_with_their_time() {
    let through_sql = |env: &Env, events: Stream<Event>| {
        let timed = events.assign_watermarks(
            WatermarkStrategy::bounded_out_of_orderness(Duration::from_secs(90_000)),
            |it| it.at,
        );
        timed.map(|it| Event { amount: 2 * it.amount, ..it }).create_view_with_time("doubled", "at");
        let sums = env.sql::<Windowed<String, i64>>(by_windows(
            &TUMBLE.replace("events", "doubled"),
            "SUM(amount)",
            "TRUE",
        ))?;
        env.sql::<Windowed<String, i64>>(sums.to_table().filter(col("value").is_greater(3_000)))
    };
    assert_like_sql(
        through_sql,
        &format!("{} HAVING 2 * SUM(amount) > 3000", by_windows(TUMBLE, "2 * SUM(amount)", "TRUE")),
    );
}

const ODD: OutputTag<i64> = OutputTag::new("odd");

#[test]
fn a_step_with_several_readers_runs_once() {
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let split = move |_: &Env, events: Stream<Event>| {
        let calls = Arc::clone(&counted);
        let even = events.process(move |row, context| {
            calls.fetch_add(1, SeqCst);
            if row.amount % 2 == 0 {
                context.emit(row.key)
            } else {
                context.output(ODD, row.amount)
            }
            Ok(())
        });
        let both = even.union(&even).connect(&even.side_output(ODD));
        Ok(both.map(|row| if let Either::Left(key) = row { key } else { "odd".to_owned() }))
    };
    let query = "SELECT IF(amount % 2 = 0, `key`, 'odd') FROM events UNION ALL SELECT `key` FROM events WHERE amount % 2 = 0";
    assert_like_sql(split, query);
    assert_eq!(calls.load(SeqCst), 2 * events().count());
}

/// Emits each key's number of rows, times the broadcast factor, at the end of the input.
#[derive(Clone)]
struct Total;

impl KeyedProcess<(i64, String), Event, i64> for Total {
    type Out = (i64, i64);
    type State = i64;

    fn process(
        &mut self,
        _: Event,
        count: &mut i64,
        context: &mut KeyedContext<(i64, String), Self::Out, i64>,
    ) -> Result<()> {
        *count += 1;
        context.register_timer(Timer::EventTime(Timestamp::MAX));
        Ok(())
    }

    fn on_timer(
        &mut self,
        _: Timer,
        count: &mut i64,
        context: &mut KeyedContext<(i64, String), Self::Out, i64>,
    ) -> Result<()> {
        let total = (context.key().0, *count * context.broadcast());
        context.emit(total);
        Ok(())
    }
}

#[test]
fn every_subtask_gets_the_broadcast_rows() {
    let totals = |env: &Env, events: Stream<Event>| {
        let factor = env.from_rows([3, 4])?.broadcast(|factor: &mut i64, more: i64| *factor += more);
        Ok(events.key_by(|it| (it.amount, "a part of the key".to_owned())).process_with(&factor, Total))
    };
    assert_like_sql(totals, "SELECT amount, 7 * COUNT(*) FROM events GROUP BY amount");
}

#[test]
fn a_stream_emits_every_result_of_a_key_and_a_batch_job_the_last() {
    let sums = |mode| {
        let run = TestRun::new(|env| {
            let events = env.from_rows([event("a", 1, 0), event("b", 5, 0), event("a", 2, 0)])?;
            events.key_by(|it| it.key.clone()).aggregate(Sum).map(|(_, sum)| sum).insert_into("sums")
        });
        sorted(
            run.option("execution.runtime-mode", mode)
                .output::<i64>("sums")
                .run()
                .unwrap()
                .rows::<i64>("sums")
                .unwrap(),
        )
    };
    assert_eq!((sums("STREAMING"), sums("BATCH")), (vec![1, 3, 5], vec![3, 5]));
}

#[test]
fn asynchronous_calls_overlap_up_to_their_capacity_and_are_retried() {
    const CAPACITY: usize = 8;
    let run = TestRun::new(|env| {
        let (together, tries) =
            (Arc::new(tokio::sync::Barrier::new(CAPACITY)), Arc::new(AtomicUsize::new(0)));
        let open = Arc::new(tokio::sync::Semaphore::new(CAPACITY));
        let options = AsyncOptions::new(CAPACITY, Duration::from_secs(60)).with_retries(1, ms(1));
        let squares = env.from_rows(0..4 * CAPACITY)?.async_map(options, move |number| {
            let (together, tries, open) = (Arc::clone(&together), Arc::clone(&tries), Arc::clone(&open));
            async move {
                ensure!(number != 3 || tries.fetch_add(1, SeqCst) > 0, "the first try fails");
                let _permit = open.try_acquire().expect("more calls are open than the capacity");
                together.wait().await;
                Ok(number * number)
            }
        });
        squares
            .key_by(|_| ())
            .count_window(4 * CAPACITY, 4 * CAPACITY)
            .map(|(_, all)| all)
            .insert_into("squares")
    });
    let squares =
        run.streaming().output::<Vec<usize>>("squares").run().unwrap().rows::<Vec<usize>>("squares").unwrap();
    assert_eq!(squares, [Vec::from_iter((0..4 * CAPACITY).map(|number| number * number))]);
}

#[test]
fn a_timestamp_reads_an_instant_if_the_session_is_in_utc() {
    let run = |zone: &str| {
        let run = TestRun::new(|env| {
            env.sql::<Timestamp>("SELECT TO_TIMESTAMP_LTZ(1500, 3)")?
                .map(Timestamp::as_millis)
                .insert_into("results")
        });
        run.option("table.local-time-zone", zone).output::<i64>("results").run()
    };
    assert_eq!(run("UTC").unwrap().rows::<i64>("results").unwrap(), [1_500]);
    let refusal = format!("{:#}", run("Asia/Tokyo").err().unwrap());
    assert!(refusal.contains("DateTime<Utc>"), "{refusal}");
}
